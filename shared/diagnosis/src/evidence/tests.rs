// SPDX-License-Identifier: Apache-2.0

//! Tests that every printed command has a row in the evidence table.

use std::collections::BTreeSet;

use super::lookup::{advised_invocations, caveat, find_row, rows};
use super::parse::invocations;
use super::table::Basis;
use crate::testing::procedures::{all, catalogue_remedies, distributions};

fn commands_without_evidence<'a>(
    text: &'a str,
    commands: impl IntoIterator<Item = &'a String>,
) -> BTreeSet<String> {
    let lines = advised_invocations(text, commands)
        .filter(|words| find_row(words).is_none())
        .map(|words| words.join(" "));
    let ours = [
        "kubectl etcd-health",
        "kubectl etcd-replace",
        "docker-inspect-run",
    ];
    lines
        .filter(|line| !ours.iter().any(|it| line.starts_with(it)))
        .collect()
}

/// Every finding that any test of this crate produces is checked here.
pub(crate) fn assert_known<'a>(text: &'a str, commands: impl IntoIterator<Item = &'a String>) {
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

#[test]
fn a_command_is_found_inside_other_commands() {
    let command = r#"a=$(ssh u@h "sudo bash -ec 'cd /; x 1 | y <(z)'") && docker exec c etcdctl snapshot status"#;
    let found = Vec::from_iter(invocations(command).iter().map(|it| it.join(" ")));
    assert_eq!(
        found,
        ["x 1", "y", "z", "docker exec c", "etcdctl snapshot status"]
    );
    assert_eq!(
        commands_without_evidence("Run `fio --rw=write` or `rke up`.", []),
        BTreeSet::from(["fio --rw=write".to_owned()])
    );
}

#[test]
fn the_cited_tests_exist_and_the_reference_has_the_counts() {
    let read = |path: &str| {
        std::fs::read_to_string(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    };
    let (mut run, mut checked, mut seen) = (0, 0, BTreeSet::new());
    for (command, basis) in rows() {
        assert!(seen.insert(command), "{command} has two rows");
        match basis {
            Basis::Test(file, function) => {
                run += 1;
                assert!(
                    read(&format!("tests/{file}")).contains(&format!("fn {function}(")),
                    "{basis:?}"
                );
            }
            Basis::Source(_) => checked += 1,
        }
    }
    let counts = format!(
        "Tests run {run} of these commands, and {checked} were only checked against a source."
    );
    assert!(
        read("docs/reference/printed-commands.md").contains(&counts),
        "write this in docs/reference/printed-commands.md: {counts}"
    );
}
