// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::path::Path;

use db_report::{
    CheckOptions, FilesReport, InspectOptions, SnapshotVerifier, check_file, check_source, inspect,
    wal_identity_of,
};
use salvage::{Options, Replay, STAGED_DATABASE, Salvage};

use super::{demands, mend};

/// A name and what is done with any bytes.
pub type Target = (&'static str, fn(&[u8]));

/// All of them; `fuzz/fuzz_targets` has one file for each.
pub const TARGETS: [Target; 6] = [
    ("db", database),
    ("snapshot", snapshot),
    ("wal", wal),
    ("raftsnap", raft_snapshot),
    ("datadir", |bytes| data_dir(bytes, |path| drop(look(path)))),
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

/// Pages in memory, as they are and with heads that count as valid.
fn database(bytes: &[u8]) {
    let mended = &mend::database(bytes)[..];
    demands::of_database(check_source(&bytes, options(1), &|_| ()));
    if mended == bytes {
        return;
    }
    let report = check_source(&mended, options(1), &|_| ());
    // Now and then with two threads, which must come to the same.
    if mended.iter().fold(0u8, |sum, byte| sum.wrapping_add(*byte)) < 16 {
        assert_eq!(report, check_source(&mended, options(2), &|_| ()));
    }
    demands::of_database(report);
}

/// A file with a sha256 at its end, which streams in and is then looked at.
fn snapshot(bytes: &[u8]) {
    for bytes in [bytes.to_vec(), mend::snapshot(bytes)] {
        let mut verifier = SnapshotVerifier::default();
        bytes.chunks(1000).for_each(|chunk| verifier.push(chunk));
        let report = look_at("snapshot.db", &bytes);
        let trailer = report.and_then(|report| report.database?.trailer);
        if let (Some(trailer), Ok(sum)) = (trailer, verifier.finish()) {
            assert_eq!(sum.trailer, trailer);
        }
    }
}

/// One segment of a log.
fn wal(bytes: &[u8]) {
    for bytes in [bytes.to_vec(), mend::segment(bytes, &mut 0)] {
        look_at(SEGMENT, &bytes);
        let _ = wal_identity_of(&bytes);
    }
}

/// One raft snapshot.
fn raft_snapshot(bytes: &[u8]) {
    look_at(RAFT_SNAPSHOT, bytes);
    look_at(RAFT_SNAPSHOT, &mend::raft_snapshot(bytes));
}

/// A whole data dir, of pieces `[kind, length of two bytes, content]`.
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
            // Not every name is one.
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
        let choices = Options {
            replay,
            auth_was_off: true,
        };
        // A refusal is an answer too.
        let Ok(mut salvage) = Salvage::read(&[path.to_owned()], choices, &|_| ()) else {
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

/// A name of a file made of any bytes, with an end that is looked at.
fn name(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes.get(..40).unwrap_or(bytes));
    let end = [".snap", ".broken", ".snap.db", ""][bytes.len() % 4];
    format!("{}{end}", text.replace(['/', '\0'], "_"))
}

fn look_at(name: &str, bytes: &[u8]) -> Option<FilesReport> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(name);
    fs::write(&path, bytes).unwrap();
    look(&path)
}

fn look(path: &Path) -> Option<FilesReport> {
    let looked = InspectOptions {
        check: options(1),
        wal_dir: None,
    };
    // An error is an answer too; a panic is none.
    let report = inspect(path, &looked, &|_| ()).ok()?;
    demands::of_files(&report);
    Some(report)
}
