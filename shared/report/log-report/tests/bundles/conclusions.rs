// SPDX-License-Identifier: Apache-2.0

//! Tests the cluster's verdict when the members' logs are incomplete or contradict each other.

use super::*;

/// A zap line with the time of the last line in the recording.
fn last_line(level: &str, message: &str) -> String {
    let last: serde_json::Value =
        serde_json::from_str(TWO_LOST.log(1).lines().last().unwrap()).unwrap();
    format!(
        "{}\n",
        serde_json::json!({"level": level, "ts": last["ts"], "msg": message})
    )
}

fn diagnose_with_appended_line(mut files: Files, members: &[usize], line: &str) -> Report {
    members
        .iter()
        .for_each(|member| files[member - 1].1.extend(line.bytes()));
    diagnose_files(&files).unwrap()
}

#[test]
fn a_member_that_is_cut_off_does_not_mean_a_lost_quorum() {
    let mut files = HEALTHY.logs("@.log");
    files[0].1 = TWO_LOST.log(1).into();
    let report =
        diagnose_with_appended_line(files, &[2, 3], &last_line("info", "compact tree index"));
    assert_eq!(
        outcome(&report),
        (Verdict::Degraded, vec![NoLeader, Working, Working])
    );
    assert!(!report.text().contains("recover") && !report.text().contains("has no leader"));
}

#[test]
fn recovery_is_advised_only_if_a_majority_has_crashed() {
    let crash = last_line("fatal", "walpb: crc mismatch");
    let one = diagnose_with_appended_line(ONE_LOST.logs("@.log"), &[3], &crash);
    assert_eq!(
        outcome(&one),
        (Verdict::Degraded, vec![Working, Working, Down])
    );
    assert!(
        !serde_json::to_string(&one)
            .unwrap()
            .contains("replace recover")
    );
    let two = diagnose_with_appended_line(HEALTHY.logs("@.log"), &[2, 3], &crash);
    assert_eq!(
        outcome(&two),
        (Verdict::QuorumLost, vec![Unknown, Down, Down])
    );
    assert!(one.text().contains("replace node ") && !two.text().contains("replace node "));
}

#[test]
fn a_leader_is_outdated_by_crashes_that_logged_no_member_id() {
    let shows_leader = |crashed: &[&str]| {
        let mut files = HEALTHY.logs("@.log")[..1].to_vec();
        let crash = last_line("fatal", "walpb: crc mismatch");
        for name in crashed {
            let start = last_line("info", "starting an etcd server");
            let start = start.replace('}', &format!(r#","name":"{name}"}}"#));
            files.push(file(&format!("{name}.log"), start + &crash));
        }
        diagnose_files(&files)
            .unwrap()
            .cluster
            .unwrap()
            .shows_leader
    };
    assert!(shows_leader(&["m2"]));
    assert!(!shows_leader(&["m2", "m3"]));
}

#[test]
fn the_log_of_a_killed_member_is_not_sound() {
    let report = diagnose_files(&ONE_LOST.logs("@.log")).unwrap();
    assert!(
        report.text().contains("m3.log): unknown"),
        "{}",
        report.text()
    );
}

#[test]
fn a_member_without_evidence_is_unknown() {
    let report = diagnose_files(&HEALTHY.logs("@.log")[..2].to_vec()).unwrap();
    assert_eq!(
        outcome(&report),
        (Verdict::Unknown, vec![Unknown, Working, Working])
    );
    assert_eq!(report.exit_code(), 0);
    let bundle = diagnose_directory(&HEALTHY.logs("@.log")[..2].to_vec()).unwrap();
    assert_unknown(&bundle, 1, "does not show the state");
}

#[test]
fn the_leader_of_another_cluster_does_not_count() {
    let mut files = TWO_LOST.logs("@.log");
    files.push(file("other.log", "2040-01-01 00:00:00.000000 I | etcdserver: starting member 5e1f in cluster 7a2c\n2040-01-01 00:00:01.000000 I | embed: ready to serve client requests\n"));
    assert_eq!(
        outcome(&diagnose_files(&files).unwrap()).0,
        Verdict::QuorumLost
    );
    files[..3].clone_from_slice(&HEALTHY.logs("@.log"));
    assert_unknown(&diagnose_directory(&files).unwrap(), 1, "another cluster");
}

#[test]
fn a_status_that_contradicts_the_log_is_neither_healthy_nor_a_lost_quorum() {
    let report =
        diagnose_file(TWO_LOST.log(1) + &HEALTHY.etcdctl_output("endpoint-status.table")).unwrap();
    assert_eq!(
        (outcome(&report).0, report.exit_code()),
        (Verdict::Unknown, 4)
    );
    assert!(!report.text().contains("recover"));
}

#[test]
fn etcdctl_on_an_isolated_node_does_not_mean_a_lost_quorum() {
    let mut files = HEALTHY.logs("@.log");
    files[0].1 = TWO_LOST.log(1).into();
    files.push(file(
        "status",
        TWO_LOST.etcdctl_output("endpoint-status.json"),
    ));
    let report =
        diagnose_with_appended_line(files, &[2, 3], &last_line("info", "compact tree index"));
    assert_unknown(&report, 4, "disagree about m2, m3");
}

#[test]
fn a_forced_member_beside_its_former_peers_is_not_healthy() {
    let forced = last_line(
        "info",
        "866b099dbb43bd6a switched to configuration voters=(9685845996646677866)",
    );
    let report = diagnose_with_appended_line(HEALTHY.logs("@.log"), &[1], &forced);
    assert_unknown(&report, 1, "the cluster has split");
}

#[test]
fn a_forced_member_that_its_peers_cannot_reach_is_a_split() {
    let log = |id: u8, voters: &str, second: u8| {
        [
            format!("etcdserver: restarting member {id} in cluster 7a2c"),
            format!("raft: {id} switched to configuration voters=({voters})"),
            format!("raft: {id} became leader at term 3"),
            "embed: ready to serve client requests".to_owned(),
        ]
        .map(|line| format!("2026-11-22 07:00:{second}.000000 I | {line}\n"))
        .concat()
    };
    let lost = "2026-11-22 07:00:40.000000 W | rafthttp: health check for peer 1 could not connect: dial tcp 10.0.0.1:2380: connect: connection refused\n";
    // The earlier log may be from before the other members joined.
    for (second, is_split) in [(30, true), (10, false)] {
        let files = vec![
            file("a.log", log(1, "1", second)),
            file("b.log", log(2, "1 2 3", 20) + &lost.repeat(3)),
        ];
        let cluster = diagnose_files(&files).unwrap().cluster.unwrap();
        assert_eq!(cluster.verdict, Verdict::Degraded);
        assert_eq!(cluster.summary.contains("split"), is_split);
    }
}

#[test]
fn an_unreachable_member_may_still_be_working() {
    let report = diagnose_files(&ONE_LOST.logs("@.log")).unwrap();
    let summary = report.cluster.unwrap().summary;
    assert!(summary.contains("is reachable; check m3"), "{summary}");
}
