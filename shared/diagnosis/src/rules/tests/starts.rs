// SPDX-License-Identifier: Apache-2.0

//! Tests when a stopped member may be started.

use super::joins::{REPLACE_COMMAND, advice, set_flag, with_stopped_member};
use crate::model::{
    CertificateRole, Distribution, LogContent, MemberId, Observation, Probe, ProbeErrorKind,
    ProcessState, StoredRaftState, WalIdentity,
};
use crate::testing::*;

type Change = fn(&mut StoredRaftState, &mut WalIdentity);

const FORCED: Change = |raft, _| raft.removed_members.push(listed(1).id);

/// The third member is stopped, and its files were read.
fn with_files(change: Change) -> Observation {
    let mut observation = with_stopped_member(false);
    let mut identity = WalIdentity {
        member: listed(3).id,
        cluster: observation.cluster_id.unwrap(),
    };
    let mut raft = StoredRaftState {
        log: LogContent::Used,
        commit_index: status(1).raft_index,
        entry_term: status(1).raft_term,
        removed_members: vec![MemberId(0xdead)],
        is_database_read: true,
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
        assert!(remedy.commands.concat().contains(" start "));
        assert_eq!(remedy.text.contains("were not checked"), is_unchecked);
    }
}

#[test]
fn the_repair_of_a_restarting_member_says_what_is_known_about_its_files() {
    let line = "2026-11-22 07:32:27.101112 C | etcdmain: cannot access data directory: open /d/.touch: no space left on device";
    let cases: [(Change, &str); 4] = [
        (FORCED, "Do not start it"),
        (
            |raft, _| raft.is_in_leader_log = Some(false),
            "Do not start it",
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
    assert!(remedy.text.starts_with("Do not start it"), "{remedy:?}");
    assert!(remedy.commands[0].contains(" stop "));
}

#[test]
fn the_repair_of_a_forced_member_has_a_warning_after_its_peers_have_exited() {
    let line = "2026-11-22 07:32:27.101112 C | etcdmain: listen tcp 0.0.0.0:2379: bind: address already in use";
    let mut observation = with_files(FORCED);
    for index in 1..=2 {
        crash_loop(member_mut(&mut observation, index), &[]);
    }
    crash_loop(member_mut(&mut observation, 3), &[line]);
    let findings = findings(observation);
    let warned = findings
        .iter()
        .filter(|it| it.remedy.text.contains("stop etcd-n3 before the repair"));
    assert_eq!(warned.count(), 2, "{findings:#?}");
}

/// Two nodes have new addresses, so the first member has no quorum. `change` applies to the third.
fn with_moved_majority(change: Change) -> Observation {
    let mut observation = nodes::with_moved_members(3, &[2, 3]);
    member_mut(&mut observation, 1).linearizable_read =
        Probe::failed(ProbeErrorKind::NoLeader, "no leader");
    crash_loop(member_mut(&mut observation, 3), &[]);
    nodes::host(&mut observation, 3).storage =
        nodes::host(&mut with_files(change), 3).storage.take();
    observation
}

#[test]
fn the_remedy_for_an_outage_does_not_start_a_forced_or_restored_member() {
    let restored = with_moved_majority(|raft, _| raft.log = LogContent::New);
    for observation in [with_moved_majority(FORCED), restored] {
        let remedy = findings(observation).remove(0).remedy;
        assert!(remedy.text.contains("etcd-n3 must not start"), "{remedy:?}");
        let commands = remedy.commands.join("\n");
        let edits = commands.lines().filter(|it| it.contains("sed -E"));
        let starts = Vec::from_iter(edits.map(|it| it.contains("systemctl start")));
        assert_eq!(starts, [true, false], "{commands}");
    }
}

#[test]
fn a_running_member_with_force_new_cluster_is_not_stopped_for_a_renewal() {
    let mut observation = nodes::all_expired(None);
    nodes::host(&mut observation, 3).unit_forces_new_cluster = Some(true);
    set_flag(&mut observation, 3, "force-new-cluster", "true");
    let findings = findings(observation);
    let commands = String::from_iter(findings.iter().flat_map(|it| it.remedy.commands.clone()));
    assert!(
        commands.contains("openssl") && !commands.contains("systemctl stop"),
        "{commands}"
    );
}

fn with_expired_ca(distribution: Option<Distribution>) -> Observation {
    let mut observation = nodes::all_expired(distribution);
    for index in 1..=3 {
        let ca = &mut nodes::host(&mut observation, index).certificates[0];
        ca.role = CertificateRole::Ca;
        ca.facts.subject.clone_from(&ca.facts.issuer);
    }
    observation
}

/// Returns the text and the commands of the renewal or the address change.
fn procedure(observation: Observation) -> (String, String) {
    let mut findings = findings(observation).into_iter();
    let finding = findings.find(|it| it.id == "cert-expired" || it.id == "member-moved");
    let remedy = finding.unwrap().remedy;
    (remedy.text, remedy.commands.join("\n"))
}

#[test]
fn no_restart_is_printed_while_settings_are_unsafe_or_unchecked() {
    for observation in [
        with_expired_ca(None),
        with_expired_ca(Some(Distribution::Kubeadm)),
        nodes::all_expired(Some(Distribution::Rke1)),
        nodes::with_moved_members(3, &[3]),
    ] {
        let (mut forced, mut unchecked) = (observation.clone(), observation);
        set_flag(&mut forced, 3, "force-new-cluster", "true");
        nodes::host(&mut forced, 3).unit_forces_new_cluster = None;
        nodes::host(&mut unchecked, 3).unchecked_settings = Some("new.conf".to_owned());
        for (observation, cause) in [(forced, "Remove force-new"), (unchecked, "new.conf")] {
            let (text, commands) = procedure(observation);
            assert!(text.contains(cause) && text.contains("etcd-n3"), "{text}");
            assert_eq!(commands, "kubectl etcd-health --ssh n1");
        }
    }
}

#[test]
fn a_renewal_is_printed_once_the_flag_is_removed_from_the_unit() {
    let mut observation = with_expired_ca(None);
    set_flag(&mut observation, 3, "force-new-cluster", "true");
    nodes::host(&mut observation, 3).unit_forces_new_cluster = Some(false);
    let (_, commands) = procedure(observation);
    assert_eq!(commands.matches("start ").count(), 3, "{commands}");
}

/// All members run with an expired CA, and their files were read. `change` applies to the third.
fn with_expired_ca_and_files(change: Change) -> Observation {
    let mut observation = with_expired_ca(None);
    for index in 1..=3 {
        let mut source = with_files(if index == 3 { change } else { |_, _| () });
        let mut storage = nodes::host(&mut source, 3).storage.take().unwrap();
        storage.identity.as_mut().unwrap().member = listed(index).id;
        nodes::host(&mut observation, index).storage = Some(storage);
    }
    observation
}

#[test]
fn the_removal_of_one_running_member_is_not_a_forced_start() {
    let one_removed: Change = |raft, _| raft.removed_members.push(listed(1).id);
    let (text, _) = procedure(with_expired_ca_and_files(one_removed));
    assert!(!text.contains("must not"), "{text}");
}

#[test]
fn a_member_that_started_before_its_ca_was_renewed_is_restarted() {
    for (has_restarted, is_rejecting) in [(true, false), (false, false), (false, true)] {
        let mut observation = nodes::cluster_over_ssh(3, None);
        let ca = &mut nodes::host(&mut observation, 2).certificates[0];
        (ca.role, ca.facts.not_before) = (CertificateRole::Ca, now());
        ca.facts.subject.clone_from(&ca.facts.issuer);
        let uptime = jiff::SignedDuration::from_hours(if has_restarted { 0 } else { 1 });
        nodes::process(&mut observation, 2).started_at = Some(now() - uptime);
        if is_rejecting {
            fail_all_probes(
                member_mut(&mut observation, 2),
                ProbeErrorKind::ClientCertificate,
            );
        }
        let first = findings(observation).into_iter().next();
        let found = first.filter(|it| it.id == "cert-ca-not-loaded");
        let restarts = found.map(|it| it.remedy.commands[0].matches("restart etcd").count());
        assert_eq!(restarts, (!has_restarted).then_some(1));
    }
}

#[test]
fn a_renewal_starts_no_member_that_is_stopped_forced_restored_or_not_understood() {
    let (mut stopped, mut wrapped) = (with_expired_ca(None), with_expired_ca(None));
    nodes::process(&mut stopped, 3).state = ProcessState::Exited;
    nodes::host(&mut wrapped, 3).unit_forces_new_cluster = None;
    let forced = with_expired_ca_and_files(|raft, _| {
        raft.removed_members = vec![listed(1).id, listed(2).id]
    });
    let restored = with_expired_ca_and_files(|raft, _| raft.log = LogContent::New);
    for (observation, needs_stop) in [
        (stopped, false),
        (wrapped, false),
        (forced, true),
        (restored, true),
    ] {
        let (_, commands) = procedure(observation);
        let starts = Vec::from_iter(commands.lines().filter(|it| it.contains("start ")));
        assert_eq!(starts.len(), 2, "{commands}");
        assert!(!starts.concat().contains("10.0.0.3"), "{commands}");
        let first = commands.lines().next().unwrap();
        assert!(first.ends_with("&&"), "{commands}");
        assert_eq!(first.contains("systemctl stop"), needs_stop, "{commands}");
    }
}

#[test]
fn the_remedy_for_an_outage_warns_before_it_starts_other_members() {
    let remedy = findings(with_moved_majority(|_, _| ())).remove(0).remedy;
    assert!(remedy.commands[0].contains("systemctl start"), "{remedy:?}");
    assert!(remedy.text.contains("wiped, restored or forced"));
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
        assert!(finding.remedy.text.starts_with("Do not start it"));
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
    assert!(finding.remedy.text.starts_with("Do not start it"));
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
