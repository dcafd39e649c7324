// SPDX-License-Identifier: Apache-2.0

//! Tests how lines and files are assigned to members and put in time order.

use super::*;

#[test]
fn a_healthy_member_does_not_hide_the_crash_of_another() {
    let (broken, healthy) = (
        start(0, "a", "3.5.9") + &crash(1),
        start(5, "b", "3.5.9") + &ready(6),
    );
    let expected = [("a", "wal-snap"), ("b", "")];
    assert_eq!(
        causes(&read(format!("{broken}{healthy}")).unwrap()),
        expected
    );
    assert_eq!(
        causes(&read(format!("{healthy}{broken}")).unwrap()),
        expected
    );
    assert_eq!(
        causes(&read_files(&[("1", healthy), ("2", broken)]).unwrap()),
        expected
    );
    let talos = read(format!("10.0.0.1: {}10.0.0.2: {}", crash(1), ready(2))).unwrap();
    assert_eq!(causes(&talos), [("10.0.0.1", "wal-snap"), ("10.0.0.2", "")]);
}

#[test]
fn unlabelled_tails_are_separated_by_id_file_or_overlapping_time() {
    let id = |second, id| {
        zap(
            second,
            "info",
            "published local member to cluster through raft",
            &format!(r#","local-member-id":"{id}""#),
        )
    };
    let log = [id(0, "aa"), crash(1), id(2, "bb"), ready(3)].concat();
    assert_eq!(
        causes(&read(log).unwrap()),
        [("aa", "wal-snap"), ("bb", "")]
    );
    let expected = [("", "wal-snap"), ("", "")];
    assert_eq!(
        causes(&read([ready(0), crash(60), ready(30), ready(90)].concat()).unwrap()),
        expected
    );
    assert_eq!(
        causes(&read_files(&[("a/etcd.log", crash(0)), ("b/etcd.log", ready(9))]).unwrap()),
        expected
    );
}

#[test]
fn rotated_files_are_read_in_time_order() {
    let old = start(0, "a", "3.5.9") + &ready(1) + &ready(2);
    let members = read_files(&[("etcd.log", &crash(99)), ("etcd.log.1", &old)]).unwrap();
    assert_eq!(causes(&members), [("a", "wal-snap")]);
    assert_eq!(members[0].files, ["etcd.log.1", "etcd.log"]);
    let evidence = &members[0].diagnosis.cause.as_ref().unwrap().first;
    assert_eq!(
        (evidence.file.as_deref(), evidence.line),
        (Some("etcd.log"), 1)
    );
    assert_eq!(cause(&diagnose(crash(99) + &old)), "wal-snap");

    let recovered = read_files(&[("pod/etcd/10.log", old), ("pod/etcd/9.log", crash(-9))]).unwrap();
    assert_eq!(causes(&recovered), [("a", "")]);
}

#[test]
fn a_long_newest_first_log_has_the_same_diagnosis() {
    let slow = |from: i64| {
        String::from_iter(
            (from..from + 1500).map(|second| zap(second, "warn", "slow fdatasync", "")),
        )
    };
    let log = [
        start(0, "a", "3.5.9"),
        slow(1),
        crash(1600),
        start(1601, "a", "3.5.9"),
        ready(1602),
        slow(1700),
    ]
    .concat();
    for log in [reversed(&log), log] {
        let found = diagnose(log);
        assert_eq!(
            outcome(&found),
            (
                Verdict::Warning,
                MemberState::Serving,
                Some(("slow-fsync".to_owned(), 1500)),
                2
            )
        );
        assert_eq!(found.window.stats.crashes, 1);
    }
}

#[test]
fn the_journal_gives_the_order_when_messages_have_no_time() {
    let log = "okt 09 10:00:02 n1 etcd[5]: walpb: crc mismatch\nokt 09 10:00:01 n1 etcd[5]: etcd Version: 3.4.23\nokt 09 09:00:00 n1 etcd[4]: ready to serve client requests\n";
    assert_eq!(cause(&diagnose(log)), "wal-crc");
}
