// SPDX-License-Identifier: Apache-2.0

//! Command lines written for people, held against the programs' own command trees.

use clap::Command;

/// How each program is called, and its command tree.
pub fn trees() -> [(&'static str, Command); 4] {
    [
        ("kubectl etcd-health", kubectl_etcd_health::command()),
        ("sudo kubectl-etcd_health", kubectl_etcd_health::command()),
        ("kubectl etcd-replace", kubectl_etcd_replace::command()),
        ("docker-inspect-run", docker_inspect_run::command()),
    ]
}

/// Whether a line calls one of the programs with words. One that the program would refuse fails
/// the test.
#[track_caller]
pub fn is_understood(line: &str) -> bool {
    let trees = trees();
    let Some((start, tree)) = trees.iter().find(|(start, _)| line.starts_with(start)) else {
        return false;
    };
    let words = shlex::split(&line[start.len()..]);
    assert!(words.is_some(), "`{line}` has an open quote");
    // Dots stand for what the reader fills in, capitals for a name of theirs.
    let words: Vec<&str> = words
        .iter()
        .flatten()
        .map(String::as_str)
        .filter(|word| !word.contains('…'))
        // The parser checks that a snapshot exists.
        .map(|word| {
            if word == "backup.db" {
                env!("CARGO_MANIFEST_PATH")
            } else {
                word
            }
        })
        .collect();
    if words.is_empty() {
        return false;
    }
    let parsed = tree
        .clone()
        .try_get_matches_from(std::iter::once("program").chain(words));
    if let Err(error) = parsed {
        assert!(!error.use_stderr(), "`{line}`: {error}");
    }
    true
}
