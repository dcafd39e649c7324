// SPDX-License-Identifier: Apache-2.0

//! Tests when NOSPACE alarms and hash mismatches count as resolved.

use super::*;

fn nospace_log(version: &str) -> String {
    start(0, "a", version)
        + &ready(1)
        + &zap(
            2,
            "warn",
            "message exceeded backend quota; raising alarm",
            "",
        )
}

fn defragmented(change: i64) -> String {
    let sizes = format!(r#","current-db-size-bytes-diff":{change},"current-db-size-bytes":900000"#);
    zap(3, "info", "finished defragmenting directory", &sizes)
}

#[test]
fn an_alarm_outlasts_a_restart_until_it_is_disarmed() {
    let restarted = nospace_log("3.5.30") + &start(900, "a", "3.5.30") + &ready(901);
    assert_eq!(cause(&diagnose(&restarted)), "nospace");
    for end in ["alarm disarmed", "starting local member"] {
        let log = restarted.clone() + &zap(902, "info", end, "");
        assert_eq!(diagnose(log).verdict, Verdict::Sound, "{end}");
    }
}

#[test]
fn a_defragmentation_does_not_prove_that_an_alarm_is_gone() {
    for log in [
        nospace_log("3.5.30") + &defragmented(-5_000_000),
        nospace_log("3.6.14") + &defragmented(-4096),
        nospace_log("3.6.14")
            + &defragmented(-5_000_000)
            + &zap(
                400,
                "warn",
                "failed to apply request",
                r#","error":"etcdserver: no space""#,
            ),
    ] {
        assert_eq!(cause(&diagnose(&log)), "nospace", "{log}");
    }
    // Writes fail until the other members are defragmented too.
    let rejected = zap(
        9,
        "warn",
        "failed to apply request",
        r#","error":"etcdserver: no space""#,
    );
    let freed = diagnose(nospace_log("3.6.14") + &defragmented(-5_000_000) + &rejected);
    assert_eq!((freed.verdict, cause(&freed)), (Verdict::Unknown, ""));
    assert!(freed.notes[0].text.contains("disarmed"));
}

#[test]
fn a_hash_mismatch_ends_on_releases_that_do_not_log_disarming() {
    for fixed in [
        "successfully checked hash on whole cluster",
        "compact tree index",
    ] {
        let log = |version| {
            [
                start(0, "a", version),
                ready(1),
                zap(1, "info", fixed, ""),
                zap(2, "warn", "found hash mismatch", ""),
                zap(3, "info", fixed, ""),
            ]
            .concat()
        };
        assert_eq!(cause(&diagnose(log("3.5.30"))), "hash-divergence");
        let found = diagnose(log("3.6.14"));
        assert_eq!(found.verdict, Verdict::Sound);
        assert!(found.notes[0].text.contains("disarmed"));
    }
}

#[test]
fn a_full_database_gets_the_defrag_command_on_supported_platforms() {
    let found = diagnose(nospace_log("3.5.30")).cause.unwrap();
    assert_eq!(found.command.unwrap(), "kubectl etcd-replace defrag");
    let peer = zap(
        3,
        "info",
        "added member",
        r#","url":"http://db-0.db.prod.svc:2380""#,
    );
    let found = diagnose(nospace_log("3.5.30") + &peer).cause.unwrap();
    assert_eq!(found.command, None);
    assert!(found.remedy.starts_with("With etcdctl"), "{}", found.remedy);
}
