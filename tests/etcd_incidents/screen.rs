// SPDX-License-Identifier: Apache-2.0

//! Checks what a person sees of an incident.

use lab::printed_commands;

const ROWS: usize = 30;
const COLUMNS: usize = 120;
/// With these variables, the plugins wrap their output as in a terminal.
pub const TERMINAL: &str = "env CLICOLOR_FORCE=1 NO_COLOR=1 COLUMNS=120";

fn rows(text: &str) -> usize {
    text.lines()
        .map(|line| line.chars().count().div_ceil(COLUMNS).max(1))
        .sum()
}

/// The size is printed and not asserted, because it is a target for most incidents and not for each.
pub fn check_report(text: &str) {
    let count = rows(text);
    println!(
        "report: {count} rows, {}",
        if count <= ROWS { "fits" } else { "too long" }
    );
    assert_each_once(text.lines().filter(|line| line.ends_with(']')), text);
    let commands = Vec::from_iter(printed_commands(text));
    if let Some(repair) = commands
        .iter()
        .find(|it| it.contains("etcd-replace repair"))
    {
        assert!(
            commands.len() == 1 && text.trim_end().ends_with(repair),
            "{text}"
        );
    }
}

/// `text` is what `repair` has printed beside its JSON report.
pub fn check_repair(text: &str) {
    assert!(
        !text.contains("running `") && !text.contains("done in"),
        "{text}"
    );
    assert_each_once(text.lines().filter(|line| line.starts_with("- ")), text);
}

fn assert_each_once<'a>(problems: impl Iterator<Item = &'a str>, text: &str) {
    let mut seen = std::collections::BTreeSet::new();
    for problem in problems {
        assert!(seen.insert(problem), "{problem:?} is repeated in:\n{text}");
    }
}
