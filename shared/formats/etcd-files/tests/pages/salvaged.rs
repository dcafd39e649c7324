// SPDX-License-Identifier: Apache-2.0

//! Checks that an object is reported as lost only if its newest revision is unreachable.

use etcd_files::{CheckOptions, DbReport, LostData, check_source};

use crate::writer::{PAGE_BYTES, etcd_database, key_value, revision};

const KEYS: i64 = 7;

/// Seven pods, each written a hundred times, one after the other.
fn history() -> Vec<u8> {
    let records = (0..KEYS * 100).map(|n| {
        let name = format!("/registry/pods/default/pod-{}", n % KEYS);
        let value = key_value(name.as_bytes(), n + 2, &[b'v'; 300]);
        (revision(n + 2, 0, false), value)
    });
    etcd_database(records.collect())
}

/// The leaves of the bucket `key`, which are written first and in their order.
fn leaves(bytes: &[u8]) -> Vec<usize> {
    (2..bytes.len() / PAGE_BYTES)
        .map(|page| page * PAGE_BYTES)
        .take_while(|offset| bytes[offset + 8] == 2)
        .collect()
}

fn lost(bytes: &[u8]) -> LostData {
    let check = |threads| -> DbReport {
        let options = CheckOptions {
            threads,
            ..CheckOptions::default()
        };
        check_source(&bytes, options, &|_| ())
    };
    let lost = check(3).lost.unwrap();
    assert_eq!(Some(&lost), check(1).lost.as_ref());
    lost
}

#[test]
fn objects_that_were_written_again_are_not_lost() {
    let mut bytes = history();
    let leaves = leaves(&bytes);
    // Give the leaf an invalid page type, and leave its records intact.
    bytes[leaves[leaves.len() / 2] + 8] = 0x40;
    let lost = lost(&bytes);
    assert_eq!(lost.lost_ranges, 1);
    assert!(lost.found_revisions >= KEYS as u64, "{lost:?}");
    assert_eq!(lost.found_keys, KEYS as u64);
    assert_eq!(lost.history_only_keys, KEYS as u64);
    assert_eq!(lost.resources, []);
}

#[test]
fn objects_whose_newest_revision_is_unreachable_are_lost() {
    let mut bytes = history();
    let last = *leaves(&bytes).last().unwrap();
    bytes[last + 8] = 0x40;
    let lost = lost(&bytes);
    assert_eq!(lost.found_keys, lost.found_revisions.min(KEYS as u64));
    assert_eq!(lost.history_only_keys, 0);
    assert_eq!(lost.resources[0].objects, lost.found_keys);
}

#[test]
fn readable_records_of_a_damaged_page_are_not_lost() {
    let mut bytes = history();
    let last = *leaves(&bytes).last().unwrap();
    // The length of the second value.
    bytes[last + 16 + 16 + 15] = 0x70;
    let lost = lost(&bytes);
    assert_eq!(lost.lost_ranges, 1);
    assert_eq!((lost.found_revisions, lost.found_keys), (0, 0), "{lost:?}");
}
