// SPDX-License-Identifier: Apache-2.0

//! Checks that small files designed to be expensive still give a report of normal size.

use etcd_files::{CheckOptions, DbReport, InspectOptions, Verdict, check_source, inspect};

use crate::member::{METADATA, record};
use crate::writer::{PAGE_BYTES, database_with_raw_page, etcd_database, key_value, revision};

const BRANCH: u16 = 1;
const LEAF: u16 = 2;

fn check(bytes: &[u8]) -> DbReport {
    check_source(&bytes, CheckOptions::default(), &|_| ())
}

/// Asserts that the report's size and the peak memory use are bounded.
fn assert_small(report: &DbReport) {
    assert_eq!(report.verdict, Verdict::Damaged);
    let text = serde_json::to_string(report).unwrap();
    assert!(text.len() < 3_000_000, "{} bytes of JSON", text.len());
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let peak_kib = peak.map_or(0, |peak| {
        peak.trim().trim_end_matches(" kB").parse::<u64>().unwrap()
    });
    assert!(peak_kib < 1024 * 1024, "{peak_kib} KiB");
}

#[test]
fn leaf_elements_that_share_a_huge_key_use_bounded_memory() {
    let count = 65_535u32;
    let key = vec![b'k'; 32_768];
    let mut content = Vec::new();
    for index in 0..count {
        for field in [0, (count - index) * 16, key.len() as u32, 0] {
            content.extend(field.to_le_bytes());
        }
    }
    content.extend(key);
    let report = check(&database_with_raw_page(LEAF, count as u16, &content));
    // Only the first element is valid.
    let others = u64::from(count) - 1;
    assert_eq!(report.fault_counts["element_out_of_bounds"], others);
    assert_small(&report);
}

#[test]
fn branch_elements_that_share_a_huge_key_use_bounded_memory() {
    let count = 12_000u32;
    let key = vec![b'k'; 32_768];
    let mut content = Vec::new();
    for index in 0..count {
        content.extend(((count - index) * 16).to_le_bytes());
        content.extend((key.len() as u32).to_le_bytes());
        // Give each child a different page id far beyond the file.
        content.extend((1_000_000 + u64::from(index)).to_le_bytes());
    }
    content.extend(key);
    let report = check(&database_with_raw_page(BRANCH, count as u16, &content));
    assert_eq!(report.fault_counts["above_high_water"], u64::from(count));
    assert_small(&report);
}

#[test]
fn conflicting_wal_metadata_is_reported_once() {
    let (mut bytes, mut crc) = (Vec::new(), 0);
    for owner in 0..10_000u32 {
        crc = record(&mut bytes, METADATA, &[0x08, owner as u8 & 1, 0x10, 9], crc);
    }
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(format!("{0:016x}-{0:016x}.wal", 0));
    std::fs::write(&path, bytes).unwrap();
    let report = inspect(&path, &InspectOptions::default(), &|_| ()).unwrap();
    assert_eq!(report.verdict, Verdict::Damaged);
    assert_eq!(report.wal.unwrap().faults.len(), 1);
}

#[test]
fn overlapping_overflow_pages_give_a_linear_number_of_faults() {
    let records = (0..12_000i64)
        .map(|n| {
            let name = format!("/registry/pods/default/pod-{n}");
            (
                revision(n + 2, 0, false),
                key_value(name.as_bytes(), n + 2, &[b'v'; 300]),
            )
        })
        .collect();
    let mut bytes = etcd_database(records);
    let pages = bytes.len() / PAGE_BYTES;
    for page in 2..pages {
        let offset = page * PAGE_BYTES;
        if bytes[offset + 8] == 2 {
            let rest = (pages - page - 1) as u32;
            bytes[offset + 12..offset + 16].copy_from_slice(&rest.to_le_bytes());
        }
    }
    let report = check(&bytes);
    let reported = report.fault_counts["multiple_references"];
    assert!(reported <= 2 * pages as u64, "{reported} of {pages} pages");
    assert_small(&report);
}
