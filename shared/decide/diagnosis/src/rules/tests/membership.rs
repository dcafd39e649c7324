// SPDX-License-Identifier: Apache-2.0

//! Tests the rules for the member list, learners, nodes and unlisted addresses.

use model::{
    KubernetesObservation, ListSource, ListedMember, MemberObservation, NodeCondition,
    NodeObservation, Observation, Probe, ProbeErrorKind, ProcessObservation, ProcessState,
};

use crate::report::{Severity, Subject, Verdict};
use crate::rules::assess;
use crate::testing::*;

/// An entry added and never started.
fn add_unstarted(observation: &mut Observation, learner: bool) {
    observation.members.push(MemberObservation {
        listed: Some(ListedMember {
            name: String::new(),
            client_urls: Vec::new(),
            is_learner: learner,
            ..listed(4)
        }),
        label: "https://10.0.0.4:2380".to_owned(),
        ..MemberObservation::default()
    });
}

#[test]
fn an_added_member_that_never_started_counts_against_the_quorum() {
    let mut observation = cluster(3);
    add_unstarted(&mut observation, false);
    let assessment = assess(observation);
    assert_eq!(finding_ids(&assessment), ["member-unstarted"]);
    assert_eq!(assessment.findings[0].symptoms, ["even-voters"]);
    assert_eq!(assessment.quorum.voters, 4);
    assert_eq!(assessment.quorum.tolerance, 0);
}

#[test]
fn an_unstarted_learner_is_a_warning() {
    let mut observation = cluster(3);
    add_unstarted(&mut observation, true);
    let assessment = assess(observation);
    assert_eq!(finding_ids(&assessment), ["member-unstarted"]);
    assert_eq!(assessment.findings[0].severity, Severity::Warning);
    assert_eq!(assessment.quorum.voters, 3);
}

#[test]
fn the_number_of_voters() {
    for (size, expected) in [
        (1, Some("single-voter")),
        (2, Some("even-voters")),
        (3, None),
        (4, Some("even-voters")),
        (5, None),
        (7, None),
        (9, Some("too-many-voters")),
    ] {
        let assessment = assess(cluster(size));
        assert_eq!(
            finding_ids(&assessment).first().copied(),
            expected,
            "{size}"
        );
    }
}

#[test]
fn voters_are_not_counted_from_the_flags() {
    let mut observation = cluster(2);
    observation.list_source = ListSource::Configuration;
    assert!(!finding_ids(&assess(observation)).contains(&"even-voters"));
}

#[test]
fn duplicates_are_found_and_loopback_urls_are_not() {
    let mut observation = cluster(3);
    listed_mut(&mut observation, 3).name = "etcd-n1".to_owned();
    assert_eq!(top_finding_id(observation), "duplicate-name");

    let mut observation = cluster(3);
    listed_mut(&mut observation, 3).peer_urls = vec!["https://10.0.0.1:2380".to_owned()];
    assert!(
        findings(observation)
            .iter()
            .any(|f| f.id == "duplicate-url")
    );

    // Charts advertise the Service beside each member's own URL.
    let service = "https://etcd.databases.svc:2379".to_owned();
    let mut observation = cluster(3);
    for index in 1..=3 {
        let listed = listed_mut(&mut observation, index);
        listed.client_urls.push(service.clone());
    }
    assert!(
        findings(observation.clone())
            .iter()
            .all(|f| f.id != "duplicate-url")
    );
    listed_mut(&mut observation, 3).client_urls = vec![service];
    assert_eq!(top_finding_id(observation), "duplicate-url");

    // k0s advertises a loopback client URL at each member.
    let mut observation = cluster(3);
    for index in 1..=3 {
        listed_mut(&mut observation, index).client_urls = vec!["https://127.0.0.1:2379".to_owned()];
    }
    assert_eq!(findings(observation), []);
}

