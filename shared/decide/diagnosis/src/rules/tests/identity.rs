// SPDX-License-Identifier: Apache-2.0

//! Tests the rules for unexpected ids, split clusters and leftover flags.

use model::{AccessReport, ClusterId, EtcdConfig, MemberId, MemberObservation, Probe};

use crate::report::{Severity, Verdict};
use crate::rules::{assess, bootstrap_ids, parse_initial_cluster};
use crate::testing::*;

fn config(flags: &[(&str, &str)]) -> EtcdConfig {
    EtcdConfig {
        flags: flags
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
            .collect(),
        ..EtcdConfig::default()
    }
}

/// Ids that etcd 3.4.23 itself printed for these flags ("starting member … in cluster …").
#[test]
fn bootstrap_ids_match_those_of_real_etcd() {
    let alone = config(&[
        ("name", "m1"),
        ("initial-cluster", "m1=http://127.0.0.1:12380"),
        ("initial-cluster-token", "etcd-cluster-1"),
    ]);
    let ids = bootstrap_ids(&alone).unwrap();
    assert_eq!(ids.member, Some(MemberId(0x8211_f1d0_f64f_3269)));
    assert_eq!(ids.cluster, ClusterId(0x7230_e351_3973_170f));

    let three = config(&[
        ("name", "m2"),
        (
            "initial-cluster",
            "m1=http://127.0.0.1:12380,m2=http://127.0.0.1:22380,m3=http://127.0.0.1:32380",
        ),
    ]);
    let ids = bootstrap_ids(&three).unwrap();
    assert_eq!(ids.member, Some(MemberId(0x9e73_7feb_b6b9_9eee)));
    assert_eq!(ids.cluster, ClusterId(0x7384_1b4a_9097_c907));
}

#[test]
fn names_and_order_are_no_part_of_the_ids() {
    let one = config(&[("initial-cluster", "a=http://x:1,b=http://y:1")]);
    let other = config(&[("initial-cluster", "c=http://y:1,d=http://x:1")]);
    assert_eq!(
        bootstrap_ids(&one).unwrap().cluster,
        bootstrap_ids(&other).unwrap().cluster
    );
    assert_eq!(bootstrap_ids(&config(&[])), None);
    assert_eq!(
        bootstrap_ids(&config(&[("initial-cluster", "nonsense")])),
        None
    );
    let two_urls = parse_initial_cluster("a=http://x:1,a=http://x:2");
    assert_eq!(two_urls["a"], ["http://x:1", "http://x:2"]);
}

/// Makes the member's status and reads report these ids.
fn set_response_ids(member: &mut MemberObservation, cluster: ClusterId, own: MemberId) {
    if let Probe::Answered { value, .. } = &mut member.status {
        value.header.cluster_id = cluster;
        value.header.member_id = own;
        value.leader = own;
    }
    for read in [&mut member.linearizable_read, &mut member.serializable_read] {
        if let Probe::Answered { value, .. } = read {
            value.header.cluster_id = cluster;
            value.header.member_id = own;
        }
    }
}

#[test]
fn a_cluster_of_one_at_the_members_address_is_not_healthy() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    set_response_ids(member, ClusterId(0xbad), MemberId(0xbad2));
    member.member_list = answered(vec![listed(2)]);
    let assessment = assess(observation);
    assert_eq!(finding_ids(&assessment), ["foreign-cluster"]);
    let finding = &assessment.findings[0];
    assert!(finding.cause.contains("a cluster of one member"));
    assert_eq!(
        finding.evidence[0].text,
        "cluster id bad, but the member list has 7b11b47dcc5210c4"
    );
    assert_eq!(
        finding.remedy.commands,
        ["kubectl etcd-replace node etcd-n2 --docker-host 'ssh://root@{address}'"]
    );
    assert_eq!(assessment.quorum.healthy_voters, 2);
}

