// SPDX-License-Identifier: Apache-2.0
//! Reads and checks what a person sees of a command.

use std::collections::BTreeSet;

use crate::play::{Fault, ensure};
use crate::site::Output;

const VERDICTS: [&str; 5] = ["HEALTHY", "WARNING", "DEGRADED", "QUORUM LOST", "UNKNOWN"];
const UNCHANGED: &str = "Nothing was changed";

/// A warning counts as healthy.
pub(crate) fn last_verdict(text: &str) -> Option<&'static str> {
    let verdict_of = |line: &str| VERDICTS.into_iter().find(|it| line.starts_with(it));
    match text.lines().rev().find_map(verdict_of)? {
        "WARNING" => Some("HEALTHY"),
        verdict => Some(verdict),
    }
}

/// The path and type of each field, if the two streams in `text` have a JSON document.
pub(crate) fn json_shape(text: &str) -> Option<String> {
    let document = &text[text.find("{\n")?..];
    let mut values = serde_json::Deserializer::from_str(document).into_iter();
    Some(diagnosis::testing::recorded::json_shape(
        &[values.next()?.ok()?],
        &[],
    ))
}

/// The printed commands of each choice. Without choices, all commands are one.
pub(crate) fn choices(text: &str) -> Vec<Vec<String>> {
    let mut choices = vec![Vec::new()];
    for line in text.lines().map(str::trim) {
        if line.starts_with("choice A") {
            choices = vec![Vec::new()];
        } else if line.starts_with("or choice ") {
            choices.push(Vec::new());
        } else if let Some(command) = line.strip_prefix("$ ") {
            choices.last_mut().unwrap().push(command.to_owned());
        }
    }
    choices
}

/// Checks the output of `command`, which has begun `new_runs` operations.
pub(crate) fn check(command: &str, output: &Output, new_runs: usize) -> Result<(), Fault> {
    let text = &output.text;
    ensure(
        !text.contains("=S0") && !text.contains("=W0"),
        "a value is shown",
    )?;
    if !command.contains("etcd-replace repair") {
        return Ok(());
    }
    let lines = || text.lines().map(str::trim);
    let mut seen = BTreeSet::new();
    for problem in text.lines().filter(|line| line.starts_with("- ")) {
        ensure(
            seen.insert(problem),
            format!("a problem is shown twice\n{problem}"),
        )?;
    }
    ensure(
        new_runs == 0 || !text.contains(UNCHANGED),
        "a repair that ran an operation says that nothing was changed",
    )?;
    let questions = lines().filter(|line| line.starts_with("choice A")).count();
    ensure(questions <= 1, "a stop has more than one question")
}
