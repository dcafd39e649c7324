// SPDX-License-Identifier: Apache-2.0

//! The summaries that a node sends to the workstation in place of a member's files.

use std::fs;

use etcd_files::{Comparison, Ending, MemberSummary};

use crate::member::Member;
use crate::writer::{etcd_database, key_value, revision};

/// The summary as the workstation receives it.
fn received(member: &Member) -> MemberSummary {
    let directory = member.path().join("member");
    let sent = MemberSummary::read(&directory.join("snap"), &directory.join("wal")).unwrap();
    let received = serde_json::from_slice(&serde_json::to_vec(&sent).unwrap()).unwrap();
    assert_eq!(sent, received);
    received
}

#[test]
fn a_summary_has_what_a_replay_needs() {
    let mut member = Member::new(18);
    member.segment(0, (1, 10), None);
    member.segment(1, (11, 20), Some(15));
    member.raft_snapshot(15);
    let summary = received(&member);
    assert!(summary.is_sound, "{:?}", summary.problems);
    let (database, log) = (summary.database.unwrap(), summary.log.unwrap());
    assert_eq!(
        (database.revision, database.last_record),
        (Some(2), Some(2))
    );
    assert_eq!((log.ending, log.history.end().index), (Ending::Clean, 20));
    let mut replay = log.replay.unwrap();
    assert_eq!(replay.starts_of(true).last().unwrap().index, 15);
    replay.starts.last_mut().unwrap().raft_snapshot = None;
    assert!(replay.starts_of(true).all(|it| it.index != 15));
    assert_eq!(replay.starts_of(false).next().unwrap().index, 15);
}

#[test]
fn either_directory_may_be_missing() {
    let mut member = Member::new(18);
    let summary = received(&member);
    assert!(!summary.is_sound && summary.log.is_none());
    assert!(summary.database.unwrap().is_sound);

    member.segment(0, (1, 20), None);
    fs::remove_dir_all(member.snap("")).unwrap();
    let summary = received(&member);
    assert_eq!(summary.database, None);
    assert!(summary.log.unwrap().replay.unwrap().has_full_history);
}

#[test]
fn a_log_that_ends_before_its_database_is_cut() {
    let mut member = Member::new(25);
    member.segment(0, (1, 20), None);
    let summary = received(&member);
    assert_eq!(summary.log.unwrap().ending, Ending::Cut);
    assert_eq!(summary.problems.len(), 1);
}

#[test]
fn a_damaged_log_is_not_replayed() {
    let mut member = Member::new(3);
    let (path, starts) = member.segment(0, (1, 20), None);
    let mut bytes = fs::read(&path).unwrap();
    bytes[starts[10] + 40] ^= 1;
    fs::write(path, bytes).unwrap();
    let log = received(&member).log.unwrap();
    assert_eq!((log.ending, log.replay), (Ending::Damaged, None));
}

#[test]
fn databases_are_compared_at_the_revisions_that_both_have() {
    let records = |last: i64, changed: Option<i64>| {
        let member = Member::new(1);
        let record = |main| {
            let value = [u8::from(changed == Some(main))];
            (revision(main, 0, false), key_value(b"key", main, &value))
        };
        fs::write(
            member.snap("db"),
            etcd_database((2..=last).map(record).collect()),
        )
        .unwrap();
        received(&member).recent_records.unwrap()
    };
    for (behind, ahead) in [(3, 4), (500, 900), (21_000, 40_000)] {
        let ahead = records(ahead, None);
        assert_eq!(records(behind, None).compare(&ahead), Comparison::Agrees);
        for changed in [2, behind] {
            let differing = records(behind, Some(changed));
            assert_eq!(differing.compare(&ahead), Comparison::Differs(()));
            assert_eq!(ahead.compare(&differing), Comparison::Differs(()));
        }
    }
    let far_behind = records(500, Some(2));
    assert!(matches!(
        far_behind.compare(&records(21_000, None)),
        Comparison::NotCompared(_)
    ));
}
