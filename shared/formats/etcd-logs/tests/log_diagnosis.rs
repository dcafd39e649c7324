// SPDX-License-Identifier: Apache-2.0

//! The diagnosis of logs that real etcd processes wrote, and of what such logs become in the
//! field: cut, repeated, wrapped, mixed with what came before.
#![allow(clippy::unwrap_used)] // helpers of tests, not only test functions

use std::fs;
use std::path::{Path, PathBuf};

use MemberState::{Crashed, Running, Serving, Starting, Stopped};
use Verdict::{Damaged, Sound, Warning};
use etcd_logs::{
    Catalogue, ExitKind, LogDiagnosis, LogError, MemberState, Verdict, catalogue, explain,
    explain_list, report_text,
};

/// Captured cases: the file's name (without `.log`), cause, verdict and state at the log's end.
/// Each ran on etcd 3.4.23 (capnslog and zap), 3.5.1, 3.5.30, some on 3.5.16.
const CASES: &[(&str, &str, Verdict, MemberState)] = &[
    // Healthy: alone, of three, after a replacement, with TLS, after an alarm was treated.
    ("healthy1-m1", "", Sound, Serving),
    ("healthy3-m1", "", Sound, Serving),
    ("healthy3-m2", "", Sound, Serving),
    ("joinok-m1", "", Sound, Serving),
    ("joinok-m3", "", Sound, Serving),
    ("tls-healthy-m1", "", Sound, Serving),
    ("nospacecleared-m1", "", Sound, Serving),
    // Healthy until it was stopped, once after the snapshots were lost and rebuilt.
    ("snapgone-m1", "", Warning, Stopped),
    ("stopped3-m1", "", Warning, Stopped),
    // Files.
    ("db-multiref-m1", "db-multiref", Damaged, Crashed),
    ("db-badid-m1", "db-sigbus", Damaged, Crashed),
    ("db-zero-m1", "db-badtype", Damaged, Crashed),
    ("db-swap-m1", "db-multiref", Damaged, Crashed),
    ("db-meta-m1", "db-open", Damaged, Crashed),
    ("db-trunc-m1", "db-open", Damaged, Crashed),
    ("db-truncpart-m1", "db-sigbus", Damaged, Crashed),
    ("dbgone-m1", "snap-db-missing", Damaged, Crashed),
    ("snapdbmissing-m1", "snap-db-missing", Damaged, Crashed),
    ("dbflock-m1", "db-flock", Warning, Starting),
    ("walcrc-m1", "wal-crc", Damaged, Crashed),
    ("walmissing-m3", "already-bootstrapped", Damaged, Crashed),
    ("waltail-m3", "raft-tocommit", Damaged, Crashed),
    ("diskfull-m1", "disk-full", Damaged, Crashed),
    ("perm-m1", "perm", Damaged, Crashed),
    ("nospace-m1", "nospace", Damaged, Serving),
    // Flags and identity.
    ("portinuse-m1", "bind", Damaged, Crashed),
    ("badaddr-m1", "bind-addr", Damaged, Crashed),
    ("badaddr-m2", "bind-addr", Damaged, Crashed),
    ("flags-m1", "flags", Damaged, Crashed),
    ("flags-m2", "flags", Damaged, Crashed),
    ("flags-m3", "flags", Damaged, Crashed),
    ("namenotinlist-m1", "name-not-in-list", Damaged, Crashed),
    ("advertise-m1", "advertise-mismatch", Damaged, Crashed),
    ("clusterid-m1", "cluster-id-mismatch", Damaged, Running),
    ("clusterid-m3", "cluster-id-mismatch", Damaged, Starting),
    ("removed-m1", "removed-stream", Warning, Serving),
    ("removed-m3", "member-removed", Damaged, Crashed),
    ("wipedsame-m3", "member-removed", Damaged, Crashed),
    ("bootstrapped-m3", "already-bootstrapped", Damaged, Crashed),
    ("countunequal-m4", "count-unequal", Damaged, Crashed),
    ("peerurl-m3", "peerurl-nomatch", Damaged, Crashed),
    ("fetchcluster-m1", "fetch-cluster", Damaged, Crashed),
    ("downgrade-m1", "ver-downgrade", Damaged, Crashed),
    ("incompatible-m4", "incompatible", Damaged, Crashed),
    // Peers and TLS, seen from a member that is well.
    ("peerdown-m1", "peer-unhealthy", Warning, Serving),
    ("quorumlost-m1", "no-quorum", Damaged, Serving),
    ("addrefused-m1", "peer-lost", Warning, Serving),
    ("tls-foreign-m1", "tls-unknown-ca", Damaged, Serving),
    ("tls-foreign-m3", "tls-unknown-ca", Damaged, Starting),
    ("tls-san-m1", "tls-san", Damaged, Serving),
    ("tls-expired-m1", "tls-expired", Damaged, Serving),
    ("tls-eku-m1", "tls-eku", Damaged, Serving),
    ("tlsfile-m1", "tls-file", Damaged, Crashed),
    ("tlsfile-m2", "tls-file", Damaged, Crashed),
    ("tlsfile-m3", "tls-file", Damaged, Crashed),
];

