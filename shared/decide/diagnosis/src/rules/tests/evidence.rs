// SPDX-License-Identifier: Apache-2.0

//! Tests that every printed command has a row in the evidence table.

use std::collections::BTreeSet;

use planner::evidence::{caveat, commands_without_evidence};

use crate::testing::procedures::{all, catalogue_remedies, distributions};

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
