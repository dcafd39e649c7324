// SPDX-License-Identifier: Apache-2.0

//! Writes the files of two histories, varies the database and the log separately, and judges them.

#[allow(dead_code)]
#[path = "../../../../formats/etcd-files/tests/pages/writer.rs"]
mod writer;

use std::fs;

use etcd_files::contents::{Change, Contents, Depth, Location};
use etcd_files::format::messages::{Put, RaftRequest};
use etcd_files::format::{FullEntry, Metadata, RecordKind, State, encode_frame};
use fastrand::Rng;
use prost::Message as _;

use super::*;

/// A key and a value that no other write has. The write at position `n` has index `n + 1` and revision `n + 2`.
type Write = (String, String);

fn writes(random: &mut Rng, side: &str, count: usize) -> Vec<Write> {
    (0..count)
        .map(|number| {
            (
                format!("/key/{}", random.u8(..40)),
                format!("<{side}{number}>"),
            )
        })
        .collect()
}

fn database(history: &[Write], compacted: usize) -> Vec<u8> {
    let is_kept = |at: usize| {
        at >= compacted
            || history[at + 1..compacted]
                .iter()
                .all(|later| later.0 != history[at].0)
    };
    let records = (0..history.len()).filter(|at| is_kept(*at)).map(|at| {
        let ((key, value), revision) = (&history[at], at as i64 + 2);
        (
            writer::revision(revision, 0, false),
            writer::key_value(key.as_bytes(), revision, value.repeat(40).as_bytes()),
        )
    });
    let meta = vec![
        (
            b"consistent_index".to_vec(),
            (history.len() as u64).to_be_bytes().to_vec(),
        ),
        (
            b"finishedCompactRev".to_vec(),
            writer::revision(compacted as i64 + 1, 0, false),
        ),
    ];
    writer::database(&[("key", records.collect()), ("meta", meta)])
}

/// Both histories use one term, as they can after a return to old copies.
fn log(history: &[Write], purged: usize) -> Vec<u8> {
    let mut records = vec![(
        RecordKind::Metadata,
        Metadata {
            node_id: 1,
            cluster_id: 1,
        }
        .encode_to_vec(),
    )];
    for (index, (key, value)) in (1..).zip(history).skip(purged) {
        let put = Put {
            key: key.clone().into(),
            value: value.repeat(40).into(),
            ..Put::default()
        };
        let data = RaftRequest {
            put: Some(Box::new(put)),
            ..RaftRequest::default()
        }
        .encode_to_vec();
        records.push((
            RecordKind::Entry,
            FullEntry {
                kind: 0,
                term: 2,
                index,
                data,
            }
            .encode_to_vec(),
        ));
        records.push((
            RecordKind::State,
            State {
                term: 2,
                vote: 1,
                commit: index,
            }
            .encode_to_vec(),
        ));
    }
    let (mut bytes, mut crc) = (Vec::new(), 0);
    for (kind, data) in records {
        let frame = encode_frame(kind, data, crc);
        bytes.extend(frame.0);
        crc = frame.1;
    }
    bytes
}

fn read(database: Option<Vec<u8>>, log: Option<Vec<u8>>) -> Contents {
    let directory = tempfile::tempdir().unwrap();
    for (name, bytes) in [
        ("db", database),
        ("0000000000000000-0000000000000000.wal", log),
    ] {
        bytes.inspect(|bytes| fs::write(directory.path().join(name), bytes).unwrap());
    }
    Contents::read(&Location::Member {
        snap_dir: directory.path().into(),
        wal_dir: directory.path().into(),
    })
    .unwrap()
}

