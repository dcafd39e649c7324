// SPDX-License-Identifier: Apache-2.0

//! The fuzz targets. Each reads its input both unchanged and with repaired checksums.

use std::fs;
use std::path::Path;

use db_report::{
    CheckOptions, FilesReport, InspectOptions, SnapshotVerifier, check_file, check_source, inspect,
    parse_wal_identity,
};
use salvage::{Options, Replay, STAGED_DATABASE, Salvage};

use super::{demands, mend};

/// A target's name, and the function that receives the fuzzer's bytes.
pub type Target = (&'static str, fn(&[u8]));

/// All targets. `fuzz/fuzz_targets` has one file for each.
pub const TARGETS: [Target; 6] = [
    ("db", database),
    ("snapshot", snapshot),
    ("wal", wal),
    ("raftsnap", raft_snapshot),
    ("datadir", |bytes| {
        data_dir(bytes, |path| drop(inspect_path(path)))
    }),
    ("salvage", |bytes| data_dir(bytes, rebuild)),
];

const SEGMENT: &str = "0000000000000000-0000000000000000.wal";
const NEXT_SEGMENT: &str = "0000000000000001-0000000000000010.wal";
const RAFT_SNAPSHOT: &str = "0000000000000002-0000000000000015.snap";

fn options(threads: usize) -> CheckOptions {
    CheckOptions {
        threads,
        ..CheckOptions::default()
    }
}

/// Checks the bytes as a database in memory.
fn database(bytes: &[u8]) {
    let mended = &mend::database(bytes)[..];
    demands::assert_valid_database_report(check_source(&bytes, options(1), &|_| ()));
    if mended == bytes {
        return;
    }
    let report = check_source(&mended, options(1), &|_| ());
    // For about one input in 16, check that two threads give the same report.
    if mended.iter().fold(0u8, |sum, byte| sum.wrapping_add(*byte)) < 16 {
        assert_eq!(report, check_source(&mended, options(2), &|_| ()));
    }
    demands::assert_valid_database_report(report);
}

/// Checks that the streaming verifier and the file check compute the same SHA-256.
fn snapshot(bytes: &[u8]) {
    for bytes in [bytes.to_vec(), mend::snapshot(bytes)] {
        let mut verifier = SnapshotVerifier::default();
        bytes.chunks(1000).for_each(|chunk| verifier.push(chunk));
        let report = inspect_as_file("snapshot.db", &bytes);
        let trailer = report.and_then(|report| report.database?.trailer);
        if let (Some(trailer), Ok(sum)) = (trailer, verifier.finish()) {
            assert_eq!(sum.trailer, trailer);
        }
    }
}

/// One segment of a log.
fn wal(bytes: &[u8]) {
    for bytes in [bytes.to_vec(), mend::segment(bytes, &mut 0)] {
        inspect_as_file(SEGMENT, &bytes);
        let _ = parse_wal_identity(&bytes);
    }
}

/// One raft snapshot.
fn raft_snapshot(bytes: &[u8]) {
    inspect_as_file(RAFT_SNAPSHOT, bytes);
    inspect_as_file(RAFT_SNAPSHOT, &mend::raft_snapshot(bytes));
}

/// Builds a data directory from pieces of the form `[kind, two-byte length, content]`.
fn data_dir(bytes: &[u8], visit: fn(&Path)) {
    for is_mended in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (snap, wal) = (
            dir.path().join("member/snap"),
            dir.path().join("member/wal"),
        );
        fs::create_dir_all(&snap).unwrap();
        fs::create_dir_all(&wal).unwrap();
        let mut crc = 0;
        let mut rest = bytes;
        while let Some(([kind, low, high], content)) = rest.split_first_chunk::<3>() {
            let length = usize::from(u16::from_le_bytes([*low, *high])).min(content.len());
            let (content, next) = content.split_at(length);
            rest = next;
            let mended = |mend: &mut dyn FnMut(&[u8]) -> Vec<u8>| {
                if is_mended {
                    mend(content)
                } else {
                    content.to_vec()
                }
            };
            let (path, content) = match kind % 6 {
                0 => (snap.join("db"), mended(&mut mend::database)),
                1 => (
                    wal.join(SEGMENT),
                    mended(&mut |bytes| mend::segment(bytes, &mut crc)),
                ),
                2 => (
                    wal.join(NEXT_SEGMENT),
                    mended(&mut |bytes| mend::segment(bytes, &mut crc)),
                ),
                3 => (snap.join(RAFT_SNAPSHOT), mended(&mut mend::raft_snapshot)),
                4 => (snap.join("0000000000000015.snap.db"), content.to_vec()),
                _ => (snap.join(name(content)), content.to_vec()),
            };
            // A generated file name may be invalid.
            let _ = fs::write(path, content);
        }
        visit(dir.path());
    }
}

/// Whatever a salvage reads, the databases that it writes must be sound.
fn rebuild(path: &Path) {
    let assert_sound = |path: &Path| {
        let report = check_file(path, options(1), &|_| ()).unwrap();
        assert!(report.can_be_restored_from, "{:?}", report.faults);
    };
    let output = tempfile::tempdir().unwrap();
    for replay in [Replay::Possible, Replay::Impossible] {
        let salvage_options = Options {
            replay,
            auth_was_off: true,
        };
        // Refusing the input is acceptable.
        let Ok(mut salvage) = Salvage::read(&[path.to_owned()], salvage_options, &|_| ()) else {
            continue;
        };
        if salvage.needs_replay() {
            salvage.stage(output.path(), &|_| ()).unwrap();
            assert_sound(&output.path().join(STAGED_DATABASE));
        } else {
            let snapshot = output.path().join("snapshot.db");
            salvage.finish(None, &snapshot, Some(1), &|_| ()).unwrap();
            assert_sound(&snapshot);
        }
        salvage.retry();
    }
}

/// Derives a file name from arbitrary bytes, usually with a suffix that the check recognizes.
fn name(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes.get(..40).unwrap_or(bytes));
    let end = [".snap", ".broken", ".snap.db", ""][bytes.len() % 4];
    format!("{}{end}", text.replace(['/', '\0'], "_"))
}

fn inspect_as_file(name: &str, bytes: &[u8]) -> Option<FilesReport> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(name);
    fs::write(&path, bytes).unwrap();
    inspect_path(&path)
}

fn inspect_path(path: &Path) -> Option<FilesReport> {
    let inspect_options = InspectOptions {
        check: options(1),
        wal_dir: None,
    };
    // An error is acceptable, but a panic is not.
    let report = inspect(path, &inspect_options, &|_| ()).ok()?;
    demands::assert_valid_report(&report);
    Some(report)
}
