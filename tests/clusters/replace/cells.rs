// SPDX-License-Identifier: Apache-2.0

//! Every cell of `operations::replace::start`: what is there decides where it starts.
//!
//! The public checks that take only a `Stand` run in `faults.rs`, after the diagnosis of their fault.

use lab::{Node, PATIENCE};
use operations::member::state::{EntryState, TargetProcess};
use operations::replace::start::{ENTRIES, PROCESSES, start};
use serde_json::Value;

use crate::replace::stand::Stand;

/// The node that every cell is about.
const TARGET: usize = 1;

/// The world is in this cell, and the plan starts where the table says.
fn assert_cell(stand: &Stand, entry: EntryState, process: TargetProcess) {
    let output = stand.replace(&["plan", &stand.name(TARGET), "-o", "json"]);
    let plan: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
    let json = |value: serde_json::Result<Value>| value.unwrap();
    assert_eq!(
        plan["entry"],
        json(serde_json::to_value(entry)),
        "{output:?}"
    );
    assert_eq!(
        plan["process"],
        json(serde_json::to_value(process)),
        "{output:?}"
    );
    let wanted = serde_json::to_value(start(entry, process)).unwrap();
    assert_eq!(plan["start"], wanted, "{output:?}");
}

/// From this cell to a whole cluster.
fn cured(stand: &Stand, entry: EntryState, process: TargetProcess) {
    assert_cell(stand, entry, process);
    let output = stand.replace(&["node", &stand.name(TARGET), "--yes"]);
    output.assert_exit(0, &[]);
    stand.assert_whole();
}

/// From this cell nothing is done.
fn refused(stand: &Stand, id: &str) {
    let before = stand.picture(0, TARGET);
    let output = stand.replace(&["node", &stand.name(TARGET), "--yes"]);
    output.assert_exit(3, &[]);
    output.assert_stderr(&format!("({id})"));
    assert_eq!(before, stand.picture(0, TARGET));
}

fn target(stand: &Stand) -> &Node {
    stand.lab.node(TARGET)
}

fn docker<const N: usize>(stand: &Stand, words: [&str; N]) {
    target(stand).docker(words).succeed();
}

#[test]
fn listed_started_running_as_member() {
    let mut stand = Stand::new();
    assert_cell(
        &stand,
        EntryState::ListedStarted,
        TargetProcess::RunningAsMember,
    );
    refused(&stand, "target-healthy");
    stand.lab.only_looked();
}

pub fn listed_started_running_foreign(stand: &Stand) {
    cured(
        stand,
        EntryState::ListedStarted,
        TargetProcess::RunningForeign,
    );
}

#[test]
fn listed_started_running_silent() {
    let stand = Stand::new();
    stand.lab.make_follower(TARGET).unwrap();
    docker(&stand, ["kill", "--signal", "STOP", "etcd"]);
    cured(
        &stand,
        EntryState::ListedStarted,
        TargetProcess::RunningSilent,
    );
}

pub fn listed_started_crash_looping(stand: &Stand) {
    cured(
        stand,
        EntryState::ListedStarted,
        TargetProcess::CrashLooping,
    );
}

#[test]
fn listed_started_stopped() {
    let stand = Stand::new();
    stand.lab.make_follower(TARGET).unwrap();
    docker(&stand, ["stop", "etcd"]);
    cured(&stand, EntryState::ListedStarted, TargetProcess::Stopped);
    let policy = stand.inspect(TARGET, "etcd")["HostConfig"]["RestartPolicy"]["Name"].clone();
    assert_eq!(policy, "always", "as it was asked for at the beginning");
}

#[test]
fn listed_started_absent() {
    let stand = Stand::new();
    stand.lab.make_follower(TARGET).unwrap();
    docker(&stand, ["rm", "--force", "etcd"]);
    refused(&stand, "process-absent");
}

/// A member serves clients only after it has told its name, so one that runs and is listed without
/// a name is in between for a moment, or has none: then it is not known how to start it again.
#[test]
fn listed_unstarted_running_as_member() {
    let stand = Stand::new();
    stand.remake(TARGET, |made| made.flag("name", ""));
    stand.wait_listed_as(TARGET, "");
    stand.lab.wait_healthy(PATIENCE).unwrap();
    assert_cell(
        &stand,
        EntryState::ListedUnstarted,
        TargetProcess::RunningAsMember,
    );
    refused(&stand, "unknown-settings");
}

