// SPDX-License-Identifier: Apache-2.0

//! The few lines that people paste into a bug report.

use etcd_logs::report_text;

use super::*;

fn slow(message: &str, took: &str) -> String {
    zap(5, "warn", message, &format!(r#","took":"{took}""#))
}

#[test]
fn a_single_line_is_enough_for_a_finding() {
    let found = diagnose("Error from server: etcdserver: request timed out\n");
    assert_eq!(cause(&found), "timeout");
    let found = diagnose(slow("apply request took too long", "180ms"));
    assert_eq!(cause(&found), "slow-apply");
}

#[test]
fn one_stall_counts_in_an_excerpt_of_a_working_member() {
    let compaction = zap(1, "info", "finished scheduled compaction", "");
    let stall = slow("slow fdatasync", "6.5s");
    assert_eq!(cause(&diagnose(compaction.clone() + &stall)), "slow-fsync");
    for log in [
        compaction.clone() + &slow("apply request took too long", "180ms"),
        compaction.repeat(100) + &stall,
        start(0, "a", "3.5.19") + &ready(1) + &stall,
    ] {
        assert_eq!(diagnose(&log).verdict, Verdict::Sound, "{log}");
    }
}

#[test]
fn a_record_without_its_start_or_its_tabs_is_matched() {
    for line in [
        r#"6.1Z","caller":"wal/wal.go:9","msg":"slow fdatasync","took":"3s"}"#,
        r#"2027-03-03T04:05:06.1Z    warn    wal/wal.go:9    slow fdatasync    {"took": "3s"}"#,
    ] {
        assert_eq!(cause(&diagnose(line)), "slow-fsync", "{line}");
    }
    let ready = "2027-03-03T04:05:06.1Z  info  embed/serve.go:9  serving client traffic securely";
    assert!(matches!(read(ready), Err(LogError::NotALog { .. })));
}

#[test]
fn a_cut_client_log_says_how_to_save_it_again() {
    let line = "W0303 04:05:06.100000 1 logging.go:9] grpc: addrConn.createTransport failed to \
        connect to {Addr: \"127.0.0.1:2379\"}. Err: connection err\n";
    let found = diagnose(line.repeat(2));
    assert_eq!(found.verdict, Verdict::Unknown);
    assert!(found.notes[0].text.contains("2 lines cut short"));
    assert!(found.notes[0].command.starts_with("crictl logs"));
}

#[test]
fn a_runtime_error_is_explained_by_its_stack_trace() {
    let index = "panic: runtime error: index out of range [7] with length 2";
    let bbolt = "go.etcd.io/bbolt.(*Cursor).search";
    let storage = "go.etcd.io/etcd/server/v3/storage";
    for (first_line, function, expected) in [
        (index, bbolt, "db-crash"),
        (index, &format!("{storage}/mvcc.BytesToRev"), "db-crash"),
        (
            index,
            &format!("{storage}/wal.(*decoder).Decode"),
            "wal-unrepairable",
        ),
        (
            index,
            "google.golang.org/grpc.(*Server).Serve",
            "unlisted-fatal",
        ),
        (
            "fatal error: concurrent map writes",
            bbolt,
            "unlisted-fatal",
        ),
        ("panic: page 7 already freed", bbolt, "db-alreadyfreed"),
    ] {
        let log = format!(
            "{first_line}\n\ngoroutine 1 [running]:\nruntime.goPanicIndex(0x7)\n\t/go/panic.go:9 +0x1\n\
             {function}(0x1)\n\t/src/file.go:9 +0x1\n{bbolt}(0x1)\n\t/src/cursor.go:9 +0x1\n"
        );
        assert_eq!(cause(&diagnose(&log)), expected, "{log}");
    }
}

#[test]
fn repeated_unknown_failures_are_not_sound() {
    let warnings = |error: &str, count| {
        let fields = format!(r#","error":"{error}""#);
        ready(0) + &zap(1, "warn", "a new warning", &fields).repeat(count)
    };
    let found = diagnose(warnings("why", 5));
    assert_eq!(found.verdict, Verdict::Unknown);
    assert!(found.notes[0].text.contains("a new warning: why"));
    for log in [
        warnings("why", 4),
        warnings("EOF", 50),
        warnings("why", 5) + &zap(2, "info", "finished scheduled compaction", ""),
    ] {
        assert_eq!(diagnose(&log).verdict, Verdict::Sound, "{log}");
    }
}

#[test]
fn a_failed_service_quotes_the_last_message_of_etcd() {
    let log = "Mar 03 04:05:06 n1 etcd[7]: etcd Version: 3.4.23\n\
        Mar 03 04:05:06 n1 etcd[7]: a new failure with password=hunter2\n\
        Mar 03 04:05:07 n1 systemd[1]: etcd.service: Main process exited, code=exited, status=1/FAILURE\n";
    assert_eq!(
        diagnose(log).cause.unwrap().cause,
        "the service failed after this message: a new failure with password=[removed]"
    );
}

#[test]
fn a_journal_without_its_times_is_read() {
    for before in ["", "n1 ", "05:06 n1 "] {
        let log = "etcd[7]: etcd Version: 3.4.23\netcd[7]: panic: runtime error: index out of range\n\
            etcd[7]: goroutine 1 [running]:\netcd[7]: go.etcd.io/bbolt.(*Cursor).search(0x1)\n";
        let found = diagnose(each_line(log, |line| format!("{before}{line}")));
        assert_eq!((cause(&found), found.window.stats.starts), ("db-crash", 1));
    }
}

#[test]
fn a_panic_of_the_api_server_is_not_an_exit_of_etcd() {
    let found = diagnose(
        "W0303 04:05:06.100000 1 clientconn.go:9] dial tcp 127.0.0.1:2379: connect: connection refused\n\
         panic: context deadline exceeded\n",
    );
    assert_eq!((cause(&found), &found.exit), ("local-etcd-down", &None));
}

#[test]
fn a_rejected_token_is_not_quoted() {
    let found = diagnose("2027-03-03 04:05:06.000001 W | auth: invalid auth token: hunter2.17\n");
    assert_eq!(cause(&found), "auth-refused");
    assert!(!report_text(&found, "log").contains("hunter2"));
}

#[test]
fn an_exit_of_k3s_is_attributed_to_etcd_only_if_it_names_etcd() {
    let k3s = |level: &str, message: &str| {
        format!("time=\"2027-01-15T08:00:09Z\" level={level} msg=\"{message}\"\n")
    };
    let expired = r#","error":"x509: certificate has expired or is not yet valid""#;
    let log = ready(0) + &zap(5, "warn", "rejected connection", expired);
    for (exit, expected) in [
        (k3s("fatal", "failed to start etcd"), "tls-expired"),
        (k3s("fatal", "flannel exited"), "unlisted-fatal"),
        (
            k3s("error", "Shutdown request received: kubelet exited"),
            "unlisted-fatal",
        ),
    ] {
        let found = diagnose(log.clone() + &exit);
        assert_eq!(
            (cause(&found), found.state),
            (expected, MemberState::Crashed)
        );
    }
    let api_server =
        "Failed to list nodes with etcd role: dial tcp 127.0.0.1:6443: connect: connection refused";
    let found = diagnose(ready(0) + &k3s("warning", api_server));
    assert_eq!(found.verdict, Verdict::Sound);
}

#[test]
fn the_output_of_rke1_is_not_taken_for_k3s() {
    let found = diagnose(
        "WARN[0100] [etcd] host [10.0.0.2] failed to check etcd health: remote error: tls: bad certificate\n\
         FATA[0100] [etcd] Failed to bring up Etcd Plane: etcd cluster is unhealthy\n",
    );
    assert_eq!(cause(&found), "tls-bad-cert");
    assert!(!report_text(&found, "log").contains("k3s"));
}

#[test]
fn a_changing_sandbox_explains_a_back_off() {
    let found = diagnose(
        "Warning  BackOff         2m (x90 over 1h)  kubelet  Back-off restarting failed container\n\
         Normal   SandboxChanged  1m (x12 over 1h)  kubelet  Pod sandbox changed, it will be killed and re-created.\n",
    );
    assert_eq!(cause(&found), "sandbox-changed");
    assert_eq!(found.symptoms[0].id, "pod-backoff");
}