#[test]
fn lists_that_differ_are_found_and_their_order_is_not() {
    let mut observation = cluster(3);
    member_mut(&mut observation, 2).member_list = answered(vec![listed(3), listed(1), listed(2)]);
    assert_eq!(findings(observation), []);

    let mut observation = cluster(3);
    member_mut(&mut observation, 2).member_list = answered(vec![listed(1), listed(2)]);
    let finding = &findings(observation)[0];
    assert_eq!(finding.id, "member-lists-differ");
    assert_eq!(finding.evidence.len(), 2);
}

fn make_third_a_learner(observation: &mut Observation, raft_index: u64, uptime_minutes: i64) {
    let member = member_mut(observation, 3);
    member.listed.as_mut().unwrap().is_learner = true;
    member.linearizable_read = Probe::Skipped {
        reason: "a learner".to_owned(),
    };
    member.process.as_mut().unwrap().started_at =
        jiff::Timestamp::from_second(now().as_second() - uptime_minutes * 60).ok();
    if let Probe::Answered { value, .. } = &mut member.status {
        value.is_learner = true;
        value.raft_index = raft_index;
        value.raft_applied_index = raft_index;
    }
}

#[test]
fn a_learner_is_judged_by_its_progress_and_uptime() {
    for (index, minutes, expected, severity) in [
        (50_000, 1, "learner-present", Severity::Warning),
        (10_000, 1, "learner-present", Severity::Warning),
        (44_000, 10, "learner-stalled", Severity::Degraded),
        (45_000, 10, "learner-stalled", Severity::Warning),
    ] {
        let mut observation = cluster(3);
        make_third_a_learner(&mut observation, index, minutes);
        let findings = findings(observation);
        let finding = findings
            .iter()
            .find(|f| f.id.as_str().starts_with("learner"))
            .unwrap();
        assert_eq!(
            (finding.id.as_str(), finding.severity),
            (expected, severity),
            "{index}"
        );
    }
}

#[test]
fn a_learner_without_a_leader_is_stalled_at_once() {
    let mut observation = cluster(3);
    make_third_a_learner(&mut observation, 49_000, 1);
    if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 3).status {
        value.leader = model::MemberId(0);
    }
    let finding = &findings(observation)[0];
    assert_eq!(finding.id, "learner-stalled");
    assert_eq!(finding.symptoms, ["even-voters", "no-leader"]);
}

#[test]
fn an_unreachable_learner_is_reported_as_stalled() {
    let mut observation = cluster(3);
    make_third_a_learner(&mut observation, 1, 1);
    fail_all_probes(member_mut(&mut observation, 3), ProbeErrorKind::DialTimeout);
    let finding = &findings(observation)[0];
    assert_eq!(finding.id, "learner-stalled");
    assert_eq!(finding.symptoms, ["even-voters", "member-unreachable"]);
}

fn node(index: usize) -> NodeObservation {
    NodeObservation {
        name: format!("n{index}"),
        addresses: vec![format!("10.0.0.{index}")],
        roles: vec!["controlplane".to_owned(), "etcd".to_owned()],
        ready: Some(true),
        ..NodeObservation::default()
    }
}

fn with_nodes(nodes: &[usize]) -> Observation {
    let mut observation = cluster(3);
    for index in 1..=3 {
        member_mut(&mut observation, index).node = nodes.contains(&index).then(|| node(index));
    }
    observation.kubernetes = Some(KubernetesObservation {
        server: "https://10.0.0.1:6443".to_owned(),
        reachable: Some(Ok(())),
        nodes: nodes.iter().map(|n| node(*n)).collect(),
        ..KubernetesObservation::default()
    });
    observation
}

#[test]
fn members_and_nodes_are_matched() {
    assert_eq!(findings(with_nodes(&[1, 2, 3])), []);
    assert_eq!(top_finding_id(with_nodes(&[1, 2])), "member-without-node");
    assert_eq!(
        top_finding_id(with_nodes(&[1, 2, 3, 4])),
        "node-without-member"
    );
    // If no member matches a node, etcd is external, which is not a fault.
    assert_eq!(findings(with_nodes(&[])), []);
}

