// SPDX-License-Identifier: Apache-2.0

//! Checks whole data directories with missing, truncated, outdated or changing files.

use std::fs;
use std::path::Path;

use etcd_files::{CheckPhase, FilesReport, InspectOptions, Progress, Verdict, inspect};
use serde_json::Value;

use crate::member::{Member, database_at};
use crate::writer::{database, key_value, revision};

fn inspect_member(member: &Member) -> FilesReport {
    inspect(member.path(), &InspectOptions::default(), &|_| ()).unwrap()
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

/// Kind and severity of the faults outside the database.
fn faults(report: &FilesReport) -> Vec<(String, String)> {
    let wal = report.wal.iter().flat_map(|wal| &wal.faults);
    wal.chain(&report.faults)
        .map(|fault| {
            let json = serde_json::to_value(fault).unwrap();
            let text = |value: &Value| value.as_str().unwrap().to_owned();
            (text(&json["kind"]), text(&json["severity"]))
        })
        .collect()
}

fn single_fault(kind: &str, severity: &str) -> Vec<(String, String)> {
    vec![(kind.to_owned(), severity.to_owned())]
}

#[test]
fn a_member_without_its_log_is_not_sound_unless_the_log_is_elsewhere() {
    let mut member = Member::new(18);
    let report = inspect_member(&member);
    assert_eq!(report.verdict, Verdict::Damaged);
    assert_eq!(faults(&report), single_fault("wal_missing", "damage"));

    member.segment(0, (1, 20), None);
    let elsewhere = tempfile::tempdir().unwrap();
    let wal = elsewhere.path().join("wal");
    fs::rename(member.path().join("member/wal"), &wal).unwrap();
    let options = InspectOptions {
        wal_dir: Some(wal),
        ..InspectOptions::default()
    };
    let report = inspect(member.path(), &options, &|_| ()).unwrap();
    assert_eq!(report.verdict, Verdict::Sound, "{:?}", faults(&report));
}

#[test]
fn a_wrong_length_in_the_middle_of_the_log_is_damage() {
    let mut member = Member::new(3);
    let (path, record_offsets) = member.segment(0, (1, 20), None);
    // Make the length exceed the rest of the file, as a torn record's does.
    edit(&path, |bytes| bytes[record_offsets[10] + 2] ^= 1);
    let report = inspect_member(&member);
    assert_eq!(report.verdict, Verdict::Damaged);
    assert_eq!(faults(&report), single_fault("broken_length", "damage"));
}

#[test]
fn an_incomplete_last_record_is_a_torn_tail() {
    let mut member = Member::new(3);
    let (path, record_offsets) = member.segment(0, (1, 20), None);
    edit(&path, |bytes| bytes.truncate(record_offsets[10] + 12));
    let report = inspect_member(&member);
    assert_eq!(report.verdict, Verdict::Warning);
    assert_eq!(faults(&report), single_fault("torn_tail", "warning"));
}

#[test]
fn complete_records_after_a_torn_one_are_reported() {
    let mut member = Member::new(3);
    let (path, record_offsets) = member.segment(0, (1, 20), None);
    // The part of a record that lies in the next sector was never written.
    let torn = record_offsets.windows(2).find_map(|record| {
        let sector = (record[0] + 24).next_multiple_of(512);
        (sector + 4 < record[1]).then_some(sector..record[1])
    });
    edit(&path, |bytes| bytes[torn.unwrap()].fill(0));
    let report = inspect_member(&member);
    assert_eq!(
        faults(&report),
        single_fault("records_behind_end", "warning")
    );
}

#[test]
fn records_after_zeros_are_reported() {
    let mut member = Member::new(3);
    let (path, record_offsets) = member.segment(0, (1, 20), None);
    edit(&path, |bytes| {
        bytes[record_offsets[10]..record_offsets[11]].fill(0)
    });
    let report = inspect_member(&member);
    assert_eq!(report.verdict, Verdict::Warning);
    assert_eq!(
        faults(&report),
        single_fault("records_behind_end", "warning")
    );
}

#[test]
fn damage_before_the_start_segment_loses_no_needed_entry() {
    let mut member = Member::new(18);
    let (old, record_offsets) = member.segment(0, (1, 10), None);
    let (new, _) = member.segment(1, (11, 20), Some(15));
    member.raft_snapshot(15);
    assert_eq!(inspect_member(&member).verdict, Verdict::Sound);
    let offset = record_offsets[5] + 30;
    edit(&old, |bytes| bytes[offset] ^= 1);
    let report = inspect_member(&member);
    // etcd reads it, too, and does not start.
    assert_eq!(faults(&report), single_fault("record_crc", "damage"));
    let wal = report.wal.unwrap();
    assert!(!wal.has_damage_in_needed_segments());
    assert_eq!(wal.starts_in.as_deref(), new.file_name().unwrap().to_str());
    edit(&new, |bytes| bytes[offset] ^= 1);
    assert!(
        inspect_member(&member)
            .wal
            .unwrap()
            .has_damage_in_needed_segments()
    );
}

#[test]
fn an_unrecorded_raft_snapshot_is_a_warning_if_an_older_start_exists() {
    let mut member = Member::new(10);
    let (first_segment, _) = member.segment(0, (1, 10), None);
    member.raft_snapshot(9);
    // There is no older one, but the log has every entry.
    let report = inspect_member(&member);
    assert_eq!(
        faults(&report),
        single_fault("snapshot_not_in_wal", "warning")
    );
    fs::write(member.snap("db"), database_at(18)).unwrap();
    member.segment(1, (11, 20), Some(15));
    member.raft_snapshot(15);
    member.raft_snapshot(18);
    let report = inspect_member(&member);
    assert_eq!(
        faults(&report),
        single_fault("snapshot_not_in_wal", "warning")
    );
    // Without the recorded snapshot, the member has nothing to start from.
    fs::remove_file(first_segment).unwrap();
    fs::remove_file(member.snap("0000000000000002-000000000000000f.snap")).unwrap();
    let report = inspect_member(&member);
    assert_eq!(
        faults(&report),
        single_fault("snapshot_not_in_wal", "damage")
    );
}

#[test]
fn a_member_that_joined_late_needs_its_raft_snapshot() {
    let mut member = Member::new(18);
    member.segment(0, (16, 20), Some(15));
    assert_eq!(
        faults(&inspect_member(&member)),
        single_fault("start_missing", "damage")
    );
    member.raft_snapshot(15);
    assert_eq!(inspect_member(&member).verdict, Verdict::Sound);
}

#[test]
fn the_database_that_came_with_a_snapshot_is_checked_when_etcd_would_take_it() {
    let mut member = Member::new(3);
    member.segment(0, (1, 20), Some(15));
    member.raft_snapshot(15);
    let received_database = member.snap("000000000000000f.snap.db");
    fs::write(&received_database, database_at(15)).unwrap();
    assert_eq!(inspect_member(&member).verdict, Verdict::Sound);
    edit(&received_database, |bytes| {
        bytes[2 * 4096..3 * 4096].fill(0)
    });
    let report = inspect_member(&member);
    assert_eq!(
        faults(&report),
        single_fault("snapshot_database_damaged", "damage")
    );
    // etcd keeps a newer database, and does not read the `.snap.db`.
    fs::write(member.snap("db"), database_at(18)).unwrap();
    assert_eq!(inspect_member(&member).verdict, Verdict::Sound);
}

#[test]
fn a_log_that_grows_meanwhile_makes_the_verdict_unknown() {
    let mut member = Member::new(18);
    let (path, _) = member.segment(0, (1, 20), None);
    let report = inspect(member.path(), &InspectOptions::default(), &|progress| {
        if matches!(
            progress,
            Progress::PhaseStarted {
                phase: CheckPhase::Log,
                ..
            }
        ) {
            edit(&path, |bytes| bytes.push(0));
        }
    });
    let report = report.unwrap();
    assert_eq!(report.verdict, Verdict::Unknown);
    let name = path.file_name().unwrap().to_str().unwrap();
    assert_eq!(report.changed, [name]);
}

#[test]
fn etcd_3_7_starts_without_its_raft_snapshot_files() {
    for (version, applied, if_broken, if_missing) in [
        ("3.6.0", 18_u64, Verdict::Damaged, Verdict::Damaged),
        ("3.7.0", 18, Verdict::Warning, Verdict::Sound),
        // The database must still have reached the snapshot that the WAL records.
        ("3.7.0", 12, Verdict::Damaged, Verdict::Damaged),
    ] {
        let mut member = Member::new(applied);
        let meta = vec![
            (b"consistent_index".to_vec(), applied.to_be_bytes().to_vec()),
            (b"storageVersion".to_vec(), version.into()),
        ];
        let keys = vec![(revision(2, 0, false), key_value(b"a", 2, b"1"))];
        fs::write(
            member.snap("db"),
            database(&[("key", keys), ("meta", meta)]),
        )
        .unwrap();
        member.segment(1, (11, 20), Some(15));
        assert_eq!(inspect_member(&member).verdict, if_missing, "{version}");
        fs::write(
            member.snap("0000000000000002-000000000000000f.snap"),
            "broken",
        )
        .unwrap();
        assert_eq!(inspect_member(&member).verdict, if_broken, "{version}");
    }
}

#[test]
fn predicted_messages_cover_every_release() {
    let mut member = Member::new(3);
    member.segment(0, (1, 10), None);
    member.segment(2, (21, 30), None);
    let messages = inspect_member(&member).wal.unwrap().faults[0]
        .etcd_says
        .join("\n");
    assert!(
        messages.contains("do not increase continuously"),
        "{messages}"
    );
    assert!(
        etcd_files::BboltVersions::From137
            .etcd_versions()
            .contains("3.4.24+")
    );
}
