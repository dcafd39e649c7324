// SPDX-License-Identifier: Apache-2.0

//! Finds out which of etcd's files a path holds.

use std::fs;
use std::path::{Path, PathBuf};

use crate::error::DbError;
use crate::report::FilesKind;
use crate::snapshot::has_trailer;
use crate::wal::{parse_hex, parse_segment_name};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    pub kind: FilesKind,
    pub database: Option<PathBuf>,
    /// The directory for the database and raft snapshots, which may not exist.
    pub snap_dir: Option<PathBuf>,
    pub wal_dir: Option<PathBuf>,
    /// Whether the path is a member's directory, which must have a WAL.
    pub is_member: bool,
    /// A single segment or raft snapshot.
    pub single_file: Option<PathBuf>,
}

/// Identifies `path` as a data directory, its `member` or `member/snap` directory, a WAL directory
/// or a single file. `wal_dir` is etcd's `--wal-dir`.
pub fn find_files(path: &Path, wal_dir: Option<&Path>) -> Result<Files, DbError> {
    let stat = fs::metadata(path).map_err(|error| DbError::io(path, error))?;
    let mut files = Files {
        kind: FilesKind::DataDir,
        database: None,
        snap_dir: None,
        wal_dir: wal_dir.map(Path::to_owned),
        is_member: false,
        single_file: None,
    };
    if !stat.is_dir() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if parse_segment_name(&name).is_some() {
            files.kind = FilesKind::Wal;
            files.single_file = Some(path.to_owned());
        } else if is_raft_snapshot(&name) {
            files.kind = FilesKind::RaftSnapshot;
            files.single_file = Some(path.to_owned());
        } else {
            files.kind = if has_trailer(stat.len()) {
                FilesKind::Snapshot
            } else {
                FilesKind::Database
            };
            files.database = Some(path.to_owned());
        }
        return Ok(files);
    }
    let member = path.join("member");
    let member = if member.is_dir() {
        member
    } else {
        path.to_owned()
    };
    let snap = member.join("snap");
    let wal = member.join("wal");
    if snap.is_dir() || wal.is_dir() {
        files.is_member = true;
        files.snap_dir = Some(snap.clone());
        files.wal_dir = files.wal_dir.or_else(|| wal.is_dir().then_some(wal));
    } else if has_entry(path, |name| parse_segment_name(name).is_some())? {
        files.kind = FilesKind::Wal;
        files.wal_dir = Some(path.to_owned());
        return Ok(files);
    } else if path.join("db").is_file() || has_entry(path, is_raft_snapshot)? {
        files.snap_dir = Some(path.to_owned());
    } else {
        return Err(DbError::NotADataDir {
            path: path.to_owned(),
        });
    }
    let database = files.snap_dir.as_ref().map(|snap| snap.join("db"));
    files.database = database.filter(|db| db.is_file());
    Ok(files)
}

/// The names in a directory, sorted; a missing directory has none.
pub fn sorted_file_names(dir: &Path) -> Result<Vec<String>, DbError> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(DbError::io(dir, error)),
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.map_err(|error| DbError::io(dir, error))?;
        names.push(entry.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

fn has_entry(dir: &Path, matches_name: impl Fn(&str) -> bool) -> Result<bool, DbError> {
    let names = sorted_file_names(dir)?;
    Ok(names.iter().any(|name| matches_name(name)))
}

/// Parses the index in `<16 hex digits>.snap.db`.
pub fn snapshot_database_index(name: &str) -> Option<u64> {
    parse_hex(name.strip_suffix(".snap.db")?)
}

/// Matches `<term>-<index>.snap`. The extension is not enough, because backups often use it too.
pub fn is_raft_snapshot(name: &str) -> bool {
    raft_snapshot_position(name).is_some()
}

/// Parses the term and the index in `<term>-<index>.snap`.
pub fn raft_snapshot_position(name: &str) -> Option<(u64, u64)> {
    let (term, index) = name.strip_suffix(".snap")?.split_once('-')?;
    parse_hex(term).zip(parse_hex(index))
}