/// The releases and cases whose cause differs from `CASES`, because newer bbolt checks page headers
/// first.
const CAUSE_OVERRIDES: &[(&str, &str, &str)] = &[
    ("3.5.30-zap", "db-zero-m1", "db-pageid"),
    ("3.5.30-zap", "db-swap-m1", "db-pageid"),
];

/// Logs of the lab's faulty members (docs/development/lab.md) by fault, recorded on 3.4.23 and 3.5.16.
const LAB_FAULTS: &[(&str, &str)] = &[
    ("multiref", "db-multiref"),
    ("page-beyond-end", "db-sigbus"),
    ("page-zeroed", "db-badtype db-pageid"),
    ("page-oob", "db-oob db-pageid"),
    ("meta-both", "db-open"),
    ("db-truncated", "db-sigbus"),
    ("db-locked", "db-flock"),
    ("wal-record", "wal-crc"),
    ("wal-tail", "raft-tocommit"),
    ("wal-missing", "already-bootstrapped"),
    ("stale-data-after-removal", "member-removed"),
    ("wiped-new-other-list", "cluster-id-mismatch"),
    ("wiped-new-other-list.peer", "cluster-id-mismatch"),
    ("wrong-peer-url", "peerurl-nomatch"),
    ("name-not-in-list", "name-not-in-list"),
    ("port-taken", "bind"),
    ("datadir-not-writable", "perm"),
    ("disk-read-only", "disk-ro"),
    ("disk-full", "disk-full"),
    ("nospace-alarm", "nospace"),
    ("nospace-alarm.peer", "nospace"),
    // The member itself is only told that its certificate is bad; the others know why.
    ("cert-expired", "tls-bad-cert"),
    ("cert-expired.peer", "tls-expired"),
    ("cert-foreign", "tls-bad-cert"),
    ("cert-foreign.peer", "tls-unknown-ca"),
    ("healthy", ""),
];

fn load_catalogue() -> &'static Catalogue {
    catalogue().unwrap_or_else(|error| panic!("{error}"))
}

fn captured_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fixtures/logs/captured")
}