#[test]
fn a_member_with_more_data_needs_a_choice_and_a_namesake_is_not_replaced() {
    let mut foreign = cluster(3);
    let member = member_mut(&mut foreign, 2);
    set_response_ids(member, ClusterId(0xbad), MemberId(0xbad2));
    let mut namesakes = foreign.clone();
    listed_mut(&mut namesakes, 3).name = "etcd-n2".to_owned();
    if let Probe::Answered { value, .. } = &mut member_mut(&mut foreign, 2).linearizable_read {
        value.header.revision = 5000;
    }
    let choices = findings(foreign).remove(0).remedy.choices;
    assert!(
        choices[0]
            .text()
            .ends_with("only on etcd-n2 (revision 5000).")
    );
    assert!(!choices[0].commands[0].contains("--even-if"));
    let remedy = findings(namesakes).remove(0).remedy;
    assert_contains(&remedy.text, "are both named \"etcd-n2\"");
    assert!(remedy.commands.is_empty(), "{remedy:?}");
}

#[test]
fn a_mismatch_is_explained_by_the_processs_own_flags() {
    let mut observation = cluster(3);
    let flags = [
        ("name", "etcd-n2"),
        ("initial-cluster-state", "new"),
        ("initial-cluster-token", "etcd-cluster-1"),
        (
            "initial-cluster",
            "etcd-n1=https://10.0.0.1:2380,etcd-n2=https://10.0.0.2:2380",
        ),
    ];
    let derived = bootstrap_ids(&config(&flags)).unwrap();
    let member = member_mut(&mut observation, 2);
    set_response_ids(member, derived.cluster, derived.member.unwrap());
    isolate(member);
    member.process.as_mut().unwrap().config = config(&flags);
    let assessment = assess(observation);
    let finding = &assessment.findings[0];
    assert_eq!(finding.id, "cluster-id-mismatch");
    assert_contains(
        &finding.cause,
        &format!("{} is the id that its flags produce", derived.cluster),
    );
    assert!(finding.evidence.iter().any(|e| {
        e.text
            .starts_with("--initial-cluster-state=new --initial-cluster-token=")
    }));
}

#[test]
fn another_member_at_the_address_is_reported() {
    let mut observation = cluster(3);
    set_response_ids(member_mut(&mut observation, 3), CLUSTER, id(2));
    if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 3).status {
        value.leader = LEADER;
    }
    assert_eq!(top_finding_id(observation), "wrong-member");
}

fn with_flag(index: usize, flag: &str, value: &str) -> model::Observation {
    let mut observation = cluster(3);
    let process = nodes::process(&mut observation, index);
    insert_flag(process, flag, value);
    observation
}

#[test]
fn a_left_over_force_new_cluster_is_critical_on_a_survivor() {
    let finding = &findings(with_flag(1, "force-new-cluster", "true"))[0];
    assert_eq!(finding.id, "force-new-cluster-left");
    assert_eq!(finding.severity, Severity::Critical);
    assert!(finding.remedy.commands.is_empty());
    assert!(findings(with_flag(1, "force-new-cluster", "false")).is_empty());
}

#[test]
fn force_new_cluster_on_a_broken_member_is_degraded() {
    let mut observation = with_flag(2, "force-new-cluster", "true");
    crash_loop(member_mut(&mut observation, 2), &[]);
    let findings = findings(observation);
    let left = findings
        .iter()
        .find(|f| f.id == "force-new-cluster-left")
        .unwrap();
    assert_eq!(left.severity, Severity::Degraded);
}

#[test]
fn force_new_cluster_that_removed_the_others_is_reported() {
    let mut observation = with_flag(1, "force-new-cluster", "true");
    for index in [2, 3] {
        let member = member_mut(&mut observation, index);
        member.listed = None;
        fail_all_probes(member, model::ProbeErrorKind::Refused);
        member.process.as_mut().unwrap().state = model::ProcessState::Exited;
    }
    member_mut(&mut observation, 1).member_list = answered(vec![listed(1)]);
    let finding = &findings(observation)[0];
    assert_eq!(finding.id, "force-new-cluster-left");
    assert_eq!(finding.severity, Severity::Critical);
    assert_eq!(
        finding.title,
        "force-new-cluster reduced the cluster to one member"
    );
}

#[test]
fn a_discovery_flag_is_reported_without_its_token() {
    let finding = &findings(with_flag(
        1,
        "discovery",
        "https://discovery.etcd.io/s3cr3t",
    ))[0];
    assert_eq!(finding.id, "discovery-left");
    assert!(!format!("{finding:?}").contains("s3cr3t"));
}

