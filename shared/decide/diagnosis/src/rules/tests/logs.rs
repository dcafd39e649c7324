// SPDX-License-Identifier: Apache-2.0

//! Tests that a cause in a member's log outranks the external symptoms. The log lines come from
//! real runs.

use model::{Observation, Probe, ProbeErrorKind, ProcessState};

use crate::report::{Finding, Severity};
use crate::rules::assess;
use crate::testing::*;

/// etcd 3.4.23 on a database with a page referenced twice.
const MULTIREF: &[&str] = &[
    "2026-11-22 07:41:43.251403 I | etcdmain: etcd Version: 3.4.23",
    "2026-11-22 07:41:43.251478 I | embed: name = etcd-n2",
    "2026-11-22 07:41:43.251487 I | embed: data dir = /var/lib/rancher/etcd/",
    "panic: freepages: failed to get all reachable pages (page 7779: multiple references)",
    "",
    "goroutine 101 [running]:",
    "go.etcd.io/bbolt.(*DB).freepages.func2(0xc0000a2480)",
    "\t/go/pkg/mod/go.etcd.io/bbolt@v1.3.6/db.go:1056 +0xe5",
];

/// The lines that a healthy member logs while etcd-n2 is down.
const SURVIVOR: &[&str] = &[
    "2026-11-22 07:41:44.012345 W | rafthttp: health check for peer a100000000000002 could not connect: dial tcp 10.0.0.2:2380: connect: connection refused",
    "2026-11-22 07:41:45.012345 W | rafthttp: health check for peer a100000000000002 could not connect: dial tcp 10.0.0.2:2380: connect: connection refused",
    "2026-11-22 07:41:46.012345 W | rafthttp: health check for peer a100000000000002 could not connect: dial tcp 10.0.0.2:2380: connect: connection refused",
];

fn with_corrupt_member() -> Observation {
    let mut observation = cluster(3);
    crash_loop(member_mut(&mut observation, 2), MULTIREF);
    for index in [1, 3] {
        let member = member_mut(&mut observation, index);
        set_log(member, SURVIVOR);
        if let Probe::Answered { value, .. } = &mut member.status {
            value.version = "3.4.23".to_owned();
        }
    }
    observation
}

#[test]
fn a_corrupt_database_is_one_finding_with_all_its_evidence() {
    let assessment = assess(with_corrupt_member());
    assert_eq!(
        finding_ids(&assessment),
        ["db-multiref", "version-end-of-life"]
    );
    let finding = &assessment.findings[0];
    assert_eq!(finding.severity, Severity::Degraded);
    assert_eq!(
        finding.evidence[0].text,
        "panic: freepages: failed to get all reachable pages (page 7779: multiple references)"
    );
    assert_eq!(
        finding.evidence[0].source,
        "docker logs etcd on ssh://root@10.0.0.2"
    );
    for echo in ["member-refused", "process-restarting", "peer-unhealthy"] {
        assert!(
            finding.symptoms.iter().any(|id| *id == echo),
            "{echo}: {:?}",
            finding.symptoms
        );
    }
    let shows = |text: &str| finding.evidence.iter().any(|e| e.text.contains(text));
    assert!(shows(
        "Restarting (2) 9 seconds ago, last exit code 2, 17 restarts"
    ));
    assert!(shows("health check for peer a100000000000002"));
    assert_eq!(
        finding.remedy.commands,
        ["kubectl etcd-replace node etcd-n2 --docker-host 'ssh://root@{address}'"]
    );
    assert_eq!(
        assessment.members[1].top_finding.as_deref(),
        Some("db-multiref")
    );
}

#[test]
fn a_second_broken_member_forbids_the_replacement() {
    let mut observation = with_corrupt_member();
    isolate(member_mut(&mut observation, 1));
    let member = member_mut(&mut observation, 3);
    fail_all_probes(member, ProbeErrorKind::Refused);
    member.process.as_mut().unwrap().state = ProcessState::Exited;
    let found = findings(observation);
    assert_eq!(found[0].id, "quorum-lost");
    // The advice names the stopped member, because the damaged one cannot start.
    assert_contains(&found[0].remedy.text, "Check the files of etcd-n3 before");
    assert!(found[0].remedy.commands[0].contains("recover --dry-run"));
    let damaged = found.iter().find(|f| f.id == "db-multiref").unwrap();
    assert!(damaged.remedy.commands.is_empty());
    assert!(
        damaged
            .remedy
            .text
            .starts_with("Do not replace it yet: the cluster has no quorum.")
    );
}

