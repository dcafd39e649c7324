// SPDX-License-Identifier: Apache-2.0

//! Tests the findings about members that do not respond.

use model::{ProbeErrorKind, ProcessState, Via};

use crate::report::{Severity, Verdict};
use crate::rules::assess;
use crate::testing::*;

#[test]
fn each_connection_error_has_its_finding() {
    for (kind, expected) in [
        (ProbeErrorKind::DialTimeout, "member-unreachable"),
        (ProbeErrorKind::NoRoute, "member-unreachable"),
        (ProbeErrorKind::Refused, "member-refused"),
        (ProbeErrorKind::NoAnswer, "member-no-answer"),
        (ProbeErrorKind::HandshakeTimeout, "member-no-answer"),
        (ProbeErrorKind::Dns, "member-name-unresolved"),
        (ProbeErrorKind::Server, "member-error"),
    ] {
        let mut observation = cluster(3);
        let member = member_mut(&mut observation, 2);
        fail_all_probes(member, kind);
        member.process = None;
        let findings = findings(observation);
        assert_eq!(findings.len(), 1, "{kind:?}: {findings:?}");
        assert_eq!(findings[0].id, expected);
        assert_eq!(findings[0].severity, Severity::Degraded);
    }
}

#[test]
fn with_only_endpoints_the_remedy_says_how_to_include_the_log() {
    for (via, told) in [(Via::Endpoints, true), (Via::Docker, false)] {
        let mut observation = cluster(3);
        observation.access.via = via;
        let member = member_mut(&mut observation, 2);
        fail_all_probes(member, ProbeErrorKind::Refused);
        member.process = None;
        let remedy = findings(observation).remove(0).remedy.text;
        let names_both = remedy.contains("--ssh") && remedy.contains("logs -");
        assert_eq!(names_both, told, "{remedy}");
    }
}

#[test]
fn unreachable_is_not_dead_so_no_replacement_is_advised() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    lose_node(member);
    let assessment = assess(observation);
    assert!(assessment.members[1].health.is_unknown());
    let commands = &assessment.findings[0].remedy.commands;
    assert!(!commands.iter().any(|c| c.contains("etcd-replace node")));
    assert!(assessment.summary.contains("members is unknown"));
}

#[test]
fn the_process_explains_the_silence() {
    for (state, kind, expected) in [
        (
            ProcessState::Paused,
            ProbeErrorKind::NoAnswer,
            "process-paused",
        ),
        (
            ProcessState::Restarting,
            ProbeErrorKind::Refused,
            "process-restarting",
        ),
        (
            ProcessState::Exited,
            ProbeErrorKind::Refused,
            "process-exited",
        ),
        (
            ProcessState::Created,
            ProbeErrorKind::Refused,
            "process-created",
        ),
    ] {
        let mut observation = cluster(3);
        let member = member_mut(&mut observation, 2);
        fail_all_probes(member, kind);
        member.process.as_mut().unwrap().state = state;
        let findings = findings(observation);
        assert_eq!(findings.len(), 1, "{state:?}: {findings:?}");
        assert_eq!(findings[0].id, expected);
        assert_eq!(findings[0].symptoms.len(), 1);
    }
}

#[test]
fn a_paused_member_is_to_be_unpaused() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::NoAnswer);
    member.process.as_mut().unwrap().state = ProcessState::Paused;
    let findings = findings(observation);
    assert!(
        findings[0]
            .remedy
            .commands
            .concat()
            .starts_with("kubectl etcd-replace restart etcd-n2 ")
    );
}

/// A firewall that rejects connections looks like a host without etcd.
#[test]
fn the_verdict_is_unknown_if_every_member_refuses_connections() {
    let mut observation = cluster(3);
    for member in &mut observation.members {
        fail_all_probes(member, ProbeErrorKind::Refused);
    }
    assert_eq!(assess(observation.clone()).verdict, Verdict::Unknown);
    // A member that accepts connections and waits for a quorum rules out such a firewall.
    let waiting = member_mut(&mut observation, 1);
    fail_all_probes(waiting, ProbeErrorKind::NoAnswer);
    assert_eq!(assess(observation).verdict, Verdict::QuorumLost);
}

#[test]
fn a_member_that_listens_only_on_loopback_is_unknown() {
    let mut observation = cluster(3);
    for index in [2, 3] {
        let member = member_mut(&mut observation, index);
        fail_all_probes(member, ProbeErrorKind::Refused);
        member.listed.as_mut().unwrap().client_urls = vec!["https://127.0.0.1:2379".to_owned()];
        member.process = None;
    }
    let assessment = assess(observation);
    assert_eq!(assessment.quorum.unknown_voters, 2);
    assert!(!finding_ids(&assessment).contains(&"member-refused"));
}

#[test]
fn a_left_over_container_says_nothing_of_a_healthy_member() {
    let mut observation = cluster(3);
    let process = nodes::process(&mut observation, 2);
    process.state = ProcessState::Exited;
    assert_eq!(findings(observation), []);
}
