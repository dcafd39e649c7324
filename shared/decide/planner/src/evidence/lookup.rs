// SPDX-License-Identifier: Apache-2.0

//! Looks up printed commands in `TABLE`, so that a test can require a caveat for untested ones. A *row* is a
//! command pattern with its `Basis`: the test that runs it, or the source that it was checked against.

use std::collections::BTreeSet;

use super::parse::{commands_in_text, invocations};
use super::table::{Basis, NOT_ADVICE, TABLE};
use crate::Command;

const NOT_RUN: &str = "We have not run";

fn untested_note(what: &str) -> String {
    format!("\n{NOT_RUN} {what}. The usage was checked against the documentation or source.")
}

pub(super) fn rows() -> impl Iterator<Item = (&'static str, Basis)> {
    TABLE
        .iter()
        .flat_map(|(basis, commands)| commands.iter().map(|command| (*command, *basis)))
}

/// Returns the longest row that names the same program, and whose other words occur in `words` in order.
/// For example, the row `journalctl --unit` matches `journalctl -q --unit=etcd`.
pub(super) fn find_row(words: &[String]) -> Option<(&'static str, Basis)> {
    let matches = |(pattern, _): &(&str, Basis)| {
        let (mut wanted, mut words) = (pattern.split(' '), words.iter().map(String::as_str));
        wanted.next() == words.next()
            && wanted.all(|it| words.any(|word| word.split('=').next() == Some(it)))
    };
    rows()
        .filter(matches)
        .max_by_key(|(pattern, _)| pattern.len())
}

/// Returns the words of each program invocation in a remedy's text and commands.
pub(super) fn advised_invocations<'a>(
    text: &'a str,
    commands: impl IntoIterator<Item = &'a Command>,
) -> impl Iterator<Item = Vec<String>> {
    let quoted = commands_in_text(text).filter(|it| !NOT_ADVICE.contains(it));
    quoted
        .chain(commands.into_iter().map(Command::as_str))
        .flat_map(invocations)
}

/// Returns the line about the commands that no test runs, unless `text` already has one.
pub fn caveat<'a>(
    text: &'a str,
    commands: impl IntoIterator<Item = &'a Command>,
) -> Option<String> {
    let mut names = Vec::new();
    for (pattern, basis) in advised_invocations(text, commands).filter_map(|words| find_row(&words))
    {
        let name = format!("`{pattern}`");
        if matches!(basis, Basis::Source(_)) && !names.contains(&name) {
            names.push(name);
        }
    }
    (!names.is_empty() && !text.contains(NOT_RUN)).then(|| untested_note(&names.join(" or ")))
}

/// Returns the commands that the table attributes to the test `function`, but that are not in `ran`.
pub fn claimed_but_not_run(function: &str, ran: &[String]) -> Vec<&'static str> {
    let ran = Vec::from_iter(
        ran.iter()
            .flat_map(|it| invocations(it))
            .filter_map(|words| find_row(&words)),
    );
    let claimed =
        rows().filter(|(_, basis)| matches!(basis, Basis::Test(_, name) if *name == function));
    claimed
        .filter(|row| !ran.contains(row))
        .map(|(pattern, _)| pattern)
        .collect()
}

/// Returns the advised commands of other programs that have no row.
pub fn commands_without_evidence<'a>(
    text: &'a str,
    commands: impl IntoIterator<Item = &'a Command>,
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