fn crash_loop_findings(log: &[&str]) -> Vec<Finding> {
    let mut observation = cluster(3);
    crash_loop(member_mut(&mut observation, 2), log);
    findings(observation)
}

#[test]
fn the_log_names_the_cause_in_either_format() {
    for (line, expected) in [
        (
            "panic: freepages: failed to get all reachable pages (page 7779: out of bounds: 87)",
            "db-oob",
        ),
        (
            r#"{"level":"fatal","ts":"2026-11-22T07:55:01.500Z","caller":"etcdmain/etcd.go:204","msg":"discovery failed","error":"member a100000000000002 has already been bootstrapped"}"#,
            "already-bootstrapped",
        ),
        (
            r#"{"level":"fatal","ts":"2026-11-22T07:55:01.500Z","caller":"etcdmain/etcd.go:204","msg":"discovery failed","error":"listen tcp 10.0.0.2:2380: bind: address already in use"}"#,
            "bind",
        ),
        (
            "2026-11-22 07:41:43.251403 C | etcdmain: couldn't find local name \"etcd-n9\" in the initial cluster configuration",
            "name-not-in-list",
        ),
        (
            "2026-11-22 07:41:43.251403 C | etcdmain: cannot access data directory: open /var/lib/rancher/etcd/.touch: permission denied",
            "perm",
        ),
    ] {
        assert_eq!(crash_loop_findings(&[line])[0].id, expected, "{line}");
    }
}

#[test]
fn an_unknown_fatal_message_is_quoted() {
    let line = "2026-11-22 07:41:43.251403 C | etcdmain: the frobnicator is out of tune";
    let finding = &crash_loop_findings(&[line])[0];
    assert_eq!(finding.id, "unlisted-fatal");
    assert_eq!(finding.evidence[0].text, "the frobnicator is out of tune");
    assert!(finding.remedy.commands.is_empty());
}

#[test]
fn an_old_panic_is_ignored_once_the_member_responds() {
    let mut observation = cluster(3);
    set_log(member_mut(&mut observation, 2), MULTIREF);
    assert_eq!(findings(observation), []);
}

/// etcd 3.6 and later never log the end of a mismatch.
#[test]
fn an_old_hash_mismatch_in_the_log_yields_to_live_answers() {
    let mut observation = cluster(3);
    let line = r#"{"level":"warn","ts":"2026-11-22T07:59:01.500Z","caller":"etcdserver/corrupt.go:1","msg":"found different hash values from remote peer"}"#;
    set_log(member_mut(&mut observation, 2), &[line]);
    assert_eq!(findings(observation.clone()), []);
    let member = member_mut(&mut observation, 2);
    (member.alarms, member.hash_kv) = (Probe::NotTried, Probe::NotTried);
    assert_eq!(top_finding_id(observation), "hash-mismatch");
}

#[test]
fn logged_errors_about_a_healthy_peer_are_ignored() {
    let mut observation = cluster(3);
    set_log(member_mut(&mut observation, 1), SURVIVOR);
    assert_eq!(findings(observation), []);
}

#[test]
fn a_rejected_address_is_a_cause_only_if_it_keeps_connecting() {
    let line = r#"2026-11-22 07:59:54.012345 I | embed: rejected connection from "10.0.0.9:4120" (error "tls: \"10.0.0.9\" does not match any of DNSNames [\"n2\"]", ServerName "")"#;
    for (lines, is_cause) in [(2, false), (40, true)] {
        let mut observation = cluster(3);
        let member = member_mut(&mut observation, 2);
        fail_all_probes(member, ProbeErrorKind::NoAnswer);
        set_log(member, &vec![line; lines]);
        assert_eq!(findings(observation)[0].id == "tls-bad-cert", is_cause);
    }
}

#[test]
fn a_silent_member_is_not_blamed_for_its_complaints() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::DialTimeout);
    set_log(
        member,
        &[
            "2026-11-22 07:41:44.012345 W | rafthttp: health check for peer a100000000000001 could not connect: dial tcp 10.0.0.1:2380: i/o timeout",
        ],
    );
    let found = findings(observation);
    assert_eq!(found[0].id, "member-unreachable");
    assert!(found[0].symptoms.iter().any(|id| *id == "peer-unhealthy"));
}

