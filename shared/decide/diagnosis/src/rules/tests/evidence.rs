// SPDX-License-Identifier: Apache-2.0

//! Tests that every printed command has a row in the evidence table.

use std::collections::BTreeSet;

use planner::evidence::{caveat, commands_without_evidence};

use crate::testing::procedures::{all, catalogue_remedies, distributions};

/// Every finding that any test of this crate produces is checked here.
pub(crate) fn assert_known<'a>(
    text: &'a str,
    commands: impl IntoIterator<Item = &'a planner::Command>,
) {
    let unknown = commands_without_evidence(text, commands);
    assert!(
        unknown.is_empty(),
        "add evidence to evidence/table.rs for {unknown:?}"
    );
}

#[test]
fn every_procedure_and_remedy_was_run_or_says_that_it_was_not() {
    let mut faults = BTreeSet::new();
    for (name, remedy) in distributions().flat_map(all).chain(catalogue_remedies()) {
        let unknown = commands_without_evidence(&remedy.text, remedy.all_commands());
        faults.extend(
            unknown
                .iter()
                .map(|it| format!("{name}: no evidence for `{it}`")),
        );
        faults.extend(
            caveat(&remedy.text, remedy.all_commands()).map(|it| format!("{name} must say: {it}")),
        );
    }
    assert!(faults.is_empty(), "{faults:#?}");
}
