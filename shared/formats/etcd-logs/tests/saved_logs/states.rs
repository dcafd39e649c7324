// SPDX-License-Identifier: Apache-2.0

//! The verdict follows the member's state at the end of the log.

use super::*;

fn info(second: i64, message: &str) -> String {
    zap(second, "info", message, "")
}

fn stop(second: i64) -> String {
    zap(
        second,
        "info",
        "received signal; shutting down",
        r#","signal":"terminated""#,
    )
}

fn election(second: i64) -> String {
    info(second, "5e1f is starting a new election at term 6")
        + &info(second, "raft.node: 5e1f lost leader 7a2c at term 6")
        + &info(second + 1, "raft.node: 5e1f elected leader 9b3d at term 7")
}

fn run(second: i64, version: &str) -> String {
    start(second, "a", version) + &election(second) + &ready(second + 2)
}

fn k3s(second: i64, message: &str) -> String {
    let time = jiff::Timestamp::from_second(1_800_000_000 + second).unwrap();
    format!("time=\"{time}\" level=info msg=\"{message}\"\n")
}

/// k3s starts a temporary etcd before the real one.
fn k3s_run(second: i64) -> String {
    k3s(second, "Starting k3s v1.31.1+k3s1")
        + &run(second + 1, "3.5.19")
        + &k3s(
            second + 4,
            "Failed to test data store connection: context deadline exceeded",
        )
        + &run(second + 5, "3.5.19")
        + &k3s(second + 8, "etcd data store connection OK")
}

fn klog(message: &str) -> String {
    format!("W0115 08:00:30.100000       1 logging.go:55] {message}\n")
}

fn dial(error: &str) -> String {
    klog(&format!(
        "grpc: addrConn.createTransport failed to connect to {{Addr: \"127.0.0.1:2379\"}}. Err: {error}"
    ))
}

#[test]
fn a_forced_start_that_discarded_entries_is_not_sound() {
    let forced = start(0, "a", "3.5.19") + &info(0, "discarding uncommitted WAL entries");
    let member = read(forced + &election(1) + &ready(3)).unwrap().remove(0);
    assert_eq!(member.diagnosis.verdict, Verdict::Unknown);
    assert!(
        member.diagnosis.notes[0]
            .text
            .contains("--force-new-cluster")
    );
}

#[test]
fn an_election_that_a_stop_interrupts_is_not_a_lost_quorum() {
    let lost = |second| info(second, "5e1f is starting a new election at term 7").repeat(4);
    for (began, has_no_quorum) in [(60, false), (50, true)] {
        let log = run(0, "3.5.19") + &lost(began) + &lost(60) + &stop(60);
        let diagnosis = read(log).unwrap().remove(0).diagnosis;
        assert_eq!(diagnosis.no_leader_finding().is_some(), has_no_quorum);
    }
}

#[test]
fn routine_operation_is_sound() {
    let canceled = dial("dial tcp 127.0.0.1:2379: operation was canceled")
        + &dial("transport: authentication handshake failed: context canceled");
    let refused = dial("dial tcp 127.0.0.1:2379: connect: connection refused");
    let timed_out = klog("etcdserver: request timed out").repeat(3);
    for (name, log) in [
        (
            "restart",
            run(0, "3.5.19") + &stop(9) + &election(9) + &run(20, "3.5.19"),
        ),
        (
            "election",
            run(0, "3.5.19") + &election(60) + &klog("etcdserver: leader changed"),
        ),
        (
            "upgrade",
            run(0, "3.4.37") + &stop(60) + &run(70, "3.5.30") + &stop(200) + &run(210, "3.6.4"),
        ),
        ("k3s restarts", k3s_run(0) + &k3s_run(60) + &k3s_run(120)),
        ("API server", canceled.repeat(20)),
        ("API server in k3s", k3s_run(0) + &canceled),
        (
            "API server start",
            refused.clone() + &klog("Serving securely on [::]:6443"),
        ),
        (
            "old client errors",
            k3s_run(0) + &refused + &timed_out + &info(900, "compact tree index"),
        ),
        ("quiet tail", info(0, "finished scheduled compaction")),
    ] {
        let found = diagnose(&log);
        assert_eq!(
            (found.verdict, cause(&found)),
            (Verdict::Sound, ""),
            "{name}"
        );
    }
}