#[test]
fn a_peer_error_is_attached_only_to_the_member_that_it_names() {
    let mut observation = cluster(5);
    crash_loop(member_mut(&mut observation, 2), MULTIREF);
    let other = member_mut(&mut observation, 3);
    fail_all_probes(other, ProbeErrorKind::DialTimeout);
    other.process = None;
    set_log(member_mut(&mut observation, 1), SURVIVOR);
    let found = findings(observation);
    let lines = |id: &str| {
        let finding = found.iter().find(|f| f.id == id).unwrap();
        finding
            .evidence
            .iter()
            .filter(|e| e.source == "log of etcd-n1")
            .count()
    };
    assert_eq!(lines("db-multiref"), 1);
    assert_eq!(lines("member-unreachable"), 0);
}

#[test]
fn a_certificate_complaint_is_the_members_own_only_if_its_certificate_is_bad() {
    let line = "2026-11-22 07:41:44.012345 I | embed: rejected connection from \"10.0.0.2:41234\" (error \"tls: failed to verify client's certificate: x509: certificate has expired or is not yet valid\", ServerName \"\")";
    let mut sound = cluster(3);
    let member = member_mut(&mut sound, 3);
    member.linearizable_read = Probe::failed(ProbeErrorKind::NoAnswer, "no answer within 5 s");
    set_log(member, &[line; 5]);
    let found = findings(sound);
    assert!(!found.iter().any(|f| f.id == "cert-expired"), "{found:?}");
}

#[test]
fn slow_fsyncs_in_the_log_of_a_healthy_member_are_a_warning() {
    let mut observation = cluster(3);
    set_log(
        member_mut(&mut observation, 2),
        &[r#"{"level":"warn","ts":"2026-11-22T07:59:41.500Z","caller":"wal/wal.go:805","msg":"slow fdatasync","took":"2.1s","expected-duration":"1s"}"#;
            3],
    );
    let found = findings(observation);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(
        (found[0].id.as_str(), found[0].severity),
        ("disk-slow", Severity::Warning)
    );
}

#[test]
fn a_mismatch_in_the_log_is_explained_by_the_flags() {
    let mut observation = cluster(3);
    let derived_id = {
        let process = nodes::process(&mut observation, 2);
        crate::rules::bootstrap_ids(&process.config)
            .unwrap()
            .cluster
    };
    let line = format!(
        "2026-11-22 07:41:44.012345 E | rafthttp: request cluster ID mismatch (got {CLUSTER} want {derived_id})"
    );
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::NoAnswer);
    set_log(member, &[&line, &line, &line]);
    let found = findings(observation);
    assert_eq!(found[0].id, "cluster-id-mismatch");
    assert_contains(
        &found[0].cause,
        &format!("{derived_id} is the id that its flags produce"),
    );
}

/// etcd 3.4.23 started on the data of a removed member.
const REMOVED: &[&str] = &[
    "2026-11-22 07:50:01.251403 I | etcdmain: etcd Version: 3.4.23",
    "2026-11-22 07:50:02.103217 E | rafthttp: failed to dial a100000000000001 on stream Message (the member has been permanently removed from the cluster)",
    "2026-11-22 07:50:02.103290 I | etcdserver: the member has been permanently removed from the cluster",
    "2026-11-22 07:50:02.103301 I | etcdserver: the data-dir used by this member must be removed.",
];

/// etcd-n3 was removed; its container crash-loops on.
fn removed() -> Observation {
    let mut observation = cluster(3);
    let list = vec![listed(1), listed(2)];
    for index in [1, 2] {
        member_mut(&mut observation, index).member_list = answered(list.clone());
    }
    let member = member_mut(&mut observation, 3);
    crash_loop(member, REMOVED);
    member.listed = None;
    observation
}

#[test]
fn a_removed_member_that_still_starts_is_on_top() {
    let assessment = assess(removed());
    assert_eq!(finding_ids(&assessment), ["member-removed"]);
    assert_eq!(assessment.findings[0].symptoms, ["even-voters"]);
    assert_eq!(
        Vec::from_iter(
            assessment.findings[0]
                .remedy
                .choices
                .iter()
                .map(|it| it.commands.concat())
        ),
        [
            "kubectl etcd-replace node etcd-n3 --docker-host 'ssh://root@{address}'",
            "kubectl etcd-replace remove etcd-n3 --docker-host 'ssh://root@{address}'"
        ]
    );
}

#[test]
fn a_survivor_with_force_new_cluster_forbids_the_replacement() {
    let mut observation = removed();
    let process = nodes::process(&mut observation, 1);
    insert_flag(process, "force-new-cluster", "true");
    let found = findings(observation);
    assert_eq!(found[0].id, "force-new-cluster-left");
    assert_eq!(found[0].symptoms, ["even-voters", "member-removed"]);
    assert!(found.iter().all(|f| f.remedy.commands.is_empty()));
}

