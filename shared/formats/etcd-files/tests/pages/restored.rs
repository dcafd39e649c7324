// SPDX-License-Identifier: Apache-2.0

//! A database as `etcdutl snapshot restore --bump-revision 1000000 --mark-compacted` leaves it: an
//! empty record at the revision it raises to, and a compaction there that the member has yet to do.

use etcd_files::{CheckOptions, DbReport, HashOutcome, Verdict, check_source};

use crate::writer::{Records, database, key_value, revision};

const BUMPED_REVISION: i64 = 1_000_005;

fn put(key: &str, main: i64) -> (Vec<u8>, Vec<u8>) {
    let value = key_value(key.as_bytes(), main, b"value");
    (revision(main, 0, false), value)
}

fn bump_record() -> (Vec<u8>, Vec<u8>) {
    (revision(BUMPED_REVISION, 0, false), Vec::new())
}

fn check(records: Records, compaction: &str) -> DbReport {
    let meta = vec![
        (b"consistent_index".to_vec(), 3u64.to_be_bytes().to_vec()),
        (compaction.into(), revision(BUMPED_REVISION, 0, false)),
    ];
    let bytes = database(&[("key", records), ("meta", meta)]);
    check_source(&bytes.as_slice(), CheckOptions::default(), &|_| ())
}

/// The hash that a member has over these records.
fn hash_over(records: &[(Vec<u8>, Vec<u8>)]) -> u32 {
    records.iter().fold(crc32c::crc32c(b"key"), |hash, record| {
        crc32c::crc32c_append(crc32c::crc32c_append(hash, &record.0), &record.1)
    })
}

#[test]
fn a_bumped_revision_is_sound() {
    let deletion = (revision(5, 0, true), vec![10, 1, b'b']);
    let records = vec![
        put("a", 2),
        put("b", 3),
        put("a", 4),
        deletion,
        bump_record(),
    ];
    let report = check(records, "scheduledCompactRev");
    assert_eq!(report.verdict, Verdict::Sound, "{:?}", report.faults);
    assert!(report.can_be_restored_from);
    let state = report.state.unwrap();
    let content = state.content.unwrap();
    assert_eq!(content.current_revision, BUMPED_REVISION);
    assert_eq!(content.compact_revision, BUMPED_REVISION);
    assert!(content.compaction_unfinished);
    assert_eq!((content.live_keys, content.distinct_keys), (1, 2));
    // The member compacts when it starts, and keeps these two.
    let HashOutcome::Computed(hash) = state.hash_kv else {
        panic!("{:?}", state.hash_kv)
    };
    assert_eq!(hash.hash, hash_over(&[put("a", 4), bump_record()]));
}

#[test]
fn the_bump_record_is_hashed_after_the_compaction() {
    let records = vec![put("a", 4), bump_record(), put("c", BUMPED_REVISION + 1)];
    let report = check(records.clone(), "finishedCompactRev");
    assert_eq!(report.verdict, Verdict::Sound, "{:?}", report.faults);
    let state = report.state.unwrap();
    assert_eq!(state.content.unwrap().live_keys, 2);
    let HashOutcome::Computed(hash) = state.hash_kv else {
        panic!("{:?}", state.hash_kv)
    };
    assert_eq!(hash.hash, hash_over(&records));
}