#[test]
fn a_log_without_a_working_member_is_not_sound() {
    for log in [
        info(0, "opened backend db"),
        start(0, "a", "3.5.19") + &info(1, "finished scheduled compaction"),
        zap(0, "warn", "a message of a later release", ""),
    ] {
        let found = diagnose(&log);
        assert_eq!(found.verdict, Verdict::Unknown, "{log}");
        assert!(found.notes[0].text.contains("Save a longer log"));
    }
    let stopped = "Jan 15 08:09:00 n1 systemd[1]: k3s.service: Deactivated successfully.\n";
    let found =
        diagnose(shapes::wrapped("Jan 15 08:00:00 @ k3s[7]: $L", "n1", &k3s_run(0)) + stopped);
    assert_eq!(
        (found.verdict, found.state),
        (Verdict::Warning, MemberState::Stopped)
    );
}

#[test]
fn a_restart_loop_ends_when_a_run_lasts() {
    let cycle = |second| start(second, "a", "3.5.19") + &ready(second + 1) + &stop(second + 9);
    let log = [0, 60, 120].map(cycle).concat() + &start(180, "a", "3.5.19") + &ready(181);
    assert_eq!(cause(&diagnose(&log)), "restart-loop");
    assert_eq!(
        diagnose(log + &info(300, "compact tree index")).verdict,
        Verdict::Sound
    );
}

#[test]
fn a_timeout_is_the_cause_only_if_nothing_explains_it() {
    let failed = |error: &str| {
        zap(
            9,
            "warn",
            "failed to revoke lease",
            &format!(r#","error":"{error}""#),
        )
        .repeat(2)
    };
    for (error, alone) in [
        ("etcdserver: request timed out", "timeout"),
        ("context deadline exceeded", "no-answer"),
        ("dial tcp 10.0.0.3:2380: i/o timeout", "net-timeout"),
    ] {
        assert_eq!(cause(&diagnose(failed(error))), alone);
        let slow = zap(5, "warn", "slow fdatasync", "").repeat(2);
        assert_eq!(cause(&diagnose(slow + &failed(error))), "slow-fsync");
    }
}

#[test]
fn startup_messages_show_the_direction_if_all_times_are_equal() {
    let error = r#","error":"remote error: tls: bad certificate""#;
    let log = start(0, "a", "3.5.19") + &ready(0) + &zap(0, "warn", "rejected connection", error);
    assert_eq!(cause(&diagnose(&log)), "tls-bad-cert");
    assert_eq!(cause(&diagnose(reversed(&log))), "tls-bad-cert");
}

#[test]
fn a_rejected_health_check_is_not_a_certificate_problem() {
    let rejected = |second: i64| {
        let fields = r#","remote-addr":"10.0.0.2:4120","error":"tls: \"10.0.0.2\" does not match any of DNSNames [\"n1\"]""#;
        zap(
            second,
            "warn",
            "rejected connection on peer endpoint",
            fields,
        )
    };
    let periodic: String = (1..40).map(|minute| rejected(minute * 60)).collect();
    for (own_address, lines, expected) in [
        ("10.0.0.2", rejected(9), ""),
        ("10.0.0.2", periodic.clone(), ""),
        ("10.0.0.2", rejected(9).repeat(40), "tls-san"),
        ("10.0.0.3", periodic, "tls-san"),
    ] {
        let urls = format!(r#","advertise-client-urls":["https://{own_address}:2379"]"#);
        let log = zap(0, "info", "starting an etcd server", &urls) + &ready(1) + &lines;
        assert_eq!(cause(&diagnose(&log)), expected, "{log}");
    }
    assert_eq!(cause(&diagnose(rejected(9))), "tls-san");
}

#[test]
fn a_peer_that_shuts_down_is_not_a_wrong_member_list() {
    let log = |step: i64| {
        let lines = (0..12).map(|it| {
            zap(
                5 + it * step,
                "warn",
                "failed to find remote peer in cluster",
                "",
            )
        });
        start(0, "a", "3.5.19") + &ready(1) + &String::from_iter(lines)
    };
    assert_eq!(diagnose(log(0)).verdict, Verdict::Sound);
    assert_eq!(cause(&diagnose(log(2))), "member-not-found");
}
