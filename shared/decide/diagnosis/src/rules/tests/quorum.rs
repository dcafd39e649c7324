// SPDX-License-Identifier: Apache-2.0

//! Tests the quorum arithmetic, and the verdict for combinations of failed members.

use model::{Probe, ProbeErrorKind, ProcessState, quorum_size};
use proptest::prelude::*;

use crate::blockers::quorum::voters_needed_for_add;
use crate::report::{MemberHealth, Severity, Verdict};
use crate::rules::assess;
use crate::testing::*;
use crate::view::tolerance;

#[test]
fn the_arithmetic_is_the_faqs_table() {
    // etcd FAQ: cluster size, majority, failure tolerance.
    for (size, majority, failures) in [
        (1, 1, 0),
        (2, 2, 0),
        (3, 2, 1),
        (4, 3, 1),
        (5, 3, 2),
        (6, 4, 2),
        (7, 4, 3),
        (8, 5, 3),
        (9, 5, 4),
    ] {
        assert_eq!(quorum_size(size), majority, "size {size}");
        assert_eq!(tolerance(size, size), failures, "size {size}");
    }
    assert_eq!(tolerance(1, 3), -1);
}

#[test]
fn a_healthy_cluster_yields_no_finding() {
    for size in [3, 5, 7] {
        let assessment = assess(cluster(size));
        assert_eq!(assessment.findings, Vec::new(), "{size} members");
        assert_eq!(assessment.verdict, Verdict::Healthy);
        assert_eq!(assessment.healthy_members.len(), size);
    }
    let assessment = assess(cluster(3));
    assert_eq!(
        assessment.summary,
        "all 3 voting members are healthy; the cluster can tolerate one failure"
    );
}

#[test]
fn one_member_is_down() {
    let mut observation = cluster(3);
    crash_loop(member_mut(&mut observation, 2), &[]);
    let assessment = assess(observation);
    assert_eq!(assessment.verdict, Verdict::Degraded);
    assert_eq!(assessment.quorum.tolerance, 0);
    assert_eq!(
        assessment.summary,
        "1 of 3 members is down (etcd-n2); the cluster has quorum and cannot tolerate another \
         failure"
    );
}

#[test]
fn two_members_stopped_is_quorum_lost_and_no_replacement_is_advised() {
    let mut observation = cluster(3);
    isolate(member_mut(&mut observation, 1));
    for index in [2, 3] {
        let member = member_mut(&mut observation, index);
        fail_all_probes(member, ProbeErrorKind::Refused);
        member.process.as_mut().unwrap().state = ProcessState::Exited;
    }
    let assessment = assess(observation);
    assert_eq!(assessment.verdict, Verdict::QuorumLost);
    let top = &assessment.findings[0];
    assert_eq!(
        (top.id.as_str(), top.severity),
        ("quorum-lost", Severity::Critical)
    );
    assert!(top.remedy.text.contains("files of etcd-n2, etcd-n3 before"));
    assert!(top.remedy.commands[0].starts_with("kubectl etcd-replace recover --dry-run"));
    // Only their files show whether they were wiped.
    let mut commands = assessment.findings.iter().flat_map(|f| &f.remedy.commands);
    assert!(!commands.any(|c| c.contains("etcd-replace node") || c.contains(" start ")));
}

#[test]
fn all_three_stopped_is_quorum_lost() {
    let mut observation = cluster(3);
    for index in 1..=3 {
        let member = member_mut(&mut observation, index);
        fail_all_probes(member, ProbeErrorKind::Refused);
        member.process.as_mut().unwrap().state = ProcessState::Exited;
    }
    assert_eq!(assess(observation).verdict, Verdict::QuorumLost);
}

#[test]
fn nothing_answering_and_no_process_seen_is_unknown_not_lost() {
    let mut observation = cluster(3);
    for member in &mut observation.members {
        lose_node(member);
    }
    let assessment = assess(observation);
    assert_eq!(assessment.verdict, Verdict::Unknown);
    assert_eq!(finding_ids(&assessment)[0], "access-nothing-answers");
    assert!(assessment.members.iter().all(|m| m.health.is_unknown()));
}

#[test]
fn a_linearizable_read_proves_a_quorum_despite_unreachable_voters() {
    let mut observation = cluster(5);
    for index in [3, 4, 5] {
        lose_node(member_mut(&mut observation, index));
    }
    let assessment = assess(observation);
    assert_eq!(assessment.verdict, Verdict::Degraded);
    assert_eq!(assessment.quorum.tolerance, 0);
}