#[test]
fn a_node_finding_is_merged_only_if_its_member_is_unhealthy() {
    let mut observation = with_nodes(&[1, 2, 3]);
    if let Some(kubernetes) = &mut observation.kubernetes {
        kubernetes.nodes[1].ready = None;
        kubernetes.nodes[2].pressures = vec![NodeCondition {
            kind: "DiskPressure".to_owned(),
            message: "kubelet has disk pressure".to_owned(),
            since: None,
        }];
    }
    let healthy = findings(observation.clone());
    assert_eq!(
        healthy.iter().map(|f| f.id.as_str()).collect::<Vec<_>>(),
        ["node-not-ready", "node-pressure"]
    );
    let member = member_mut(&mut observation, 2);
    lose_node(member);
    let broken = findings(observation);
    assert_eq!(broken[0].id, "member-unreachable");
    assert_eq!(broken[0].symptoms, ["node-not-ready"]);
    assert_eq!(
        broken[1].subject,
        Subject::Node {
            name: "n3".to_owned()
        }
    );
}

#[test]
fn an_api_server_outage_merges_into_the_lost_quorum() {
    let mut observation = with_nodes(&[1, 2, 3]);
    if let Some(kubernetes) = &mut observation.kubernetes {
        kubernetes.reachable = Some(Err("connection refused".to_owned()));
    }
    assert_eq!(top_finding_id(observation.clone()), "api-server-down");
    for index in 2..=3 {
        crash_loop(member_mut(&mut observation, index), &[]);
    }
    isolate(member_mut(&mut observation, 1));
    let finding = &findings(observation)[0];
    assert_eq!(finding.id, "quorum-lost");
    assert!(finding.symptoms.iter().any(|id| *id == "api-server-down"));
}

/// A cluster of `size` members, and something at the address of member 9 that it does not list.
fn with_unlisted(size: usize, change: impl Fn(&mut MemberObservation)) -> Observation {
    let mut observation = cluster(size);
    let mut unlisted = MemberObservation {
        listed: None,
        process: None,
        label: "10.0.0.9:2379".to_owned(),
        ..member(9, &[listed(1), listed(9)])
    };
    change(&mut unlisted);
    observation.members.push(unlisted);
    observation
}

#[test]
fn an_address_that_matches_no_member_is_never_healthy() {
    use ProbeErrorKind::{DialTimeout, Dns, HandshakeTimeout, NoAnswer, Refused, UnknownCa};
    let check = |size, change: &dyn Fn(&mut MemberObservation), verdict| {
        let report = assess(with_unlisted(size, change));
        assert_eq!(report.verdict, verdict, "{:#?}", report.findings);
        let top = &report.findings[0];
        assert_eq!(top.id, "address-not-listed");
        assert_eq!(top.subject.to_string(), "member 10.0.0.9:2379");
        let mut commands = report.findings.iter().flat_map(|f| f.remedy.all_commands());
        assert!(commands.all(|command| command.starts_with("kubectl etcd-health")));
    };
    for kind in [Refused, DialTimeout, Dns, UnknownCa] {
        check(1, &|m| fail_all_probes(m, kind), Verdict::Degraded);
        check(3, &|m| fail_all_probes(m, kind), Verdict::Warning);
    }
    for kind in [NoAnswer, HandshakeTimeout] {
        check(3, &|m| fail_all_probes(m, kind), Verdict::Degraded);
    }
    check(3, &isolate, Verdict::Warning);
    let unreachable_node = |node: &mut MemberObservation| {
        *node = MemberObservation {
            label: node.label.clone(),
            ..MemberObservation::default()
        };
    };
    check(1, &unreachable_node, Verdict::Degraded);
    let stopped = |node: &mut MemberObservation| {
        fail_all_probes(node, Refused);
        node.process = Some(ProcessObservation {
            state: ProcessState::Exited,
            config: Default::default(),
            ..process(9)
        });
    };
    check(3, &stopped, Verdict::Warning);
}

