// SPDX-License-Identifier: Apache-2.0

//! Tests when a stopped member may be started.

use model::{LogContent, MemberId, Observation, ProcessState, StoredRaftState, WalIdentity};

use super::joins::{REPLACE_COMMAND, advice, with_stopped_member};
use crate::rules::assess;
use crate::testing::*;

pub(super) type Change = fn(&mut StoredRaftState, &mut WalIdentity);

pub(super) const FORCED: Change = |raft, _| raft.removed_members.push(listed(1).id);

/// The third member is stopped, and its files were read.
pub(super) fn with_files(change: Change) -> Observation {
    let mut observation = with_stopped_member(false);
    let mut identity = WalIdentity {
        member: listed(3).id,
        cluster: observation.cluster_id.unwrap(),
    };
    let mut raft = StoredRaftState {
        is_database_missing: false,
        confirmed_by: None,
        members: Vec::new(),
        log: LogContent::Used,
        commit_index: status(1).raft_index,
        entry_term: status(1).raft_term,
        removed_members: vec![MemberId(0xdead)],
        is_database_read: true,
        is_database_damaged: false,
        log_reaches_database: Some(true),
        database_bytes: None,
        has_nospace_alarm: false,
        last_committed: None,
        is_in_leader_log: Some(true),
    };
    change(&mut raft, &mut identity);
    let storage = nodes::host(&mut observation, 3).storage.as_mut().unwrap();
    (storage.raft, storage.identity) = (Some(raft), Some(identity));
    observation
}

#[test]
fn the_advice_to_start_says_whether_the_files_were_checked() {
    for (observation, is_unchecked) in [
        (with_files(|_, _| ()), false),
        (with_files(|raft, _| raft.is_database_read = false), true),
        (with_stopped_member(false), true),
    ] {
        let remedy = findings(observation).remove(0).remedy;
        assert!(remedy.commands.concat().contains(" restart etcd-n3"));
        assert_eq!(remedy.text.contains("were not checked"), is_unchecked);
    }
}

#[test]
fn a_log_that_fits_the_leader_does_not_make_a_start_safe() {
    use crate::view::{ClusterView, FileComparison};
    let observation = with_files(|_, _| ());
    let mut view = ClusterView::new(&observation);
    let member = view.members[2].clone();
    assert_eq!(
        view.start_safety(&member).doubt(),
        Some(&planner::Doubt::DataNotCompared)
    );
    assert!(view.start_refusal(&member).is_some());
    view.comparison = FileComparison::WithQuorum(view.members[0].target());
    assert!(!view.start_safety(&member).is_safe());
    view.comparison = FileComparison::WithQuorum(member.target());
    assert!(view.start_safety(&member).is_safe());

    let plan = assess(observation.clone()).plan;
    assert_eq!(plan.steps[0].kind, planner::StepKind::Automatic);
    assert_contains(&plan.steps[0].remedy.commands.concat(), " restart etcd-n3");
}

#[test]
fn the_repair_of_a_restarting_member_says_what_is_known_about_its_files() {
    let line = "2026-11-22 07:32:27.101112 C | etcdmain: cannot access data directory: open /d/.touch: no space left on device";
    let cases: [(Change, &str); 4] = [
        (FORCED, "Do not start etcd-n3"),
        (
            |raft, _| raft.is_in_leader_log = Some(false),
            "Do not start etcd-n3",
        ),
        (
            |raft, _| raft.is_in_leader_log = None,
            "could not be compared",
        ),
        (|raft, _| raft.is_database_read = false, "were not checked"),
    ];
    for (change, warning) in cases {
        let mut observation = with_files(change);
        let member = member_mut(&mut observation, 3);
        member.process.as_mut().unwrap().state = ProcessState::Restarting;
        set_log(member, &[line]);
        let finding = findings(observation).remove(0);
        assert_eq!(finding.id, "disk-full");
        assert!(finding.remedy.text.contains(warning), "{finding:?}");
    }
}

#[test]
fn a_crash_loop_that_is_observed_while_it_runs_is_stopped_before_its_repair() {
    let line = "2026-11-22 07:59:59.101112 C | etcdmain: cannot access data directory: open /d/.touch: no space left on device";
    let mut observation = with_files(FORCED);
    let member = member_mut(&mut observation, 3);
    let process = member.process.as_mut().unwrap();
    process.state = ProcessState::Running;
    (process.restart_count, process.started_at) = (Some(4), Some(now()));
    set_log(member, &[line]);
    let remedy = findings(observation).remove(0).remedy;
    assert!(
        remedy.text.starts_with("Do not start etcd-n3"),
        "{remedy:?}"
    );
    assert!(remedy.commands[0].contains(" stop "));
}

