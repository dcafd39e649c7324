// SPDX-License-Identifier: Apache-2.0

//! Reads findings and advice from the plugins' reports.

use serde_json::Value;

use crate::OF_THE_MACHINE;

/// Whether a finding is a warning or worse that the load on the test machine does not explain.
pub fn is_problem(finding: &Value) -> bool {
    finding["severity"] != "info" && !OF_THE_MACHINE.contains(&finding["id"].as_str().unwrap())
}

/// Whether a JSON report has this many healthy voters and no problem.
pub fn is_healthy(report: &Value, voters: usize) -> bool {
    let mut findings = report["findings"].as_array().unwrap().iter();
    report["quorum"]["healthy_voters"] == voters && !findings.any(is_problem)
}

/// The rest of each line that starts with a prompt.
pub fn printed_commands(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter_map(|it| it.trim().strip_prefix("$ "))
}

/// The arguments of the `kubectl etcd-replace` command that a JSON report's top finding advises.
pub fn advised_replacement(report: &Value) -> Option<Vec<String>> {
    let commands = report["findings"][0]["remedy"]["commands"].as_array()?;
    commands
        .iter()
        .filter_map(|command| command.as_str()?.strip_prefix("kubectl etcd-replace "))
        .find(|arguments| arguments.starts_with("node "))
        .and_then(shlex::split)
}

/// Every `kubectl etcd-replace VERB` command that a JSON report advises, without the plugin's name.
pub fn advised(report: &Value, verb: &str) -> Vec<String> {
    items_if_any(&report["findings"])
        .flat_map(|finding| match finding["remedy"]["choices"].as_array() {
            Some(choices) => choices.as_slice(),
            None => std::slice::from_ref(&finding["remedy"]),
        })
        .filter_map(|advice| advice["commands"].as_array())
        .flatten()
        .filter_map(|command| command.as_str()?.strip_prefix("kubectl etcd-replace "))
        .filter(|arguments| arguments.split(' ').next() == Some(verb))
        .map(str::to_owned)
        .collect()
}

/// The items of a value that must be an array.
#[track_caller]
pub fn items(array: &Value) -> std::slice::Iter<'_, Value> {
    array.as_array().unwrap().iter()
}

/// The items of an array that may be absent.
pub fn items_if_any(array: &Value) -> std::slice::Iter<'_, Value> {
    array.as_array().map(|it| it.iter()).unwrap_or_default()
}
