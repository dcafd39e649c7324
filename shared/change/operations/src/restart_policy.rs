// SPDX-License-Identifier: Apache-2.0

//! Finds the restart policy of a member that an earlier run left stopped, with its restarts disabled. Only that
//! run's journal still has the policy, and without it the member would not start after a reboot.

use std::path::Path;

use base::error::ShownError;
use engine::journal::{Outcome, Run, load_runs};
use engine::{Context, Kind};
use member_manager::MemberDefinition;
use member_manager::view::NodeView;

const LEAVE_IT_STOPPED: [Outcome; 3] = [
    Outcome::ClosedIncomplete,
    Outcome::Removed,
    Outcome::Abandoned,
];

/// Gives `definition`, which was just read from the node, the policy that the member had before.
pub(crate) fn inherit(
    context: &Context,
    node: &NodeView,
    definition: &mut MemberDefinition,
) -> Result<(), ShownError> {
    // The operator may have started that container by hand since, which does not restore its policy.
    if !node.restarts_by_itself
        && let Some(earlier) = definition_before_stop(context, definition.id.as_deref())?
        && (!definition.was_running || earlier.id == definition.id)
    {
        definition.restart_policy = earlier.restart_policy;
        definition.restart_maximum = earlier.restart_maximum;
    }
    Ok(())
}

/// The definition that the latest run saved of this run's member or of `container`, if it left that stopped.
pub(crate) fn definition_before_stop(
    context: &Context,
    container: Option<&str>,
) -> Result<Option<MemberDefinition>, ShownError> {
    let runs = load_runs(&context.options.runs_dir)?;
    Ok(find(&runs, &context.run(), container))
}

/// `runs` has the newest first.
fn find(runs: &[Run], current: &Run, container: Option<&str>) -> Option<MemberDefinition> {
    for run in runs.iter().filter(|it| it.run != current.run) {
        let is_same_member = run.member != Run::ALL_MEMBERS
            && (&run.member, &run.cluster) == (&current.member, &current.cluster);
        // A run that was refused early has saved nothing and changed nothing.
        for saved in definitions(run) {
            if is_same_member || container.is_some() && saved.id.as_deref() == container {
                return LEAVE_IT_STOPPED.contains(&run.outcome?).then_some(saved);
            }
        }
    }
    None
}

fn definitions(run: &Run) -> Vec<MemberDefinition> {
    let load = |directory: &Path| engine::definition::load(directory).ok()?;
    if run.operation != Kind::Recover {
        return Vec::from_iter(load(&run.folder));
    }
    // A recovery has a directory for each member.
    let members = std::fs::read_dir(&run.folder)
        .into_iter()
        .flatten()
        .flatten();
    Vec::from_iter(members.filter_map(|it| load(&it.path().join(&run.run))))
}

#[cfg(test)]
mod tests {
    use engine::journal::Journal;

    use super::*;

    fn save(runs: &Path, run: &str, policy: &str, container: &str) {
        let definition = MemberDefinition {
            id: Some(container.to_owned()),
            restart_policy: policy.to_owned(),
            ..MemberDefinition::default()
        };
        let journal = Journal::open(runs, run).unwrap();
        engine::definition::save(&journal, &definition).unwrap();
    }

    fn run(runs: &Path, name: &str, outcome: Option<Outcome>) -> Run {
        Run {
            run: name.to_owned(),
            folder: runs.join(name),
            outcome,
            ..Run::default()
        }
    }

    #[test]
    fn a_member_that_a_rollback_left_stopped_gets_its_restart_policy_back() {
        let directory = tempfile::tempdir().unwrap();
        let runs = directory.path();
        save(runs, "withdrawn", "always", "a");
        save(runs, "replaced", "on-failure", "b");
        let now = run(runs, "now", None);
        let refused = run(runs, "refused", Some(Outcome::Refused));
        let withdrawn = run(runs, "withdrawn", Some(Outcome::ClosedIncomplete));
        let replaced = run(runs, "replaced", Some(Outcome::Replaced));
        let policy = |runs: &[Run]| Some(find(runs, &now, None)?.restart_policy);
        let all = [now.clone(), refused, withdrawn.clone(), replaced.clone()];
        assert_eq!(policy(&all).as_deref(), Some("always"));
        assert_eq!(policy(&[now.clone(), replaced, withdrawn]), None);
    }

    #[test]
    fn each_container_of_an_abandoned_recovery_gets_its_own_policy_back() {
        let directory = tempfile::tempdir().unwrap();
        let recovery = Run {
            operation: Kind::Recover,
            member: Run::ALL_MEMBERS.to_owned(),
            ..run(directory.path(), "recovery", Some(Outcome::Abandoned))
        };
        save(&recovery.folder.join("member-0"), "recovery", "always", "a");
        save(
            &recovery.folder.join("member-1"),
            "recovery",
            "unless-stopped",
            "b",
        );
        let (now, runs) = (Run::new(Kind::Restart, "restart"), [recovery]);
        let policy = |container| Some(find(&runs, &now, container)?.restart_policy);
        assert_eq!(policy(Some("a")).as_deref(), Some("always"));
        assert_eq!(policy(Some("b")).as_deref(), Some("unless-stopped"));
        assert_eq!((policy(Some("c")), policy(None)), (None, None));
    }
}
