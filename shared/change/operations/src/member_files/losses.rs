// SPDX-License-Identifier: Apache-2.0

//! Keeps the list of what a run gave up beside its journal, and reports on the data that it set aside.

use base::error::ShownError;
use diff_report::Difference;
use engine::Context;
use engine::journal::Run;
use planner::Choice;

const FILE: &str = "differences.json";

/// `a` is the side that is given up.
pub(crate) fn save(context: &Context, differences: &[Difference]) -> Result<(), ShownError> {
    if !differences.is_empty() {
        context.journal()?.save_json(FILE, &differences)?;
    }
    Ok(())
}

pub(crate) fn load(run: &Run) -> Vec<Difference> {
    run.read_json(FILE).unwrap_or_default()
}

/// The line of a report about the saved list.
pub(crate) fn fact(run: &Run) -> Option<(&'static str, String)> {
    let differences: Vec<Difference> = run.read_json(FILE).ok()?;
    Some((
        "given up",
        format!(
            "{}; the full list is in {}",
            Difference::loss_of(&differences),
            run.folder.join(FILE).display()
        ),
    ))
}

/// Replaces the general loss of a choice with the objects that were found.
pub(crate) fn with_differences(choice: Choice, differences: &[Difference]) -> Choice {
    if differences.is_empty() {
        return choice;
    }
    let counted = Choice {
        details: Difference::choice_lines(differences),
        lost_objects: Some(Difference::lost_objects(differences)),
        ..choice
    };
    counted.with_loss(Difference::loss_of(differences))
}

/// Says what `run` found out about the data of `member` that it set aside.
pub fn describe_old_data(run: Option<&Run>, member: &str) -> String {
    match run.and_then(|run| run.compared.get(member).or(run.compared.get(&run.member))) {
        Some(containment) => containment.describe("the old data", "the cluster"),
        None => "this machine has no record that the old data was compared with the cluster's"
            .to_owned(),
    }
}

/// Leaves out the comparisons that found the same keys as an earlier one.
pub(crate) fn distinct(all: impl IntoIterator<Item = Difference>) -> Vec<Difference> {
    let mut distinct: Vec<Difference> = Vec::new();
    for found in all {
        if !distinct.iter().any(|it| it.has_keys_of(&found)) {
            distinct.push(found);
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_list_stays_readable() {
        let differences: Vec<Difference> =
            serde_json::from_str(include_str!("differences-v1.json")).unwrap();
        assert_eq!(
            Difference::loss_of(&differences),
            "1 object (and 1 lease) as found in n3"
        );
    }
}
