// SPDX-License-Identifier: Apache-2.0

//! A changed count, position or size is damage, even where a compaction would explain the lost records.

use etcd_files::format::{PageHeader, PageKind};
use etcd_files::{CheckOptions, DbReport, check_source};

use crate::writer::{PAGE_BYTES, database, key_value, revision};

fn compacted_database(records: i64, value_bytes: usize) -> Vec<u8> {
    let value = vec![b'v'; value_bytes];
    let put = |main| (revision(main, 1, false), key_value(b"a", main, &value));
    let mark = (b"scheduledCompactRev".to_vec(), revision(99, 0, false));
    database(&[
        ("key", (2..2 + records).map(put).collect()),
        ("meta", vec![mark]),
    ])
}

fn check(bytes: &[u8]) -> DbReport {
    check_source(&bytes, CheckOptions::default(), &|_| ())
}

#[test]
fn every_flipped_bit_in_a_count_position_or_size_is_found() {
    let mut bytes = compacted_database(12, 900);
    assert_eq!(check(&bytes).faults, []);
    // The bucket `key` has three leaves and a branch.
    for start in (2..6).map(|page| page * PAGE_BYTES) {
        let header = PageHeader::parse(&bytes[start..]).unwrap();
        let fields = match header.kind() {
            PageKind::Branch => 0..8,
            _ => 4..16,
        };
        let table = (16..16 + 16 * usize::from(header.count))
            .filter(|offset| fields.contains(&(offset % 16)));
        for offset in (10..16).chain(table).map(|offset| start + offset) {
            for bit in 0..8 {
                bytes[offset] ^= 1 << bit;
                assert!(
                    !check(&bytes).can_be_restored_from,
                    "byte {offset}, bit {bit}"
                );
                bytes[offset] ^= 1 << bit;
            }
        }
    }
}

#[test]
fn a_leaf_that_is_read_in_pieces_is_checked_too() {
    let mut bytes = compacted_database(1, 3 << 20);
    assert_eq!(check(&bytes).faults, []);
    bytes[2 * PAGE_BYTES + 10] = 0;
    assert_eq!(check(&bytes).fault_counts["page_layout"], 1);
}
