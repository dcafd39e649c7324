// SPDX-License-Identifier: Apache-2.0

//! Tests the evidence table and the lookup of commands in it.

use std::collections::BTreeSet;

use super::lookup::{commands_without_evidence, rows};
use super::parse::invocations;
use super::table::Basis;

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
        std::fs::read_to_string(format!("{}/../../../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    };
    let (mut run, mut checked, mut seen) = (0, 0, BTreeSet::new());
    for (command, basis) in rows() {
        assert!(seen.insert(command), "{command} has two rows");
        match basis {
            Basis::Test(file, function) => {
                run += 1;
                assert!(
                    read(&format!("tests/clusters/{file}")).contains(&format!("fn {function}(")),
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