#[test]
fn a_process_of_another_cluster_is_not_to_be_replaced() {
    let mut observation = removed();
    let process = nodes::process(&mut observation, 3);
    process.config.flags.insert(
        "initial-cluster".to_owned(),
        "x=https://192.0.2.1:2380".to_owned(),
    );
    assert!(findings(observation)[0].remedy.commands.is_empty());
}

#[test]
fn a_peer_url_mismatch_explains_an_unstarted_member() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 3);
    crash_loop(
        member,
        &[
            "2026-11-22 07:50:01.251403 C | etcdmain: error validating peerURLs {ClusterID:7b11b47dcc5210c4 Members:[&{ID:a100000000000001}]}: PeerURLs: no match found for existing member (a100000000000003, [https://10.0.0.3:2380]), last resolver error (<nil>)",
        ],
    );
    let listed = member.listed.as_mut().unwrap();
    listed.name = String::new();
    listed.client_urls = Vec::new();
    member.label = "https://10.0.0.3:2380".to_owned();
    let found = findings(observation);
    assert_eq!(found[0].id, "peerurl-nomatch");
    assert!(found[0].symptoms.iter().any(|id| *id == "member-unstarted"));
}

#[test]
fn warnings_before_a_clean_stop_are_not_its_cause() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::Refused);
    member.process.as_mut().unwrap().state = ProcessState::Exited;
    set_log(
        member,
        &[
            "2026-11-22 07:41:43.251403 W | wal: sync duration of 2.1s, expected less than 1s",
            "2026-11-22 07:45:43.251403 N | pkg/osutil: received terminated signal, shutting down...",
        ],
    );
    assert_eq!(findings(observation)[0].id, "process-exited");
}

#[test]
fn a_member_that_waits_for_its_disk_is_not_explained_by_foreign_files() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    member.linearizable_read = Probe::failed(ProbeErrorKind::NoAnswer, "no answer within 5 s");
    set_log(
        member,
        &[
            r#"{"level":"warn","ts":"2026-11-22T07:58:01.500Z","caller":"etcdmain/etcd.go:446","msg":"found invalid file under data directory","filename":"lost+found","data-dir":"/var/lib/rancher/etcd/"}"#,
            r#"{"level":"info","ts":"2026-11-22T07:58:02.500Z","caller":"embed/serve.go:191","msg":"serving client traffic securely","address":"[::]:2379"}"#,
            r#"{"level":"warn","ts":"2026-11-22T07:59:01.500Z","caller":"wal/wal.go:805","msg":"slow fdatasync","took":"2.1s","expected-duration":"1s"}"#,
            r#"{"level":"warn","ts":"2026-11-22T07:59:03.500Z","caller":"wal/wal.go:805","msg":"slow fdatasync","took":"2.0s","expected-duration":"1s"}"#,
        ],
    );
    let found = findings(observation);
    assert_eq!(found[0].id, "disk-slow", "{found:?}");
    assert!(
        found[0].symptoms.iter().any(|id| *id == "data-junk"),
        "{found:?}"
    );
}

/// An isolated member keeps issuing reads, and each one waits for its peers.
#[test]
fn slow_reads_do_not_explain_a_network_that_is_down() {
    let mut observation = cluster(3);
    let member = member_mut(&mut observation, 2);
    fail_all_probes(member, ProbeErrorKind::DialTimeout);
    for line in [
        r#"{"level":"warn","ts":"2026-11-22T07:59:01.500Z","caller":"etcdserver/util.go:166","msg":"apply request took too long","took":"2.1s","expected-duration":"100ms","prefix":"read-only range ","request":"key:\"health\" ","response":"","error":"context deadline exceeded"}"#,
        r#"{"level":"warn","ts":"2026-11-22T07:59:01.500Z","caller":"wal/wal.go:805","msg":"slow fdatasync","took":"2.1s","expected-duration":"1s"}"#,
    ] {
        set_log(member_mut(&mut observation, 2), &[line; 8]);
        let found = findings(observation.clone());
        assert_eq!(found[0].id, "member-unreachable", "{found:?}");
    }
}

