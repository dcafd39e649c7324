// SPDX-License-Identifier: Apache-2.0

//! Tests how the kind of file at a path is detected.

use std::fs;
use std::path::Path;

use etcd_files::{DbError, FilesKind, FilesReport, InspectOptions, Verdict, inspect};
use sha2::{Digest as _, Sha256};

use crate::member::database_at;

fn inspect_path(path: &Path) -> Result<FilesReport, DbError> {
    inspect(path, &InspectOptions::default(), &|_| ())
}

fn snapshot() -> Vec<u8> {
    let mut bytes = database_at(18);
    let hash = Sha256::digest(&bytes);
    bytes.extend(hash);
    bytes
}

#[test]
fn a_snapshot_may_be_called_snap() {
    let dir = tempfile::tempdir().unwrap();
    for name in [
        "backup.snap",
        "etcd-2026-12-18.snap",
        "backup.db",
        "snapshot",
    ] {
        let path = dir.path().join(name);
        fs::write(&path, snapshot()).unwrap();
        let report = inspect_path(&path).unwrap();
        let found = (report.files, report.verdict);
        assert_eq!(found, (FilesKind::Snapshot, Verdict::Sound), "{name}");
    }
    // A directory of backups is not a data directory.
    assert!(matches!(
        inspect_path(dir.path()),
        Err(DbError::NotADataDir { .. })
    ));
}

#[test]
fn the_error_for_another_format_names_that_format() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("snapshot");
    for (head, expected) in [
        (*b"PK\x03\x04", "is a zip archive; unpack it first"),
        (
            [0x1f, 0x8b, 8, 0],
            "is compressed with gzip; unpack it first",
        ),
        (*b"text", "no database pages"),
    ] {
        for length in [head.len(), 5000, 20_000] {
            let mut bytes = head.to_vec();
            bytes.resize(length, b'x');
            fs::write(&path, bytes).unwrap();
            let error = inspect_path(&path).unwrap_err().to_string();
            assert!(error.contains(expected), "{length}: {error}");
        }
    }
}

#[test]
fn a_database_truncated_in_its_first_page_is_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    fs::write(&path, &database_at(18)[..700]).unwrap();
    assert_eq!(inspect_path(&path).unwrap().verdict, Verdict::Damaged);
}

#[cfg(unix)]
#[test]
fn a_fifo_is_rejected_without_blocking() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let mkfifo_status = std::process::Command::new("mkfifo").arg(&path).status();
    assert!(mkfifo_status.unwrap().success());
    assert!(matches!(inspect_path(&path), Err(DbError::Io { .. })));
}