#[test]
fn a_silent_address_may_belong_to_a_member_that_is_down() {
    let mut observation = with_unlisted(3, |m| fail_all_probes(m, ProbeErrorKind::NoAnswer));
    fail_all_probes(member_mut(&mut observation, 2), ProbeErrorKind::NoAnswer);
    let report = assess(observation);
    assert_eq!(
        finding_ids(&report),
        ["member-no-answer", "address-not-listed"]
    );
    let finding = &report.findings[1];
    assert_eq!(finding.severity, Severity::Warning);
    assert!(finding.cause.ends_with("another address of etcd-n2"));
}

#[test]
fn a_stopped_container_beside_a_member_is_not_reported() {
    let observation = with_unlisted(3, |leftover| {
        *leftover = MemberObservation {
            process: Some(ProcessObservation {
                state: ProcessState::Exited,
                config: Default::default(),
                ..process(1)
            }),
            ..MemberObservation::default()
        };
    });
    assert_eq!(assess(observation).verdict, Verdict::Healthy);
}

#[test]
fn the_first_member_of_an_unfinished_recovery_is_not_a_healthy_cluster() {
    let run = "20261228T113844Z-recovery-12310";
    let mut observation = cluster(1);
    let process = nodes::process(&mut observation, 1);
    process.host.get_or_insert_default().recovery_run = Some(run.to_owned());
    let mut stopped = observation.clone();
    let member = member_mut(&mut stopped, 1);
    fail_all_probes(member, model::ProbeErrorKind::Refused);
    member.process.as_mut().unwrap().state = model::ProcessState::Exited;
    assert!(assess(stopped).findings[0].remedy.commands[0].contains(&format!("resume {run}")));

    let assessment = assess(observation);
    assert_eq!(assessment.verdict, Verdict::Warning);
    let mut commands = assessment
        .findings
        .iter()
        .flat_map(|it| &it.remedy.commands);
    assert!(commands.any(|it| it.contains(&format!("resume {run}"))));
}

fn with_only_a_kubeconfig(distribution: model::Distribution) -> model::Observation {
    let mut observation: model::Observation =
        serde_json::from_str(include_str!("kubeadm-not-ready.json")).unwrap();
    (observation.access.via, observation.access.distribution) =
        (model::Via::Api, Some(distribution));
    let kubernetes = observation.kubernetes.as_mut().unwrap();
    kubernetes.etcd.as_mut().unwrap().distribution = Some(distribution);
    for node in &mut kubernetes.nodes {
        (node.ready, node.etcd_condition) = (Some(true), Some("True: a voter".to_owned()));
    }
    for member in &mut observation.members {
        *member = model::MemberObservation {
            endpoint: member.endpoint.take(),
            status: model::Probe::failed(model::ProbeErrorKind::ClientCertificate, "rejected"),
            ..Default::default()
        };
    }
    observation
}

#[test]
fn a_kubeconfig_of_k3s_gives_no_finding_about_the_cluster() {
    let observation = with_only_a_kubeconfig(model::Distribution::K3s);
    let blockers = crate::view::ClusterView::new(&observation).defrag_blockers();
    assert_eq!(blockers[0].id, planner::RefusalId::NodeUnreachable);
    let report = crate::rules::assess(observation);
    let [finding] = &report.findings[..] else {
        panic!("{:#?}", report.findings)
    };
    assert_eq!(
        (finding.id.as_str(), finding.evidence[0].text.as_str()),
        ("access-needs-node", "EtcdIsVoter is True: a voter")
    );
    assert!(finding.remedy.commands[0].ends_with("--via api-helper"));
}