fn containment(member: &Contents, kept: &Contents) -> Containment {
    judge(
        &member.facts,
        &kept.overlap(&member.outline(Depth::All)),
        Circumstances::default(),
    )
    .containment
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum File {
    Current,
    Damaged,
    Absent,
    Old,
    Foreign,
}

#[test]
fn own_writes_are_never_contained_and_damage_needs_no_consent() {
    use File::*;
    for seed in 0..1500 {
        let random = &mut Rng::with_seed(seed);
        let (own_count, kept_count) =
            (random.usize(..3) * random.usize(1..9), random.usize(1..150));
        let common = writes(random, "common", 60);
        let [ours, theirs] = [("own", own_count), ("kept", kept_count)]
            .map(|(side, count)| [common.clone(), writes(random, side, count)].concat());
        let [compacted, purged] =
            [(); 2].map(|()| random.choice([0, 30, theirs.len() - 1]).unwrap());
        let kept = read(
            Some(database(&theirs, compacted)),
            Some(log(&theirs, purged)),
        );
        let kinds = [(); 2].map(|()| {
            random
                .choice([Current, Damaged, Absent, Old, Foreign])
                .unwrap()
        });
        let mut file =
            |kind, write: fn(&[Write], usize) -> Vec<u8>, damaged: std::ops::Range<usize>| {
                let history = match kind {
                    Absent => return None,
                    Old => &common[..40],
                    Foreign => &theirs,
                    Current | Damaged => &ours,
                };
                let mut bytes = write(history, random.usize(..2) * 20);
                if kind == Damaged {
                    bytes[damaged].fill(0);
                }
                Some(bytes)
            };
        let member = read(
            file(kinds[0], database, 0..8192),
            file(kinds[1], log, 1024..1536),
        );
        let result = containment(&member, &kept);
        let case = format!(
            "seed {seed}: {kinds:?}, {own_count} own, compacted {compacted}, purged {purged}: {result:?}"
        );
        let [in_database, in_log] =
            kinds.map(|kind| own_count > 0 && matches!(kind, Current | Damaged));
        if in_database || in_log {
            assert_ne!(result, Containment::Contained, "{case}");
            let is_provable =
                in_database && compacted <= 30 || in_log && purged <= 30 || purged == 0;
            assert!(result.needs_consent() || !is_provable, "{case}");
            let mut listed = Vec::new();
            member.visit_changes(&kept, |change, key| {
                listed.extend((change != Change::OnlyInSecond).then_some(key))
            });
            assert!(
                ours[60..].iter().all(|(key, _)| listed.contains(key)),
                "{case}"
            );
        } else if own_count == 0
            && kinds
                .iter()
                .all(|kind| matches!(kind, Current | Damaged | Absent))
        {
            assert!(!result.needs_consent(), "{case}");
            assert!(
                result == Containment::Contained || kinds[1] == Absent || purged > 30,
                "{case}"
            );
        }
    }
}

#[test]
fn a_member_with_random_damage_never_equals_other_data() {
    let random = &mut Rng::with_seed(1);
    let history = writes(random, "common", 80);
    let kept = read(Some(database(&history[..40], 0)), None);
    for _ in 0..500 {
        let [database, log] = [database(&history, 10), log(&history, 0)].map(|mut bytes| {
            for _ in 0..random.usize(..60) {
                // Page headers and elements are at the start of a page.
                let at = random.usize(..bytes.len()) & !0xf00;
                bytes[at] = random.u8(..);
            }
            Some(bytes)
        });
        let member = read(database, log);
        assert_ne!(containment(&member, &kept), Containment::Contained);
        assert!(!member.key_groups().differing(&kept.key_groups()).is_empty());
    }
}

#[test]
fn an_outline_of_a_large_member_is_small() {
    let history = writes(&mut Rng::with_seed(1), "common", 8000);
    let outline = read(None, Some(log(&history, 0))).outline(Depth::Recent);
    assert_eq!(outline.depth, Depth::Recent);
    assert!(serde_json::to_vec(&outline).unwrap().len() < 300_000);
}

#[test]
fn the_database_of_a_failed_join_holds_no_writes() {
    let history = writes(&mut Rng::with_seed(1), "a", 5);
    let kept = read(Some(database(&history, 0)), Some(log(&history, 0)));
    let unused = || Some(writer::database(&[("meta", Vec::new())]));
    assert_eq!(
        containment(&read(unused(), None), &kept),
        Containment::Contained
    );

    let applied = (b"consistent_index".to_vec(), 5_u64.to_be_bytes().to_vec());
    let record = (
        writer::revision(2, 0, false),
        writer::key_value(b"/key", 2, &[1; 2000]),
    );
    for damaged in [
        read(unused(), Some(log(&history, 2))),
        read(Some(writer::database(&[("meta", vec![applied])])), None),
        read(Some(writer::database(&[("kex", vec![record])])), None),
    ] {
        assert_eq!(damaged.facts.database, Condition::Damaged);
    }
}

fn beside_backup(member: &Contents, backup: &[Write]) -> Containment {
    let circumstances = Circumstances {
        kept_is_backup: true,
        ..Circumstances::default()
    };
    let overlap = read(Some(database(backup, 0)), None).overlap(&member.outline(Depth::All));
    judge(&member.facts, &overlap, circumstances).containment
}

#[test]
fn a_higher_index_does_not_show_that_a_backup_has_the_writes_of_a_log() {
    let random = &mut Rng::with_seed(1);
    let (backup, later) = (writes(random, "old", 60), writes(random, "new", 8));
    assert!(beside_backup(&read(None, Some(log(&later, 3))), &backup).needs_consent());

    let earlier = &backup[..50];
    let mut damaged = database(earlier, 0);
    damaged[..100].fill(0);
    for file in [database(earlier, 0), damaged] {
        let member = read(Some(file), Some(log(earlier, 3)));
        assert!(!beside_backup(&member, &backup).needs_consent());
    }
}

#[test]
fn a_received_database_is_not_called_contained_unless_it_is_outdated() {
    let history = writes(&mut Rng::with_seed(1), "a", 9);
    let (old, directory) = (&history[..5], tempfile::tempdir().unwrap());
    fs::write(directory.path().join("db"), database(old, 0)).unwrap();
    for (index, is_newer) in [(5, false), (9, true)] {
        let path = directory.path().join(format!("{index:016x}.snap.db"));
        fs::write(path, database(&history[..index], 0)).unwrap();
        let member = Contents::read(&Location::Member {
            snap_dir: directory.path().into(),
            wal_dir: directory.path().into(),
        })
        .unwrap();
        let result = containment(&member, &read(Some(database(old, 0)), Some(log(old, 0))));
        assert_eq!(result != Containment::Contained, is_newer);
        assert_eq!(beside_backup(&member, old).needs_consent(), is_newer);
    }
}

#[test]
fn a_replay_on_a_backup_needs_consent_if_the_two_could_not_be_compared() {
    let result = judge_skipped_entries(Err("the connection was lost"));
    assert!(result.unwrap().needs_consent());
}

#[test]
fn a_member_that_a_forced_start_left_behind_needs_consent_after_the_logs_were_purged() {
    let random = &mut Rng::with_seed(1);
    let (old, later) = (writes(random, "old", 60), writes(random, "later", 400));
    let history = [old.clone(), later].concat();
    let members = |ids: &[&str]| {
        let member =
            |id| etcd_files::Member::parse(format!(r#"{{"id":{id}}}"#).as_bytes()).unwrap();
        Vec::from_iter(ids.iter().map(member))
    };
    let mut left = read(Some(database(&old, 0)), Some(log(&old, 20)));
    left.facts.identity.members = members(&["1", "2", "3"]);
    for (listed, removed, is_forced) in [
        (&["2", "4", "5"][..], &["1", "3"][..], true),
        (&["2", "3"], &["1"], false),
        (&["1", "2", "3"], &[], false),
    ] {
        let mut kept = read(Some(database(&history, 450)), Some(log(&history, 450)));
        kept.facts.identity.members = members(listed);
        kept.facts.identity.removed_members =
            Vec::from_iter(removed.iter().map(|&it| it.to_owned()));
        let result = containment(&left, &kept);
        assert_eq!(result.needs_consent(), is_forced, "{result:?}");
    }
}

#[test]
fn a_shared_log_does_not_vouch_for_writes_at_other_revisions() {
    let history = Vec::from_iter((0..9).map(|n| (format!("/key/{n}"), format!("<{n}>"))));
    let extra = ("/extra".to_owned(), "1".to_owned());
    // The kept side has applied the same entries to a database that already had another write.
    let shifted = [&history[..4], &[extra], &history[4..]].concat();
    let member = read(Some(database(&history, 9)), Some(log(&history, 0)));
    let kept = read(Some(database(&shifted, 10)), Some(log(&history, 0)));
    let result = containment(&member, &kept);
    assert!(result.needs_consent(), "{result:?}");
}

#[test]
fn a_deletion_that_was_compacted_away_counts_as_a_write() {
    let write = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    let history = [write("/gone", "1"), write("/a", "2"), write("/a", "3")];
    let kept = read(Some(database(&history, 0)), None);
    let unconfirmed_writes = |first: Write| {
        let history = [first, write("/a", "2"), write("/a", "3")];
        let member = read(Some(database(&history, history.len())), None);
        let overlap = kept.overlap(&member.outline(Depth::All));
        judge(&member.facts, &overlap, Circumstances::default()).unconfirmed_writes
    };
    assert_eq!(unconfirmed_writes(write("/gone", "1")), 0);
    // The compaction removes this record, as it removes those of a deleted key.
    assert_eq!(unconfirmed_writes(write("/a", "1")), 1);
}

#[test]
fn a_database_beside_the_log_of_another_history_is_reported() {
    let random = &mut Rng::with_seed(1);
    let (ours, theirs) = (writes(random, "ours", 20), writes(random, "theirs", 30));
    let limits = |logged: &[Write]| {
        read(Some(database(&ours, 0)), Some(log(logged, 0)))
            .facts
            .limits()
    };
    assert_eq!(limits(&ours), [""; 0]);
    assert_eq!(limits(&[ours.clone(), theirs.clone()].concat()), [""; 0]);
    assert_eq!(
        limits(&theirs),
        ["its database and its write-ahead log may not belong together"]
    );
}