#[test]
fn one_survivor_without_a_leader_means_quorum_lost_from_here() {
    let mut observation = cluster(3);
    isolate(member_mut(&mut observation, 1));
    for index in [2, 3] {
        lose_node(member_mut(&mut observation, index));
    }
    let assessment = assess(observation);
    assert_eq!(assessment.verdict, Verdict::QuorumLost);
    assert_contains(
        &assessment.summary,
        "2 unreachable, which may be running with their own quorum",
    );
    let top = &assessment.findings[0];
    assert_eq!(top.title, "the members that answer have no quorum");
    assert_contains(&top.cause, "if the network is split");
}

#[test]
fn a_cluster_that_answers_late_has_not_lost_its_quorum() {
    let mut slow = cluster(3);
    for member in &mut slow.members {
        member.linearizable_read = Probe::failed(ProbeErrorKind::NoAnswer, "no answer within 5 s");
    }
    let assessment = assess(slow.clone());
    assert_eq!(assessment.verdict, Verdict::Degraded);
    assert_eq!(finding_ids(&assessment), ["cluster-slow"]);
    assert_eq!(assessment.quorum.tolerance, 0);
    assert!(assessment.summary.contains("too slow"));
    // etcd's request timeout expires before the client's.
    let message = "etcdserver: request timed out";
    member_mut(&mut slow, 1).linearizable_read = Probe::failed(ProbeErrorKind::NoLeader, message);
    assert_eq!(assess(slow.clone()).verdict, Verdict::Degraded);

    // A leader does not count if only a minority follows it, or if the term keeps changing.
    let mut leaderless = slow.clone();
    for index in [2, 3] {
        isolate(member_mut(&mut leaderless, index));
    }
    let mut electing = slow;
    for member in &mut electing.members {
        if let Probe::Answered { value, .. } = &mut member.status {
            value.raft_term += 1;
        }
    }
    for observation in [leaderless, electing] {
        assert_eq!(assess(observation).verdict, Verdict::QuorumLost);
    }
}

#[test]
fn a_healthy_member_must_respond_with_its_listed_id() {
    let mut observation = cluster(3);
    let assessment = assess(observation.clone());
    assert!(
        assessment
            .members
            .iter()
            .all(|m| m.health == MemberHealth::Healthy)
    );
    if let model::Probe::Answered { value, .. } =
        &mut member_mut(&mut observation, 3).linearizable_read
    {
        value.header.member_id = id(2);
    }
    let assessment = assess(observation);
    assert!(!assessment.members[2].health.is_healthy());
    assert_eq!(assessment.quorum.healthy_voters, 2);
}

#[test]
fn connected_voters_needed_for_an_add() {
    for (versions, expected) in [
        (["3.4.23", "3.5.29", "3.6.10"], [1, 2, 3, 4, 5]),
        (["3.5.30", "3.6.11", "3.7.0"], [1, 2, 3, 3, 4]),
    ] {
        for version in versions {
            let needed =
                [1, 2, 3, 4, 5].map(|n| voters_needed_for_add(version.parse().unwrap(), n));
            assert_eq!(needed, expected, "{version}");
        }
    }
}

#[test]
fn two_corrupt_members_and_a_restarted_survivor_need_a_restore() {
    let mut observation = cluster_with(&[
        MemberCondition::Hangs,
        MemberCondition::CrashLoop,
        MemberCondition::CrashLoop,
    ]);
    let slow = "2026-11-22 07:59:43.251403 W | wal: sync duration of 2.1s, expected less than 1s";
    set_log(member_mut(&mut observation, 1), &[slow; 3]);
    let found = findings(observation);
    assert_contains(&found[0].remedy.text, "data of etcd-n2, etcd-n3 is damaged");
    let survivor = found
        .iter()
        .find(|f| f.subject.to_string() == "member etcd-n1");
    assert!(survivor.unwrap().title.contains("waiting for a quorum"));
    for wrong in ["Check the files", "force-new-cluster"] {
        assert!(!format!("{found:?}").contains(wrong), "{found:?}");
    }
}

#[derive(Clone, Copy, Debug)]
enum MemberCondition {
    Healthy,
    CrashLoop,
    Stopped,
    Paused,
    Refused,
    Unreachable,
    Hangs,
}