#[test]
fn a_forced_member_is_stopped_before_its_repair_after_its_peers_have_exited() {
    let line = "2026-11-22 07:32:27.101112 C | etcdmain: listen tcp 0.0.0.0:2379: bind: address already in use";
    let mut observation = with_files(FORCED);
    for index in 1..=2 {
        crash_loop(member_mut(&mut observation, index), &[]);
    }
    crash_loop(member_mut(&mut observation, 3), &[line]);
    assert!(planned_commands(observation)[0].contains("etcd-replace stop etcd-n3"));
}

#[test]
fn a_logged_id_mismatch_that_the_files_confirm_needs_no_manual_step() {
    let line = "2026-11-22 07:59:59.101112 E | rafthttp: streaming request ignored (ID mismatch got a100000000000003 want beef)";
    let cases: [(Change, bool); 2] = [
        (|_, identity| identity.member = MemberId(0xbeef), true),
        (|_, _| (), false),
    ];
    for (change, is_confirmed) in cases {
        let mut observation = with_files(change);
        set_log(member_mut(&mut observation, 3), &[line]);
        let assessment = assess(observation);
        assert_eq!(assessment.findings[0].id, "member-id-mismatch");
        let first = &assessment.plan.steps[0].remedy;
        let replaces = first.commands.concat() == REPLACE_COMMAND;
        assert_eq!(replaces, is_confirmed, "{first:?}");
    }
}

#[test]
fn a_member_whose_files_do_not_fit_the_cluster_is_not_started() {
    let cases: [(Change, &str); 7] = [
        (
            |raft, _| raft.is_in_leader_log = Some(false),
            "the leader's log lacks",
        ),
        (FORCED, "records the removal of etcd-n1"),
        (
            |raft, _| raft.log = LogContent::New,
            "a new write-ahead log",
        ),
        (
            |raft, _| raft.log = LogContent::Absent,
            "no write-ahead log",
        ),
        (|raft, _| raft.commit_index += 1, "is at raft index 50001"),
        (|raft, _| raft.entry_term += 1, "is at raft index 50000"),
        (|_, identity| identity.cluster.0 = 0xabc, "of cluster abc"),
    ];
    for (change, evidence) in cases {
        let finding = findings(with_files(change)).remove(0);
        assert!(finding.evidence[0].text.contains(evidence), "{finding:?}");
        assert!(finding.remedy.text.starts_with("Do not start etcd-n3"));
        assert_eq!(finding.remedy.commands, [REPLACE_COMMAND]);
    }
}

#[test]
fn another_fault_does_not_hide_that_a_start_is_unsafe() {
    let mut observation = with_files(FORCED);
    let process = member_mut(&mut observation, 3).process.as_mut().unwrap();
    (process.state, process.oom_killed) = (ProcessState::Restarting, true);
    let finding = findings(observation).remove(0);
    assert_eq!(finding.id, "process-oom");
    assert!(finding.remedy.text.starts_with("Do not start etcd-n3"));
    assert!(finding.remedy.commands[0].contains(" stop "));
    assert!(
        finding
            .remedy
            .commands
            .last()
            .unwrap()
            .ends_with(&format!("{REPLACE_COMMAND} --even-if-would-fail"))
    );
}

#[test]
fn a_member_with_a_copy_of_another_members_data_is_not_started() {
    for (owner, id) in [(1, "data-of-other-member"), (3, "process-exited")] {
        let mut observation = with_stopped_member(false);
        let identity = WalIdentity {
            member: listed(owner).id,
            cluster: observation.cluster_id.unwrap(),
        };
        let host = nodes::host(&mut observation, 3);
        host.storage.as_mut().unwrap().identity = Some(identity);
        let finding = findings(observation).remove(0);
        assert_eq!(finding.id, id);
        assert_eq!(
            finding.remedy.commands.concat().contains("start"),
            owner == 3
        );
    }
}

#[test]
fn a_member_that_last_ran_alone_is_replaced_and_not_started() {
    for (voters, is_replaced) in [("3", true), ("1 2 3", false)] {
        let mut observation = with_stopped_member(false);
        let line =
            format!("raft2026/11/22 07:59:58 INFO: 3 switched to configuration voters=({voters})");
        set_log(member_mut(&mut observation, 3), &[&line]);
        assert_eq!(advice(observation) == [REPLACE_COMMAND], is_replaced);
    }
}

#[test]
fn a_member_whose_log_ends_before_its_database_is_replaced_and_not_started() {
    let observation = with_files(|raft, _| raft.log_reaches_database = Some(false));
    let commands = findings(observation).remove(0).remedy.commands.concat();
    assert!(commands.contains(" node etcd-n3"), "{commands}");
    assert!(!commands.contains(" restart "), "{commands}");
}

#[test]
fn a_log_whose_end_was_not_found_is_not_taken_for_checked() {
    let remedy = |change| format!("{:?}", findings(with_files(change)).remove(0).remedy);
    assert!(remedy(|raft, _| raft.log_reaches_database = None).contains("not checked"));
    assert!(!remedy(|_, _| ()).contains("not checked"));
}
