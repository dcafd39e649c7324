// SPDX-License-Identifier: Apache-2.0

//! Tests the slowness rules on the observations that `tests/clusters/slow.rs` recorded from
//! real members. Causes that the lab cannot produce are edited into those recordings.

use model::{
    LinkResult, Measurement, Metrics, NodeLoad, Observation, PeerLink, Probe, ProbeErrorKind,
    ReadTimes, Via,
};

use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, measurement_triggers, recheck};
use crate::testing::*;

fn recorded(name: &str) -> Observation {
    let path = format!(
        "{}/../../../tests/fixtures/slow/{name}.json",
        env!("CARGO_MANIFEST_DIR")
    );
    serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

fn edited(name: &str, change: impl Fn(&mut Measurement)) -> Observation {
    let mut observation = recorded(name);
    observation
        .members
        .iter_mut()
        .flat_map(|it| &mut it.measurement)
        .for_each(change);
    observation
}

fn with_node(name: &str, change: fn(&mut NodeLoad)) -> Observation {
    edited(name, |it| change(it.node.as_mut().unwrap()))
}

fn warnings(observation: Observation) -> Vec<Finding> {
    findings(observation)
        .into_iter()
        .filter(|it| it.severity > Severity::Info)
        .collect()
}

fn metrics(observation: &mut Observation) -> &mut Metrics {
    match &mut member_mut(observation, 2).metrics {
        Probe::Answered { value, .. } => value,
        other => panic!("{other:?}"),
    }
}

fn needs_measurement(observation: &Observation) -> bool {
    measurement_triggers::needs_measurement(&ClusterView::new(observation))
}

fn needs_link_test(observation: &Observation) -> bool {
    measurement_triggers::needs_link_test(&ClusterView::new(observation), false)
}

#[test]
fn a_test_of_the_links_overrules_etcds_average_round_trip() {
    for is_tested in [true, false] {
        let mut observation = edited("busy", |it| it.seconds = 30.0);
        let ids = Vec::from_iter(observation.listed().map(|(entry, _)| entry.id));
        for (member, own_id) in observation.members.iter_mut().zip(&ids) {
            let peers = ids.iter().filter(|id| is_tested && *id != own_id);
            let links = peers.map(|&to| PeerLink {
                to,
                address: String::new(),
                result: LinkResult::Connected {
                    round_trip_microseconds: 100,
                    mtu_bytes: 1500,
                    sent_packets: Some(150),
                    lost_packets: Some(0),
                    carries_large_packets: Some(true),
                },
            });
            member.measurement.as_mut().unwrap().links = links.collect();
        }
        for (le, count) in [("0.1024", 0.0), ("0.2048", 2.0), ("+Inf", 2.0)] {
            let name =
                format!(r#"etcd_network_peer_round_trip_time_seconds_bucket{{To="a1",le="{le}"}}"#);
            if let Probe::Answered { value, .. } = &mut observation.members[0].metrics {
                value.now.values.insert(name, count);
            }
        }
        let is_warned = warnings(observation).iter().any(|it| it.id == "peer-slow");
        assert_eq!(is_warned, !is_tested);
    }
}

#[test]
fn each_fault_is_one_finding_about_its_member() {
    for (name, id, cause) in [
        ("slow-leader", "disk-slow", "ruled out: a CPU limit"),
        ("slow-sync", "disk-slow", "another writer"),
        ("writer", "disk-contended", "fio (process"),
        ("cpu-limit", "cpu-limit", "cpu.cfs_quota_us"),
        ("refuse", "peer-refused", "n1 to n3"),
        ("block", "peer-blocked", "n1 to n3"),
        ("mtu", "peer-mtu", "n1 to n3"),
        ("loss", "peer-packet-loss", "n1 to n3"),
        ("lists", "expensive-requests", "to clients"),
    ] {
        let found = warnings(recorded(name));
        let [only] = &found[..] else {
            panic!("{name}: {found:#?}")
        };
        assert_eq!(
            format!("{} {}", only.id, only.subject),
            format!("{id} member n3")
        );
        assert!(
            only.cause.contains(cause) && only.evidence.len() >= 3,
            "{only:#?}"
        );
        let moves = only
            .remedy
            .commands
            .iter()
            .any(|it| it.contains("move-leader") && it.contains("--ssh"));
        assert_eq!(moves, name == "slow-leader", "{name}");
    }
}

#[test]
fn a_leader_that_is_too_slow_to_report_its_status_is_named_but_not_moved() {
    let mut observation = recorded("slow-leader");
    let leader = observation.members.iter_mut().find(|it| it.label == "n3");
    leader.unwrap().status = Probe::failed(ProbeErrorKind::NoAnswer, "timed out");
    let finding = findings(observation).remove(0);
    assert_eq!(finding.evidence[0].source, "n3 (leader)");
    assert!(finding.cause.contains("unlikely to succeed"));
    assert!(!finding.remedy.commands.concat().contains("move-leader"));
}

#[test]
fn the_leader_stays_if_every_disk_is_slow() {
    let mut observation = recorded("slow-leader");
    let slow = observation
        .members
        .iter()
        .find(|it| it.label == "n3")
        .unwrap()
        .metrics
        .clone();
    observation
        .members
        .iter_mut()
        .for_each(|it| it.metrics = slow.clone());
    assert!(
        warnings(observation)
            .iter()
            .all(|it| it.remedy.commands.is_empty())
    );
}

#[test]
fn node_load_is_reported_only_if_etcd_is_slow() {
    let check = |id: &str, change: fn(&mut NodeLoad)| {
        assert_eq!(top_finding_id(with_node("slow-sync", change)), id);
        assert_eq!(warnings(with_node("busy", change)), []);
    };
    check("disk-slow", |it| it.cpu_wait_share = Some(4.0));
    check("cpu-starved", |it| it.steal_share = Some(0.7));
    check("memory-paging", |it| {
        (it.major_faults_per_second, it.memory_pressure_share) = (Some(300.0), Some(0.4))
    });
    check("disk-slow", |it| it.io_pressure_share = Some(1.0));
}

#[test]
fn the_cpu_is_blamed_for_slow_syncs_only_if_the_fast_members_wait_less() {
    for (peer_wait, id, cause) in [
        (0.3, "cpu-starved", "a slow disk is not ruled out"),
        (4.0, "disk-slow", "whose syncs are fast"),
    ] {
        let mut observation = recorded("slow-sync");
        for member in &mut observation.members {
            let node = member.measurement.as_mut().unwrap().node.as_mut().unwrap();
            node.cpu_wait_share = Some(if member.label == "n3" { 4.0 } else { peer_wait });
        }
        let found = &warnings(observation)[0];
        assert!(found.id == id && found.cause.contains(cause), "{found:#?}");
        assert!(!found.cause.contains("a lack of CPU"), "{found:#?}");
    }
}

#[test]
fn a_stall_of_both_kinds_of_read_is_shown_as_a_slow_read() {
    let stall = ReadTimes {
        linearizable_seconds: 4.0,
        serializable_seconds: 4.0,
    };
    let found = warnings(edited("slow-leader", |it| it.reads = vec![stall]));
    assert!(found[0].evidence[0].text.contains("slowest read 4.0 s"));
}

#[test]
fn a_writer_is_not_blamed_for_a_disk_that_it_may_not_use() {
    let elsewhere = with_node("writer", |it| {
        it.device.as_mut().unwrap().written_bytes_per_second = 50e3
    });
    assert_eq!(top_finding_id(elsewhere), "disk-slow");
    let unknown = &warnings(with_node("writer", |it| it.device = None))[0];
    assert!(
        unknown.id == "disk-slow" && unknown.cause.contains("possibly"),
        "{unknown:#?}"
    );
}

#[test]
fn unmeasured_causes_are_listed_as_not_checked() {
    for (name, id, unread) in [
        ("slow-sync", "disk-slow", "a CPU limit"),
        ("loss", "member-slow", "the network"),
    ] {
        let found = warnings(edited(name, |it| (it.node, it.links) = (None, Vec::new())));
        assert_eq!(found[0].id, id);
        assert!(
            found[0]
                .cause
                .split_once("not checked")
                .unwrap()
                .1
                .contains(unread)
        );
        assert!(found[0].remedy.text.contains("--ssh"));
    }
}

#[test]
fn a_link_is_judged_by_its_round_trip_and_loss() {
    for (milliseconds, lost, expected) in [
        (1, 3, None),
        (40, 0, None),
        (200, 0, Some("peer-slow")),
        (1, 9, Some("peer-packet-loss")),
    ] {
        let result = LinkResult::Connected {
            round_trip_microseconds: milliseconds * 1000,
            mtu_bytes: 1500,
            sent_packets: Some(150),
            lost_packets: Some(lost),
            carries_large_packets: Some(true),
        };
        let found = warnings(edited("loss", |it| {
            it.links.iter_mut().for_each(|link| link.result = result)
        }));
        assert_eq!(
            found
                .iter()
                .map(|it| it.id.as_str())
                .find(|id| id.starts_with("peer-")),
            expected
        );
    }
}

#[test]
fn only_unexplained_trouble_is_measured() {
    let mut observation = cluster(3);
    assert!(!needs_measurement(&observation));
    metrics(&mut observation)
        .now
        .values
        .insert("etcd_server_proposals_pending".to_owned(), 4.0);
    assert!(needs_measurement(&observation));
    assert!(!needs_link_test(&observation));
    isolate(member_mut(&mut observation, 3));
    assert!(
        !needs_measurement(&observation),
        "only the nodes can show why"
    );
    observation.access.via = Via::Ssh;
    assert!(needs_link_test(&observation));
    for kind in [ProbeErrorKind::Refused, ProbeErrorKind::DialTimeout] {
        fail_all_probes(member_mut(&mut observation, 2), kind);
        assert!(!needs_measurement(&observation));
    }
}

#[test]
fn slowness_in_the_log_a_minute_ago_is_in_the_past() {
    let late = "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk";
    for message in ["slow fdatasync", late] {
        let line = format!(
            r#"{{"level":"warn","ts":"2026-11-22T07:59:00.000Z","caller":"a/b.go:1","msg":"{message}","took":"2s"}}"#
        );
        let mut observation = cluster(3);
        set_log(member_mut(&mut observation, 2), &[line.as_str(); 5]);
        assert!(!needs_measurement(&observation));
        let found = &findings(observation)[0];
        assert_eq!(
            (found.id.as_str(), found.severity),
            ("slow-earlier", Severity::Info)
        );
        assert!(found.cause.ends_with("at 2026-11-22T07:59:00Z"));
    }
}

#[test]
fn slowness_since_the_cached_sample_is_in_the_past_if_the_measurement_has_none() {
    let mut observation = cluster(3);
    metrics(&mut observation)
        .now
        .values
        .insert("etcd_server_heartbeat_send_failures_total".to_owned(), 90.0);
    assert!(needs_measurement(&observation));
    let metrics = metrics(&mut observation);
    metrics.earlier = metrics.before.replace(metrics.now.clone());
    metrics.now.taken_at = sample(63).taken_at;
    member_mut(&mut observation, 2).measurement = Some(Measurement {
        seconds: 3.0,
        has_metrics: true,
        ..Measurement::default()
    });
    let found = &findings(observation)[0];
    assert_eq!(found.severity, Severity::Info);
    assert_eq!(
        found.cause,
        "it sent heartbeats late as the leader between 2026-11-22T07:59:00Z and 2026-11-22T08:00:00Z"
    );
}

#[test]
fn two_causes_on_one_member_are_both_reported() {
    let mut observation = recorded("slow-sync");
    let n3 = observation
        .listed()
        .find(|(it, _)| it.name == "n3")
        .unwrap()
        .0
        .id;
    let measurements = observation
        .members
        .iter_mut()
        .flat_map(|it| &mut it.measurement);
    measurements
        .flat_map(|it| &mut it.links)
        .find(|it| it.to == n3)
        .unwrap()
        .result = LinkResult::Silent;
    assert_eq!(
        Vec::from_iter(warnings(observation).into_iter().map(|it| it.id)),
        ["peer-blocked", "disk-slow"]
    );
}

#[test]
fn a_change_during_the_measurement_causes_a_recheck() {
    assert!(!recheck::is_needed(&cluster(3)));
    let measured = recorded("slow-sync");
    assert!(!recheck::is_needed(&measured));
    assert!(recheck::is_needed(&edited("slow-sync", |it| it
        .has_metrics =
        false)));

    let mut later = measured.clone();
    for member in &mut later.members {
        member.measurement = None;
        if let Probe::Answered { value, .. } = &mut member.metrics {
            value.before = None;
        }
    }
    assert_eq!(recheck::combine(&measured, later.clone()), measured);
    let mut restarted = later.clone();
    if let Probe::Answered { value, .. } = &mut restarted.members[0].metrics {
        value.now.process_start_seconds += 60.0;
    }
    fail_all_probes(&mut later.members[0], ProbeErrorKind::Refused);
    for later in [restarted, later] {
        assert_eq!(
            recheck::combine(&measured, later.clone()).members,
            later.members
        );
    }
}
