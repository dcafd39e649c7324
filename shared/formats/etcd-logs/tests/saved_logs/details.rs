// SPDX-License-Identifier: Apache-2.0

//! The precise part of a text outranks its general part, and other programs' lines raise no alarm.

use super::*;

fn journal(program: &str, text: &str) -> String {
    format!("May 04 03:00:01 db2 {program}[77]: {text}\n")
}

#[test]
fn the_error_inside_a_general_message_is_the_cause() {
    for (message, error, id, text) in [
        (
            "failed to create WAL",
            "mkdir /data/member/wal.tmp: file exists",
            "path-unusable",
            "etcd cannot use /data/member/wal.tmp: file exists",
        ),
        (
            "failed to save Raft hard state and entries",
            "write /data/member/wal/1.tmp: disk quota exceeded",
            "path-unusable",
            "disk quota exceeded",
        ),
        (
            "failed to verify flags",
            "error converting YAML to JSON: yaml: line 2: found a tab character",
            "config-file",
            "configuration file",
        ),
        (
            "discovery failed",
            "cannot access data directory: mkdir /var/snap/etcd/x1: permission denied",
            "confined",
            "snap",
        ),
    ] {
        let log = zap(0, "fatal", message, &format!(r#","error":"{error}""#));
        let finding = diagnose(log).cause.unwrap();
        assert_eq!(finding.id, id);
        assert!(finding.cause.contains(text), "{}", finding.cause);
        assert!(!finding.remedy.contains("replace"), "{}", finding.remedy);
    }
}

#[test]
fn such_an_error_needs_no_level_but_a_message_that_shows_a_failure() {
    let error = "open /data/member/wal/1.tmp: is a directory";
    let log = journal("etcd", "etcd Version: 3.3.25")
        + &journal(
            "etcd",
            &format!("raft save state and entries error: {error}"),
        );
    assert_eq!(cause(&diagnose(log)), "path-unusable");
    let survived = zap(
        2,
        "warn",
        "skipped a file",
        &format!(r#","error":"{error}""#),
    );
    let log = start(0, "n1", "3.5.16") + &ready(1) + &survived;
    assert_eq!(cause(&diagnose(log)), "");
}

#[test]
fn a_start_failure_without_an_error_text_names_the_usual_cause() {
    let log = journal("etcd", "etcd Version: 3.3.25")
        + &journal("etcd", "error listing data dir: /data/etcd")
        + &journal("systemd", "etcd.service: Failed with result 'exit-code'.");
    let finding = diagnose(log).cause.unwrap();
    assert!(finding.remedy.contains("owner and permissions"));
}

#[test]
fn a_failed_hook_is_not_taken_for_the_start_script() {
    let log = "Warning  FailedPreStopHook  pod/kv-3  command '/opt/bitnami/scripts/etcd/prestop.sh' \
        exited with 128: Error: bad member ID arg (strconv.ParseUint: parsing \"\": invalid syntax)\n";
    let diagnosis = diagnose(log);
    assert_eq!(cause(&diagnosis), "chart-prestop");
    assert_eq!(diagnosis.current_findings().count(), 1);
}

#[test]
fn the_exit_status_in_a_summary_belongs_to_its_unit_and_host() {
    let status = |unit: &str| {
        format!("● {unit} - A service\n   Main PID: 9 (code=exited, status=217/USER)\n\n")
    };
    let exit = journal("systemd", "etcd.service: Failed with result 'exit-code'.");
    assert_eq!(cause(&diagnose(status("etcd.service"))), "unit-exec");
    assert_eq!(
        cause(&diagnose(status("etcd.service") + &exit)),
        "unit-exec"
    );
    assert_eq!(
        cause(&diagnose(status("nginx.service") + &exit)),
        "unlisted-fatal"
    );
}

#[test]
fn a_precise_line_explains_a_later_vague_one_only_in_an_excerpt() {
    let rejected = |second, error: &str| {
        let fields = format!(r#","error":"{error}""#);
        zap(second, "warn", "rejected connection", &fields)
    };
    let lines = rejected(1, "x509: certificate signed by unknown authority")
        + &rejected(3000, "remote error: tls: bad certificate");
    assert_eq!(cause(&diagnose(&lines)), "tls-unknown-ca");
    let whole = start(0, "n1", "3.5.16") + &ready(0) + &lines;
    assert_eq!(cause(&diagnose(whole)), "tls-bad-cert");
}

#[test]
fn page_faults_beside_timeouts_point_to_memory() {
    let with_faults = |count: u32| {
        let timeout = r#","error":"etcdserver: request timed out""#;
        let timeout = journal(
            "etcd",
            zap(0, "warn", "failed to revoke lease", timeout).trim(),
        );
        let faults = format!("ovs|00007|timeval|WARN|faults: 5 minor, {count} major");
        diagnose(timeout.repeat(2) + &journal("ovs-vswitchd", &faults))
    };
    assert_eq!(cause(&with_faults(950)), "node-memory");
    assert_eq!(cause(&with_faults(0)), "timeout");
}

#[test]
fn an_application_beside_a_healthy_member_changes_nothing() {
    let etcd = each_line(&(start(0, "n1", "3.5.16") + &ready(1)), |it| {
        format!("etcd-1  | {it}")
    });
    let canceled = r#","error":"rpc error: code = Canceled desc = context canceled""#;
    let client = zap(2, "warn", "retrying of unary invoker failed", canceled);
    for other in ["web-1  | GET /\n".repeat(40), format!("web-1  | {client}")] {
        assert_eq!(diagnose(etcd.clone() + &other).verdict, Verdict::Sound);
    }
    let unreadable = "etcd-2  | an unfamiliar format\n".repeat(40);
    assert_eq!(diagnose(etcd + &unreadable).verdict, Verdict::Unknown);
}

#[test]
fn a_short_log_that_is_given_twice_counts_once() {
    let first_start = r#","local-member-id":"a1","cluster-id":"c1""#;
    for seconds in [0, 1] {
        let log = start(0, "n1", "3.5.16")
            + &zap(0, "info", "starting local member", first_start)
            + &ready(seconds);
        let members = read_files(&[("containers/n1.log", &log), ("pods/0.log", &log)]).unwrap();
        assert_eq!(members.len(), 1);
        assert_eq!(outcome(&members[0].diagnosis), outcome(&diagnose(&log)));
    }
}

#[test]
fn the_only_voter_is_recovered_and_not_replaced() {
    let command_with = |voters: &str| {
        let configuration = format!("a1 switched to configuration voters=({voters})");
        let log = start(0, "n1", "3.5.16")
            + &zap(0, "info", &configuration, "")
            + &ready(1)
            + &start(60, "n1", "3.5.16")
            + &crash(60);
        diagnose(log).cause.unwrap().command.unwrap()
    };
    assert!(command_with("161").ends_with(" recover --dry-run"));
    assert!(command_with("161 162 163").ends_with(" node n1"));
}

#[test]
fn no_member_is_replaced_without_a_quorum() {
    let alarm = zap(2, "warn", "etcdserver: corrupt cluster", "");
    for fault in [crash(2), alarm] {
        let mut diagnosis = diagnose(start(0, "n1", "3.5.16") + &ready(1) + &fault);
        catalogue().unwrap().assume_lost_quorum(&mut diagnosis);
        let remedy = diagnosis.cause.unwrap().remedy;
        assert!(remedy.ends_with("restore the quorum first."), "{remedy}");
    }
}

#[test]
fn the_only_voter_is_not_replaced_for_its_raft_state_unless_another_member_has_led() {
    let command_after = |lines: &str| {
        let log = start(0, "n1", "3.5.16")
            + &zap(0, "info", "a1 switched to configuration voters=(161)", "")
            + lines
            + &zap(
                2,
                "panic",
                "a1 state.commit 500 is out of range [1, 100]",
                "",
            );
        diagnose(log).cause.unwrap().command.unwrap()
    };
    let elected = |id| {
        zap(
            1,
            "info",
            &format!("raft.node: a1 elected leader {id} at term 9"),
            "",
        )
    };
    assert!(command_after(&elected("a1")).ends_with(" recover --dry-run"));
    assert!(command_after(&elected("b2")).ends_with(" node n1"));
}

#[test]
fn only_a_known_error_shows_that_a_file_is_damaged() {
    let diagnose_with = |error: &str| {
        let failure = zap(0, "panic", "failed to open database", error);
        diagnose(start(0, "n1", "3.5.16") + &failure + "panic: failed to open database\n")
    };
    let damaged = diagnose_with(r#","error":"checksum error""#);
    assert!(
        damaged
            .cause
            .unwrap()
            .command
            .unwrap()
            .ends_with(" node n1")
    );
    let unknown = r#","error":"something new""#;
    let no_wal = zap(0, "fatal", "failed to open WAL", unknown);
    let cut = zap(0, "panic", "failed to open database", unknown).replace("ing new\"}", "");
    for diagnosis in [diagnose_with(""), diagnose(no_wal), diagnose(cut)] {
        assert!(diagnosis.notes.iter().all(|note| !note.is_recovery));
        let command = diagnosis.cause.unwrap().command.unwrap();
        assert!(command.ends_with(" db DATA_DIR"), "{command}");
    }
}

#[test]
fn an_exit_that_compose_reports_belongs_to_its_container() {
    let running = each_line(&(start(0, "n1", "3.5.16") + &ready(1)), |it| {
        format!("web_1  | GET /\nkv_1  | {it}")
    });
    for (line, state) in [
        ("kv_1 exited with code 137", MemberState::Crashed),
        (
            "shop_kv_1 exited with code 1 (restarting)",
            MemberState::Crashed,
        ),
        ("kv_1 exited with code 0", MemberState::Stopped),
        ("web_1 exited with code 1", MemberState::Serving),
    ] {
        assert_eq!(diagnose(running.clone() + line).state, state, "{line}");
    }
}

#[test]
fn a_full_disk_is_not_current_if_it_is_quoted_or_was_survived_long_ago() {
    let running = start(0, "n1", "3.5.16") + &ready(1);
    let request = r#","took":"101ms","request":"key:\"/no space left on device\"""#;
    let quoted = zap(2, "warn", "apply request took too long", request);
    assert_eq!(cause(&diagnose(running.clone() + &quoted)), "");

    let error = r#","error":"write /data/db.tmp: no space left on device""#;
    let failed = running + &zap(2, "warn", "failed to defragment", error);
    for (second, id) in [(600, "disk-full"), (90_000, "")] {
        let log = failed.clone() + &zap(second, "info", "compact tree index", "");
        assert_eq!(cause(&diagnose(log)), id);
    }
}