/// A member that was frozen on a busy machine has these lines at the end of its log.
#[test]
fn slow_requests_explain_only_a_member_that_still_answers() {
    let slow = r#"{"level":"warn","ts":"2026-11-22T07:59:41.500Z","caller":"etcdserver/util.go:170","msg":"apply request took too long","took":"130.125036ms","expected-duration":"100ms","prefix":"read-only range ","request":"key:\"health\" ","response":"range_response_count:0 size:5"}"#;
    let rejected = r#"{"level":"warn","ts":"2026-11-22T07:59:41.500Z","caller":"etcdserver/v3_server.go:1","msg":"failed to revoke lease","error":"etcdserver: too many requests"}"#;
    for (line, signature) in [(slow, "slow-applies"), (rejected, "overload")] {
        let mut observation = cluster(3);
        let member = member_mut(&mut observation, 2);
        set_log(member, &[line; 9]);
        member.linearizable_read = Probe::failed(ProbeErrorKind::NoAnswer, "no answer within 5 s");
        assert_eq!(findings(observation.clone())[0].id, signature);

        for (error, expected) in [
            (ProbeErrorKind::HandshakeTimeout, "member-no-answer"),
            (ProbeErrorKind::NoAnswer, "member-no-answer"),
            (ProbeErrorKind::Refused, "member-refused"),
        ] {
            fail_all_probes(member_mut(&mut observation, 2), error);
            let found = findings(observation.clone());
            assert_eq!(found[0].id, expected, "{found:?}");
            assert!(found[0].symptoms.iter().any(|id| *id == signature));
        }
    }
}

#[test]
fn requests_that_time_out_without_a_quorum_do_not_blame_the_survivor() {
    let slow = r#"{"level":"warn","ts":"2026-11-22T07:41:46.012345Z","caller":"etcdserver/util.go:170","msg":"apply request took too long","took":"15.7s","error":"etcdserver: request timed out"}"#;
    let mut observation = with_corrupt_member();
    crash_loop(member_mut(&mut observation, 3), MULTIREF);
    isolate(member_mut(&mut observation, 1));
    set_log(member_mut(&mut observation, 1), &[slow; 50]);
    let assessment = assess(observation);
    assert!(!finding_ids(&assessment).contains(&"slow-applies"));
    assert!(
        assessment.findings[0]
            .symptoms
            .iter()
            .any(|id| *id == "slow-applies")
    );
}

#[test]
fn a_fatal_line_of_k3s_is_the_cause_of_a_live_member() {
    let line = r#"2026-11-22T07:59:01+0000 n2 k3s[7]: time="2026-11-22T07:59:01Z" level=fatal msg="starting kubernetes: bootstrap data already found and encrypted with different token""#;
    assert_eq!(crash_loop_findings(&[line])[0].id, "bootstrap-token");
}

#[test]
fn a_restart_loop_is_reported_only_for_the_member_that_fails() {
    let starts: Vec<String> = (51..55)
        .map(|minute| {
            format!("2026-11-22 07:{minute}:00.000001 I | etcdmain: etcd Version: 3.4.23")
        })
        .collect();
    let starts: Vec<&str> = starts.iter().map(String::as_str).collect();
    let is_reported = |looping: usize| {
        let mut observation = cluster(3);
        fail_all_probes(member_mut(&mut observation, 2), ProbeErrorKind::Refused);
        set_log(member_mut(&mut observation, looping), &starts);
        let found = findings(observation);
        let mut ids = found.iter().flat_map(|f| f.symptoms.iter().chain([&f.id]));
        ids.any(|id| *id == "restart-loop")
    };
    assert!(is_reported(2));
    assert!(!is_reported(1));
}

#[test]
fn a_member_with_the_listed_id_is_not_blamed_for_a_mismatch() {
    let mut observation = cluster(3);
    let line = format!(
        "2026-11-22 07:41:44.012345 E | rafthttp: request cluster ID mismatch (got 225272c442d6fd80 want {CLUSTER})"
    );
    for index in 2..=3 {
        crash_loop(member_mut(&mut observation, index), &[]);
    }
    let member = member_mut(&mut observation, 1);
    isolate(member);
    set_log(member, &[&line, &line, &line]);
    assert!(
        findings(observation)
            .iter()
            .all(|it| !it.title.contains("has a different cluster id"))
    );
}

#[test]
fn logged_clock_drift_does_not_explain_an_unhealthy_member() {
    let drift = "2026-11-22 07:41:46.012345 W | rafthttp: the clock difference against peer a100000000000001 is too high [1.440953657s > 1s]";
    let mut observation = cluster(3);
    crash_loop(member_mut(&mut observation, 2), &[drift; 3]);
    let finding = &assess(observation).findings[0];
    assert_eq!(finding.id, "process-restarting");
    assert!(finding.symptoms.iter().any(|id| *id == "clock-differs"));
}