fn read_captured(release: &str, case: &str) -> String {
    let path = captured_directory()
        .join(release)
        .join(format!("{case}.log"));
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn diagnose(log: &str) -> LogDiagnosis {
    let scan = load_catalogue().scan_reader(log.as_bytes()).unwrap();
    load_catalogue().diagnose(&scan)
}

fn cause(diagnosis: &LogDiagnosis) -> &str {
    diagnosis
        .cause
        .as_ref()
        .map_or("", |cause| cause.id.as_str())
}

#[test]
fn every_captured_log_has_its_one_cause() {
    let mut mismatches = Vec::new();
    let mut log_count = 0;
    for release in fs::read_dir(captured_directory()).unwrap() {
        let release = release.unwrap();
        let name = release.file_name().into_string().unwrap();
        for file in fs::read_dir(release.path()).unwrap() {
            let path = file.unwrap().path();
            let case = path.file_stem().unwrap().to_str().unwrap();
            let Some((_, expected, verdict, state)) = CASES.iter().find(|(c, ..)| *c == case)
            else {
                mismatches.push(format!("{name}/{case} is in no table"));
                continue;
            };
            let expected = CAUSE_OVERRIDES
                .iter()
                .find(|(w, c, _)| *w == name && *c == case)
                .map_or(*expected, |(.., cause)| *cause);
            let found = diagnose(&fs::read_to_string(&path).unwrap());
            log_count += 1;
            if (cause(&found), found.verdict, found.state) != (expected, *verdict, *state) {
                mismatches.push(format!(
                    "{name}/{case}: {} {:?} {:?} instead of {expected} {verdict:?} {state:?}",
                    cause(&found),
                    found.verdict,
                    found.state
                ));
            }
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    assert!(log_count > 200, "only {log_count} logs");
}

#[test]
fn the_labs_faults_have_their_cause_in_the_members_logs() {
    let mut mismatches = Vec::new();
    for version in ["3.4.23", "3.5.16"] {
        for (fault, expected) in LAB_FAULTS {
            let found = diagnose(&read_captured(&format!("../{version}"), fault));
            let found = cause(&found);
            if !expected.split(' ').any(|id| id == found) {
                mismatches.push(format!("{version}/{fault}: {found} instead of {expected}"));
            }
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

/// Converts a log to what capnslog sends to journald under systemd: the message alone, without time,
/// level and package (coreos/pkg capnslog/journald_formatter.go; seen with etcd 3.4.23 under a real
/// journald). raft's lines and a crash go through stderr as they are.
fn to_journald_format(log: &str, prefix: &str) -> String {
    log.lines()
        .map(|line| {
            let message = line
                .split_once(" | ")
                .filter(|(head, _)| line.starts_with("20") && head.split(' ').count() == 3)
                .map_or(line, |(_, body)| {
                    body.split_once(": ")
                        .filter(|(package, _)| !package.contains(' '))
                        .map_or(body, |(_, message)| message)
                });
            format!("{prefix}{message}\n")
        })
        .collect()
}

#[test]
fn a_3_4_log_has_the_same_cause_in_journald_format() {
    let mut mismatches = Vec::new();
    for (case, ..) in CASES {
        let path = captured_directory().join(format!("3.4.23-capnslog/{case}.log"));
        let Ok(log) = fs::read_to_string(path) else {
            continue;
        };
        let expected = diagnose(&log);
        // `journalctl -o cat`, its usual form, and `-o short-iso`.
        for prefix in [
            "",
            "Nov 25 04:27:09 node-1 etcd[9]: ",
            "2026-11-25T04:27:09+0000 node-1 etcd[9]: ",
        ] {
            let found = diagnose(&to_journald_format(&log, prefix));
            if (cause(&found), found.verdict) != (cause(&expected), expected.verdict) {
                mismatches.push(format!("{case} behind {prefix:?}: {}", cause(&found)));
            }
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn a_healthy_members_log_yields_no_finding() {
    for release in ["3.4.23-capnslog", "3.4.23-zap", "3.5.1-zap", "3.5.30-zap"] {
        for (case, ..) in CASES.iter().filter(|(_, cause, ..)| cause.is_empty()) {
            let found = diagnose(&read_captured(release, case));
            let current = [found.cause.as_slice(), &found.symptoms, &found.others].concat();
            assert!(current.is_empty(), "{release}/{case}: {current:?}");
        }
    }
}

#[test]
fn a_crash_loop_is_judged_by_its_last_start() {
    let found = diagnose(&read_captured("3.4.23-capnslog", "db-multiref-m1"));
    assert_eq!(
        (found.window.stats.starts, found.window.stats.crashes),
        (3, 3)
    );
    assert_eq!(found.window.run, 3);
    let cause = found.cause.unwrap();
    assert_eq!(cause.captured.get("page").map(String::as_str), Some("2"));
    assert!(
        cause
            .cause
            .starts_with("page 2 of member/snap/db is referenced twice"),
        "{}",
        cause.cause
    );
    assert_eq!(
        cause.command.as_deref(),
        Some("kubectl etcd-replace node m1")
    );
    assert_eq!(cause.count, 1);
    assert_eq!(found.exit.unwrap().kind, ExitKind::Panic);
    assert_eq!(found.panics.len(), 1);
    assert!(
        found.panics[0]
            .functions
            .iter()
            .any(|f| f.ends_with("bbolt.(*DB).freepages.func2")),
        "{:?}",
        found.panics
    );
    assert_eq!(
        found
            .earlier
            .iter()
            .map(|f| (f.id.as_str(), f.count))
            .collect::<Vec<_>>(),
        [("db-multiref", 2)]
    );
}

#[test]
fn a_log_cut_in_the_middle_of_the_next_start_is_about_the_crash_before() {
    let whole = read_captured("3.5.1-zap", "db-multiref-m1");
    let cut = whole
        .rfind("\"msg\":\"opened backend db\"")
        .or_else(|| whole.rfind("starting an etcd server"))
        .unwrap();
    let line_end = cut + whole[cut..].find('\n').unwrap();
    let found = diagnose(&whole[..line_end]);
    assert!(found.window.restarting);
    assert_eq!((cause(&found), found.verdict), ("db-multiref", Damaged));
}

#[test]
fn a_crash_loop_has_the_same_cause_after_every_line_of_the_next_start() {
    let crash = include_str!("../../../../tests/fixtures/logs/3.4.23/wal-tail.log");
    assert!(crash.contains("failed to find member"));
    // The recording lacks the first lines of its start.
    let mut log = format!("{crash}2026-11-22 10:52:58.000000 I | etcdmain: etcd Version: 3.4.23\n");
    assert!(diagnose(&log).window.restarting);
    for line in crash.replace("10:51:", "10:52:").split_inclusive('\n') {
        log += line;
        assert_eq!(cause(&diagnose(&log)), "raft-tocommit", "{line}");
    }
}

#[test]
fn a_crash_before_a_healthy_run_is_an_earlier_finding() {
    for release in ["3.4.23-capnslog", "3.4.23-zap", "3.5.1-zap", "3.5.30-zap"] {
        let next_day = read_captured(release, "healthy1-m1")
            .replace("-11-22", "-11-23")
            .replace("/11/22", "/11/23");
        let log = read_captured(release, "db-multiref-m1") + "\n" + &next_day;
        let found = diagnose(&log);
        assert_eq!(
            (cause(&found), found.verdict, found.state),
            ("", Sound, Serving),
            "{release}"
        );
        assert!(
            found
                .earlier
                .iter()
                .any(|finding| finding.id == "db-multiref"),
            "{release}"
        );
    }
}

#[test]
fn cluster_and_member_ids_are_extracted() {
    for release in ["3.4.23-capnslog", "3.4.23-zap", "3.5.1-zap", "3.5.30-zap"] {
        let survivor = diagnose(&read_captured(release, "clusterid-m1"));
        let stray = diagnose(&read_captured(release, "clusterid-m3"));
        let (survivor_cluster, stray_cluster) = (
            survivor.identity.cluster_id.unwrap(),
            stray.identity.cluster_id.unwrap(),
        );
        assert_ne!(survivor_cluster, stray_cluster, "{release}");
        assert_eq!(
            survivor.identity.foreign_cluster_ids,
            std::slice::from_ref(&stray_cluster),
            "{release}"
        );
        assert_eq!(
            stray.identity.foreign_cluster_ids,
            std::slice::from_ref(&survivor_cluster),
            "{release}"
        );
        let cause = stray.cause.unwrap().cause;
        assert_eq!(
            cause,
            format!(
                "this member of cluster {stray_cluster} receives requests from a member of cluster {survivor_cluster}"
            )
        );

        let removed = diagnose(&read_captured(release, "removed-m3"));
        let peer = diagnose(&read_captured(release, "removed-m1"));
        assert!(removed.identity.member_id.is_some(), "{release}");
        assert_eq!(
            removed.identity.removed_member_id, removed.identity.member_id,
            "{release}"
        );
        assert_eq!(
            peer.identity.removed_member_id, removed.identity.member_id,
            "{release}"
        );
    }
}

#[test]
fn a_noisy_crash_loop_has_one_cause_and_its_symptoms() {
    let mut one_run = String::from(
        "2026-11-22 07:32:20.000001 I | etcdmain: etcd Version: 3.4.23\n\
         2026-11-22 07:32:20.000002 I | embed: name = node-3\n",
    );
    for second in 0..8 {
        for line in [
            "W | rafthttp: health check for peer 8afc4a90eb9c3bcb could not connect: dial tcp 10.0.0.1:2380: connect: connection refused",
            "W | rafthttp: lost the TCP streaming connection with peer 8afc4a90eb9c3bcb (stream Message reader)",
            "I | rafthttp: peer 8afc4a90eb9c3bcb became inactive (message send to peer failed)",
            "W | etcdserver: failed to reach the peerURL(http://10.0.0.1:2380) of member 8afc4a90eb9c3bcb (i/o timeout)",
            "I | raft: 50a7660f63fbfe76 is starting a new election at term 7",
            "E | etcdserver: publish error: etcdserver: request timed out",
            "E | rafthttp: failed to find member 1f603faa13ec560 in cluster 3c5c9eada0df0a6",
            "W | rafthttp: rejected the stream from peer 258b909deefd81c since it was removed",
            "W | etcdserver: timed out waiting for read index response (local node might have slow network)",
            "W | etcdserver: etcdserver: no leader",
        ] {
            one_run.push_str(&format!("2026-11-22 07:32:2{second}.000003 {line}\n"));
        }
    }
    one_run.push_str("panic: freepages: failed to get all reachable pages (page 63: multiple references)\n\ngoroutine 106 [running]:\ngo.etcd.io/bbolt.(*DB).freepages.func2(0xc00013c240)\n\t/build/bbolt/db.go:1003 +0xed\n");
    let found = diagnose(&one_run.repeat(5));
    assert_eq!(cause(&found), "db-multiref");
    assert_eq!(found.window.stats.crashes, 5);
    let symptoms: Vec<&str> = found.symptoms.iter().map(|echo| echo.id.as_str()).collect();
    for echo in [
        "peer-unhealthy",
        "peer-lost",
        "net-refused",
        "raft-election",
        "publish",
        "no-leader",
        "timeout",
    ] {
        assert!(symptoms.contains(&echo), "{echo} is not in {symptoms:?}");
    }
    // A stray member in the list is not caused by the database, so it may be an independent finding.
    assert!(
        found
            .others
            .iter()
            .all(|other| other.id != "peer-unhealthy"),
        "{:?}",
        found.others
    );
}

#[test]
fn the_error_field_takes_precedence_over_the_zap_message() {
    let fatal = |error: &str| {
        format!(
            "{{\"level\":\"fatal\",\"ts\":\"2026-11-22T07:32:27.1Z\",\"caller\":\"etcdmain/etcd.go:204\",\"msg\":\"discovery failed\",\"error\":\"{error}\"}}\n"
        )
    };
    let known = diagnose(&fatal("member count is unequal"));
    assert_eq!(cause(&known), "count-unequal");
    assert!(
        known
            .symptoms
            .iter()
            .chain(&known.others)
            .all(|f| f.id != "discovery")
    );
    assert_eq!(
        cause(&diagnose(&fatal("discovery: cluster is full"))),
        "discovery"
    );
    let unknown = diagnose(&fatal("a reason of a release to come"));
    assert_eq!(cause(&unknown), "unlisted-fatal");
    assert!(
        unknown
            .cause
            .unwrap()
            .cause
            .ends_with("a reason of a release to come")
    );
}

#[test]
fn an_unrecognized_panic_is_reported_as_unlisted_fatal() {
    let log = "2026-11-22 07:32:20.000001 I | etcdmain: etcd Version: 3.4.23\npanic: the moon is full\n\ngoroutine 1 [running]:\n";
    let found = diagnose(log);
    assert_eq!(
        (cause(&found), found.verdict, found.state),
        ("unlisted-fatal", Damaged, Crashed)
    );
    assert_eq!(found.exit.unwrap().code, Some(2));
}

#[test]
fn a_kill_is_distinguished_from_a_clean_shutdown() {
    let start = read_captured("3.4.23-capnslog", "healthy1-m1");
    let killed = diagnose(&format!("{start}\nKilled\n"));
    assert_eq!(
        (cause(&killed), killed.exit.as_ref().unwrap().code),
        ("oom", Some(137))
    );
    let stopped = diagnose(&format!(
        "{start}\n2026-11-22 11:32:27.1 N | pkg/osutil: received terminated signal, shutting down...\n2026-11-22 11:32:27.2 W | rafthttp: lost the TCP streaming connection with peer ca7b919887937595 (stream Message reader)\n"
    ));
    assert_eq!((stopped.verdict, stopped.state), (Warning, Stopped));
    assert_eq!(
        stopped.exit.unwrap().text,
        "etcd was stopped by a signal (terminated)"
    );
}

#[test]
fn a_removed_members_exit_code_follows_its_release() {
    let code = |release| {
        diagnose(&read_captured(release, "removed-m3"))
            .exit
            .and_then(|exit| exit.code)
    };
    assert_eq!(code("3.4.23-capnslog"), Some(0));
    assert_eq!(code("3.5.1-zap"), Some(0));
    assert_eq!(code("3.5.30-zap"), Some(1));
}

#[test]
fn trouble_with_a_peer_is_over_once_it_is_connected() {
    let down = "2026-11-22 07:32:20.0 W | rafthttp: health check for peer 8afc4a90eb9c3bcb could not connect: dial tcp 10.0.0.1:2380: connect: connection refused\n";
    let other = "2026-11-22 07:32:21.0 I | rafthttp: peer bd257464c33efc8b became active\n";
    let back = "2026-11-22 07:32:22.0 I | rafthttp: peer 8afc4a90eb9c3bcb became active\n";
    assert_eq!(cause(&diagnose(&[down, other].concat())), "peer-unhealthy");
    assert_eq!(cause(&diagnose(&[down, other, back].concat())), "");
    // The prober reports a few seconds late. A later report is a new failure.
    let late = down.replace("07:32:20", "07:32:26");
    assert_eq!(cause(&diagnose(&[back, &late].concat())), "");
    let again = down.replace("07:32:20", "07:32:40");
    assert_eq!(cause(&diagnose(&[back, &again].concat())), "peer-unhealthy");
    // The message repeats while the problem lasts, so minutes of silence resolve it.
    let later = "2026-11-22 07:40:00.0 I | mvcc: finished scheduled compaction at 5 (took 1ms)\n";
    assert_eq!(cause(&diagnose(&[down, later].concat())), "");
}

#[test]
fn only_frequent_leader_changes_are_a_finding() {
    let change = |minute: u32| {
        format!(
            "raft2026/11/22 07:{minute:02}:00 INFO: raft.node: 50a7 lost leader 1da2 at term 7\nraft2026/11/22 07:{minute:02}:01 INFO: raft.node: 50a7 elected leader 8afc at term 8\n"
        )
    };
    let changes = |step: u32| (0..4).map(|n| change(n * step)).collect::<String>();
    assert_eq!(cause(&diagnose(&changes(2))), "raft-lostleader");
    assert_eq!(cause(&diagnose(&changes(10))), "");
}

#[test]
fn input_that_is_not_a_log_is_refused_with_a_hint() {
    use base::error::Explain as _;
    let refuse = |bytes: &[u8]| load_catalogue().scan_reader(bytes).unwrap_err();
    assert!(matches!(refuse(b""), LogError::Empty));
    assert!(matches!(
        refuse(b"Dear reader,\nthis is a letter.\n"),
        LogError::NotALog { lines: 2 }
    ));
    for bytes in [
        &[0x28, 0xb5, 0x2f, 0xfd][..],
        &[0, 1, 2, 3, 4, 5, 6, 7],
        b"LPKSHHRH....",
    ] {
        let error = refuse(bytes);
        assert!(matches!(error, LogError::NotText { .. }), "{error}");
        assert!(
            error
                .hint()
                .is_some_and(|hint| hint.contains("kubectl etcd-health")),
            "{error}"
        );
    }
    let clean = load_catalogue()
        .scan(["{\"level\":\"info\",\"ts\":1795332763.65,\"msg\":\"x\"}"])
        .unwrap();
    assert_eq!(
        clean.stats.first_time.map(|t| t.to_string()).as_deref(),
        Some("2026-11-22T07:32:43.65Z")
    );
}

#[test]
fn the_report_reads_well() {
    let log = "2026-11-22 07:32:20.000001 I | etcdmain: etcd Version: 3.4.23\n\
               2026-11-22 07:32:20.000002 I | embed: name = node-3\n\
               2026-11-22 07:32:21.000003 W | rafthttp: health check for peer 8afc4a90eb9c3bcb could not connect: dial tcp 10.0.0.1:2380: connect: connection refused\n\
               panic: freepages: failed to get all reachable pages (page 63: multiple references)\n\n\
               goroutine 106 [running]:\n\
               go.etcd.io/bbolt.(*DB).freepages.func2(0xc00013c240)\n\
               \t/build/bbolt/db.go:1003 +0xed\n\
               created by go.etcd.io/bbolt.(*DB).freepages\n";
    insta::assert_snapshot!(report_text(&diagnose(log), "etcd.log"));
    insta::assert_snapshot!(serde_json::to_string_pretty(&diagnose(log)).unwrap());
}

#[test]
fn explain_tells_all_there_is_about_a_signature() {
    insta::assert_snapshot!(explain(load_catalogue(), "cluster-id-mismatch").unwrap());
    assert_eq!(explain(load_catalogue(), "no-such-signature"), None);
    let list = explain_list(load_catalogue());
    for signature in load_catalogue().signatures() {
        assert!(
            list.contains(&format!("\n  {} ", signature.id)),
            "{}",
            signature.id
        );
        let text = explain(load_catalogue(), &signature.id).unwrap();
        assert!(
            text.contains("What to do") && text.contains("References"),
            "{text}"
        );
    }
}