/// Removed, wiped, added again, and started with `new` and a list of itself alone.
#[test]
fn listed_unstarted_running_foreign() {
    let stand = Stand::broken("foreign-single-member", TARGET);
    stand.lab.remove_member(TARGET).unwrap();
    stand.lab.add_member(TARGET, true).unwrap();
    cured(
        &stand,
        EntryState::ListedUnstarted,
        TargetProcess::RunningForeign,
    );
    stand.assert_survives_restarts(TARGET);
}

/// As the incident's owner left it: removed, wiped, added again, started with `new` and a list
/// whose members want nothing to do with it.
pub fn listed_unstarted_running_silent(stand: &Stand) {
    cured(
        stand,
        EntryState::ListedUnstarted,
        TargetProcess::RunningSilent,
    );
    stand.assert_survives_restarts(TARGET);
}

/// Started under a name that its own list lacks: the entry at its peer URL has no name yet, so the
/// container's own is right, and the list has to follow.
pub fn listed_unstarted_crash_looping(stand: &Stand) {
    cured(
        stand,
        EntryState::ListedUnstarted,
        TargetProcess::CrashLooping,
    );
    assert!(
        !stand.user.journal().contains("\"event\":\"added\""),
        "the entry is kept"
    );
}

#[test]
fn listed_unstarted_stopped() {
    let stand = Stand::broken("wiped-new-other-list", TARGET);
    docker(&stand, ["stop", "etcd"]);
    cured(&stand, EntryState::ListedUnstarted, TargetProcess::Stopped);
}

pub fn listed_unstarted_absent(stand: &Stand) {
    refused(stand, "process-absent");
}

/// Cut off, it never hears of its removal and runs on from its old data.
#[test]
fn not_listed_running_as_member() {
    let stand = Stand::new();
    stand.lab.make_follower(TARGET).unwrap();
    stand.cut(TARGET);
    stand.lab.remove_member(TARGET).unwrap();
    assert_cell(
        &stand,
        EntryState::NotListed,
        TargetProcess::RunningAsMember,
    );
    let running = stand.run_until(
        &["node", &stand.name(TARGET), "--yes"],
        "\"event\":\"done\",\"step\":\"stop\"",
    );
    stand.mend(TARGET);
    let ended = running.end();
    let (code, said) = (ended.code, ended.text());
    assert_eq!(code, Some(0), "{said}");
    stand.assert_whole();
}

#[test]
fn not_listed_running_foreign() {
    let stand = Stand::broken("foreign-single-member", TARGET);
    stand.lab.remove_member(TARGET).unwrap();
    cured(&stand, EntryState::NotListed, TargetProcess::RunningForeign);
}

#[test]
fn not_listed_running_silent() {
    let stand = Stand::new();
    stand.lab.make_follower(TARGET).unwrap();
    docker(&stand, ["kill", "--signal", "STOP", "etcd"]);
    stand.lab.remove_member(TARGET).unwrap();
    cured(&stand, EntryState::NotListed, TargetProcess::RunningSilent);
}

pub fn not_listed_crash_looping(stand: &Stand) {
    cured(stand, EntryState::NotListed, TargetProcess::CrashLooping);
}

#[test]
fn not_listed_stopped() {
    let stand = Stand::new();
    stand.lab.make_follower(TARGET).unwrap();
    docker(&stand, ["stop", "etcd"]);
    stand.lab.remove_member(TARGET).unwrap();
    cured(&stand, EntryState::NotListed, TargetProcess::Stopped);
}

/// Neither the list nor the engine knows anything of it but the node's name.
#[test]
fn not_listed_absent() {
    let stand = Stand::broken("stale-data-after-removal", TARGET);
    docker(&stand, ["rm", "--force", "etcd"]);
    refused(&stand, "process-absent");
}

#[test]
fn every_cell_of_the_table_has_its_test() {
    let source = include_str!("cells.rs");
    for entry in ENTRIES {
        for process in PROCESSES {
            let [entry, process] = [serde_json::to_value(entry), serde_json::to_value(process)]
                .map(|value| value.unwrap().as_str().unwrap().replace('-', "_"));
            let test = format!("fn {entry}_{process}(");
            assert!(source.contains(&test), "{test}");
        }
    }
}