fn condition() -> impl Strategy<Value = MemberCondition> {
    prop_oneof![
        4 => Just(MemberCondition::Healthy),
        1 => Just(MemberCondition::CrashLoop),
        1 => Just(MemberCondition::Stopped),
        1 => Just(MemberCondition::Paused),
        1 => Just(MemberCondition::Refused),
        1 => Just(MemberCondition::Unreachable),
        1 => Just(MemberCondition::Hangs),
    ]
}

/// Builds a cluster with one member in each condition. Without a quorum, none confirms a read.
fn cluster_with(conditions: &[MemberCondition]) -> model::Observation {
    let mut observation = cluster(conditions.len());
    let healthy_count = conditions
        .iter()
        .filter(|s| matches!(s, MemberCondition::Healthy))
        .count();
    let quorum = healthy_count >= quorum_size(conditions.len());
    for (index, condition) in conditions.iter().enumerate() {
        let member = member_mut(&mut observation, index + 1);
        match condition {
            MemberCondition::Healthy if quorum => {}
            MemberCondition::Healthy => isolate(member),
            MemberCondition::CrashLoop => crash_loop(
                member,
                &[
                    "panic: freepages: failed to get all reachable pages (page 5: multiple references)",
                ],
            ),
            MemberCondition::Stopped => {
                fail_all_probes(member, ProbeErrorKind::Refused);
                member.process.as_mut().unwrap().state = ProcessState::Exited;
            }
            MemberCondition::Paused => {
                fail_all_probes(member, ProbeErrorKind::NoAnswer);
                member.process.as_mut().unwrap().state = ProcessState::Paused;
            }
            MemberCondition::Refused => {
                fail_all_probes(member, ProbeErrorKind::Refused);
                member.process = None;
            }
            MemberCondition::Unreachable => {
                lose_node(member);
            }
            MemberCondition::Hangs => fail_all_probes(member, ProbeErrorKind::NoAnswer),
        }
    }
    observation
}

proptest! {
    #[test]
    fn tolerance_is_what_can_fail(voters in 1usize..12, healthy in 0usize..12) {
        let healthy = healthy.min(voters);
        let tolerance = tolerance(healthy, voters);
        // With that many fewer there still is a majority, with one more there is none.
        if tolerance >= 0 {
            let left = healthy - usize::try_from(tolerance).unwrap();
            prop_assert!(left * 2 > voters);
            prop_assert!((left - 1) * 2 <= voters);
        } else {
            prop_assert!(healthy * 2 <= voters);
        }
    }

    #[test]
    fn a_majority_is_never_called_lost_and_a_minority_never_healthy(
        conditions in prop::collection::vec(condition(), 1..8),
    ) {
        let healthy_count = conditions.iter().filter(|s| matches!(s, MemberCondition::Healthy)).count();
        let verdict = assess(cluster_with(&conditions)).verdict;
        if healthy_count >= quorum_size(conditions.len()) {
            prop_assert!(verdict != Verdict::QuorumLost && verdict != Verdict::Unknown);
        } else {
            prop_assert!(verdict == Verdict::QuorumLost || verdict == Verdict::Unknown);
        }
    }

    #[test]
    fn the_order_of_the_members_changes_nothing(
        conditions in prop::collection::vec(condition(), 2..7),
        turn in 0usize..7,
    ) {
        let observation = cluster_with(&conditions);
        let mut rotated = observation.clone();
        let by = turn % rotated.members.len();
        rotated.members.rotate_left(by);
        let (one, other) = (assess(observation), assess(rotated));
        prop_assert_eq!(one.findings, other.findings);
        prop_assert_eq!(one.summary, other.summary);
    }
}

#[test]
fn with_only_a_kubeconfig_the_next_check_uses_ssh_and_the_running_member_is_left_alone() {
    let mut observation = cluster(3);
    observation.access.via = model::Via::Api;
    observation.access.flags.clear();
    for member in &mut observation.members {
        fail_all_probes(member, ProbeErrorKind::Refused);
        member.process = None;
    }
    fail_all_probes(
        member_mut(&mut observation, 1),
        ProbeErrorKind::ClientCertificate,
    );
    let remedy = findings(observation).remove(0).remedy;
    assert_contains(&remedy.text, "files of etcd-n2, etcd-n3 before");
    assert_eq!(remedy.commands[0], "kubectl etcd-health --ssh '{address}'");
}
