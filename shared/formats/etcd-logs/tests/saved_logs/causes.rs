// SPDX-License-Identifier: Apache-2.0

//! Tests which problem in a log is reported as the root cause, and with which advice.

use super::*;

fn error(second: i64, level: &str, message: &str, error: &str) -> String {
    zap(second, level, message, &format!(r#","error":"{error}""#))
}

#[test]
fn the_root_cause_comes_first() {
    for (expected, log) in [
        (
            "disk-full",
            error(
                0,
                "warn",
                "failed to defragment",
                "write db.tmp.1: no space left on device",
            ) + "panic: runtime error: nil map\n",
        ),
        (
            "jwt-key",
            error(
                0,
                "error",
                "problem loading JWT options",
                "open /keys/sign: permission denied",
            ) + &error(0, "fatal", "discovery failed", "auth: invalid auth options"),
        ),
        (
            "tls-file",
            error(
                0,
                "fatal",
                "discovery failed",
                "open /pki/peer.key: permission denied",
            ),
        ),
        (
            "net-proxy",
            error(
                0,
                "warn",
                "prober detected unhealthy status",
                "proxyconnect tcp: i/o timeout",
            ),
        ),
        (
            "restore-flags",
            zap(0, "panic", "failed to update; member unknown", ""),
        ),
        (
            "no-config",
            start(0, "a", "3.7.1")
                + &error(
                    0,
                    "fatal",
                    "discovery failed",
                    "initial cluster unset and no discovery endpoints found",
                ),
        ),
    ] {
        let found = diagnose(log);
        assert_eq!((cause(&found), found.verdict), (expected, Verdict::Damaged));
        assert_eq!(found.others, []);
    }
}

#[test]
fn an_oom_kill_is_recognized_whoever_reports_it() {
    let killed = "systemd[1]: etcd.service: Main process exited, code=killed, status=9/KILL";
    let diagnose_journal = |lines: &str| {
        diagnose(shapes::wrapped(
            "Mar 03 04:05:06 @ $L",
            "n1",
            &format!("etcd[7]: {}{lines}", ready(0)),
        ))
    };
    assert_eq!(cause(&diagnose_journal(killed)), "unit-killed");
    for line in [
        "systemd[1]: etcd.service: Failed with result 'oom-kill'.",
        "kernel: [9.100000] Out of memory: Kill process 7 (etcd) score 880 or sacrifice child",
        "kernel: oom-kill:constraint=CONSTRAINT_NONE,task=etcd,pid=7,uid=0",
        "etcd[7]: fatal error: runtime: out of memory",
    ] {
        assert_eq!(cause(&diagnose_journal(line)), "oom", "{line}");
        assert_eq!(
            cause(&diagnose_journal(&format!("{killed}\n{line}"))),
            "oom",
            "{line}"
        );
    }
}

#[test]
fn k3s_messages_get_advice_for_k3s() {
    let k3s =
        |message: &str| format!("time=\"2027-03-03T04:05:06Z\" level=info msg=\"{message}\"\n");
    let full = diagnose(k3s(
        "Errors present on etcd cluster: memberID:5 alarm:NOSPACE",
    ))
    .cause
    .unwrap();
    assert_eq!(full.id, "nospace");
    assert!(full.remedy.contains("/etc/rancher/k3s/config.yaml"));
    let moved = k3s(
        "this server is not a member of the etcd cluster. Found [a=https://old:2380], expect: a=https://new:2380",
    );
    assert_eq!(
        diagnose(&moved).cause.unwrap().cause,
        "this server is a=https://new:2380, but the member list has a=https://old:2380"
    );
    assert_eq!(
        diagnose(moved + &k3s("ETCD server is now running")).verdict,
        Verdict::Sound
    );
}

#[test]
fn a_stop_signal_comes_with_a_next_step() {
    let found = diagnose(
        ready(0)
            + &zap(
                8,
                "info",
                "received signal; shutting down",
                r#","signal":"terminated""#,
            ),
    );
    assert!(found.notes[0].text.contains("8 s after it became ready"));
    assert!(found.notes[0].command.starts_with("journalctl -u kubelet"));
}

#[test]
fn errors_that_running_members_log_are_not_crashes() {
    for line in [
        error(
            2,
            "error",
            "failed to update storage version",
            "cannot detect storage schema version: missing confstate information",
        ),
        error(
            2,
            "error",
            "Validation on configuration change failed",
            "membership: too many learner members in cluster",
        ),
    ] {
        let found = diagnose(start(0, "a", "3.6.4") + &ready(1) + &line);
        assert_eq!(
            (found.verdict, found.state),
            (Verdict::Sound, MemberState::Serving)
        );
    }
}

#[test]
fn evidence_is_the_message_and_its_relevant_fields() {
    let log = zap(
        0,
        "warn",
        "prober detected unhealthy status",
        r#","rtt":"0s","remote-peer-id":"ab12","error":"EOF""#,
    );
    assert_eq!(
        diagnose(log).cause.unwrap().first.text,
        "prober detected unhealthy status: EOF (remote-peer-id=ab12)"
    );
}

#[test]
fn an_error_without_a_signature_is_mentioned() {
    let found = diagnose(ready(0) + &error(1, "error", "a new failure", "why"));
    assert!(found.notes[0].text.contains("a new failure: why"));
    assert_eq!(found.verdict, Verdict::Unknown);
    let later = zap(2, "info", "finished scheduled compaction", "");
    let found = diagnose(ready(0) + &error(1, "error", "a new failure", "why") + &later);
    assert_eq!(found.verdict, Verdict::Sound);
}

#[test]
fn a_signature_matches_whatever_the_logged_version() {
    for version in ["3.4.23", "3.5.5", "3.6.4", "4.0.0"] {
        let torn = error(
            1,
            "fatal",
            "discovery failed",
            "wal: max entry size limit exceeded, recBytes: 90",
        );
        let found = diagnose(start(0, "a", version) + &torn).cause.unwrap();
        assert_eq!(found.id, "wal-maxentry", "{version}");
        assert!(found.remedy.contains("3.5.7"));
    }
}