#[test]
fn an_endpoint_of_another_cluster_is_reported() {
    let mut observation = cluster(3);
    let mut foreign = member(4, &[listed(4), listed(5), listed(6)]);
    foreign.listed = None;
    foreign.process = None;
    set_response_ids(&mut foreign, ClusterId(0xbad), MemberId(0xbad4));
    observation.members.push(foreign);
    let assessment = assess(observation);
    assert_eq!(finding_ids(&assessment), ["several-clusters"]);
    assert!(
        assessment.findings[0].evidence[0]
            .text
            .ends_with("3 members in its member list")
    );
}

#[test]
fn a_cluster_that_was_split_is_not_healthy() {
    // Both survivors were started with force-new-cluster: each has the old cluster id and lists itself.
    let mut observation = cluster(1);
    let mut other = member(2, &[listed(2)]);
    other.listed = None;
    other.process = None;
    observation.members.push(other);
    let assessment = assess(observation);
    assert_eq!(finding_ids(&assessment)[0], "several-clusters");
    assert!(assessment.findings[0].cause.contains("was split"));
    assert_eq!(assessment.verdict, Verdict::Degraded);
}

#[test]
fn a_smaller_cluster_in_the_place_of_a_larger_one_is_not_healthy() {
    let mut observation = cluster(1);
    let note = format!("{}, of 3 members", AccessReport::REPLACED_CLUSTER_PREFIX);
    observation.access.notes.push(note);
    observation.access.replaced_cluster = Some(model::ReplacedCluster {
        members: 3,
        cache_files: vec!["/home/user/.cache/kubectl-etcd/topology/1.json".to_owned()],
    });
    let assessment = assess(observation);
    assert_eq!(finding_ids(&assessment)[0], "cluster-started-anew");
    assert_eq!(assessment.verdict, Verdict::Degraded);
}

#[test]
fn a_lone_first_member_beside_a_silent_former_member_may_have_started_over() {
    let mut observation = cluster(2);
    let founded = crate::view::cluster_id([id(1)]);
    observation.cluster_id = Some(founded);
    set_response_ids(member_mut(&mut observation, 1), founded, id(1));
    member_mut(&mut observation, 2).listed = None;
    fail_all_probes(
        member_mut(&mut observation, 2),
        model::ProbeErrorKind::NoAnswer,
    );
    let assessment = assess(observation);
    assert_eq!(finding_ids(&assessment)[0], "split-cluster");
    assert!(assessment.summary.ends_with("the data is on etcd-n2"));
}

#[test]
fn a_member_that_the_majority_may_have_left_behind_is_neither_started_nor_replaced() {
    let mut never_joined = cluster(3);
    let member = member_mut(&mut never_joined, 3);
    member.listed.as_mut().unwrap().client_urls.clear();
    fail_all_probes(member, model::ProbeErrorKind::Refused);
    member.process.as_mut().unwrap().state = model::ProcessState::Exited;

    let mut ahead = cluster(3);
    let member = member_mut(&mut ahead, 3);
    let mut far = status(3);
    far.header.revision += 5000;
    member.linearizable_read = answered(model::ReadProbe { header: far.header });
    member.status = answered(far);

    for (observation, expected) in [
        (never_joined, &["recover --dry-run"][..]),
        (
            ahead,
            &["recover --source etcd-n1", "recover --source etcd-n3"],
        ),
    ] {
        let found = findings(observation);
        assert_eq!(found[0].id, "majority-started-over");
        let commands: Vec<_> = found.iter().flat_map(|f| f.remedy.all_commands()).collect();
        assert!(
            commands.len() == expected.len()
                && commands
                    .iter()
                    .zip(expected)
                    .all(|(line, part)| line.contains(part)),
            "{commands:?}"
        );
    }
}

#[test]
fn a_wiped_first_member_that_follows_its_old_leader_has_split_off() {
    let mut observation = cluster(3);
    let first = member_mut(&mut observation, 1);
    first.member_list = member(1, &[listed(1)]).member_list;
    first.linearizable_read = model::Probe::failed(model::ProbeErrorKind::NoAnswer, "timed out");
    for member in &mut observation.members {
        if let model::Probe::Answered { value, .. } = &mut member.status {
            value.leader = id(2);
        }
    }
    assert_eq!(finding_ids(&assess(observation))[0], "split-cluster");
}
