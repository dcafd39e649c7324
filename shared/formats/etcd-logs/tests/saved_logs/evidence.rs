// SPDX-License-Identifier: Apache-2.0

//! A member is judged by all the evidence in its log.

use super::*;

fn compaction(second: i64) -> String {
    zap(second, "info", "compact tree index", "")
}

fn failure(second: i64, message: &str, fields: &str, error: &str) -> String {
    zap(
        second,
        "warn",
        message,
        &format!(r#"{fields},"error":"{error}""#),
    )
}

fn rejected(second: i64, host: &str, error: &str) -> String {
    failure(
        second,
        "rejected connection",
        &format!(r#","remote-addr":"{host}:5{second}""#),
        error,
    )
}

#[track_caller]
fn assert_cause(log: &str, verdict: Verdict, words: &str) {
    let found = diagnose(log);
    let text = found.cause.map(|cause| cause.cause).unwrap_or_default();
    assert!(
        found.verdict == verdict && text.contains(words),
        "{:?}: {text}",
        found.verdict
    );
}

#[test]
fn a_member_that_receives_a_snapshot_has_a_leader() {
    let timeout = |second| {
        failure(
            second,
            "failed to publish local member to cluster through raft",
            "",
            "etcdserver: request timed out",
        )
    };
    let waiting = start(0, "a", "3.5.19") + &timeout(7);
    assert_eq!(cause(&diagnose(&waiting)), "no-quorum");
    let receiving =
        waiting + &zap(8, "info", "receiving database snapshot", "") + &timeout(14) + &timeout(21);
    assert_cause(&receiving, Verdict::Warning, "catching up");
    assert_cause(&(receiving.clone() + &ready(30)), Verdict::Sound, "");
    let lost = zap(30, "info", "raft.node: 5e1f lost leader 7a2c at term 6", "");
    assert_eq!(cause(&diagnose(receiving + &lost)), "no-quorum");
}

#[test]
fn only_new_work_disproves_a_lost_leader() {
    let lost = zap(10, "info", "5e1f is starting a new election at term 6", "");
    let finished = |second| zap(second, "info", "finished scheduled compaction", "");
    let changed = zap(
        11,
        "info",
        "raft.node: 5e1f changed leader from 7a2c to 9b3d at term 7",
        "",
    );
    for proof in [compaction(12), finished(40), changed] {
        assert!(
            diagnose(lost.clone() + &proof)
                .no_leader_finding()
                .is_none(),
            "{proof}"
        );
    }
    assert_eq!(cause(&diagnose(lost.clone() + &finished(11))), "no-quorum");
    let replayed = start(9, "a", "3.5.19") + &lost + &compaction(11);
    assert_eq!(cause(&diagnose(replayed)), "no-quorum");
}

#[test]
fn a_working_member_names_the_client_or_peer_at_fault() {
    let plain = "tls: first record does not look like a TLS handshake";
    let scrapes = [15, 30, 45]
        .map(|second| rejected(second, "10.4.0.7", plain))
        .concat();
    assert_cause(
        &(ready(0) + &scrapes),
        Verdict::Warning,
        "10.4.0.7 connects without TLS every 15 s",
    );
    for error in [
        "dial tcp 10.0.0.3:2380: connect: connection refused",
        "x509: certificate signed by unknown authority",
        "lookup c on 10.0.0.9:53: no such host",
    ] {
        let line = failure(
            5,
            "failed to get version",
            r#","remote-member-id":"7a2c""#,
            error,
        );
        assert_cause(&(ready(0) + &line), Verdict::Warning, "peer 7a2c");
        assert_cause(&(start(0, "a", "3.5.19") + &line), Verdict::Damaged, "");
    }
    for case in ["tls-foreign-m1", "tls-expired-m1"] {
        assert_cause(
            &captured(&format!("3.5.30-zap/{case}")),
            Verdict::Warning,
            "with peer ",
        );
    }
}

#[test]
fn a_members_own_certificate_is_not_blamed_on_its_clients() {
    let bad = "remote error: tls: bad certificate";
    for lines in [
        rejected(1, "10.4.0.7", "remote error: tls: expired certificate"),
        rejected(1, "10.4.0.7", bad) + &rejected(2, "10.4.0.8", bad),
        rejected(
            1,
            "127.0.0.1",
            "x509: certificate has expired or is not yet valid",
        ),
    ] {
        assert_cause(&(ready(0) + &lines), Verdict::Damaged, "certificate");
    }
}

#[test]
fn an_unknown_error_is_quoted_while_it_recurs() {
    let round = |second| {
        zap(
            second,
            "error",
            &format!("failed to rotate shard {second}"),
            "",
        ) + &compaction(second + 1)
    };
    let log = [0, 300, 600].map(round).concat();
    assert_cause(&log, Verdict::Warning, "failed to rotate shard 600");
    assert_cause(&(log + &compaction(9000)), Verdict::Sound, "");
    assert_cause(&round(0), Verdict::Sound, "");
}

#[test]
fn a_learner_that_fails_its_readiness_probe_is_sound() {
    let reason =
        r#","reason":"[+]data_corruption ok\n[-]non_learner failed: not supported for learner\n""#;
    let probes = [10, 20, 30].map(|second| zap(second, "error", "Health check error", reason));
    assert_cause(&(ready(0) + &probes.concat()), Verdict::Sound, "");
}

#[test]
fn the_messages_of_other_programs_name_the_cause() {
    let waiting = "[talos] service[etcd](Waiting): Waiting for etcd spec\n";
    assert_cause(waiting, Verdict::Damaged, "has not started etcd");
    assert_eq!(
        cause(&diagnose(format!(
            "{waiting}[talos] service[etcd](Preparing): Running pre state\n"
        ))),
        ""
    );
    assert_cause(
        "FATA[0010] failed to reconcile with local datastore: context deadline exceeded\n",
        Verdict::Damaged,
        "local etcd does not answer",
    );
    assert_cause(
        "[upgrade/etcd] Etcd was rolled back and is now available\n",
        Verdict::Damaged,
        "failed and was rolled back",
    );
}

#[test]
fn a_certificate_from_the_future_points_to_the_clock() {
    let error = "x509: certificate has expired or is not yet valid: current time 2027-01-15T08:00:01Z is before 2028-01-01T00:00:00Z";
    assert_cause(
        &rejected(1, "10.4.0.7", error),
        Verdict::Damaged,
        "clock is probably behind",
    );
}

#[test]
fn a_record_with_elided_fields_is_quoted() {
    for ellipsis in ["…", "...", "<snip>"] {
        let line = zap(0, "panic", "cannot open shard", "")
            .replace(r#""caller":"etcdserver/server.go:9""#, ellipsis);
        assert_cause(
            &(line + "panic: cannot open shard\n"),
            Verdict::Damaged,
            "cannot open shard",
        );
    }
}
