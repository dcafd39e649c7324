// SPDX-License-Identifier: Apache-2.0

//! The combined report on a database, a WAL and raft snapshots.

use serde::Serialize;

use super::database::DbReport;
use crate::fault::{FileFault, Verdict};
use crate::raft_snapshot::RaftSnapshot;
use crate::wal::WalReport;

/// The result of checking all the files at a path.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FilesReport {
    pub path: String,
    pub files: FilesKind,
    pub verdict: Verdict,
    /// The files that changed during the check, which suggests that the member is running.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changed: Vec<String>,
    /// The database or snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<DbReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wal: Option<WalReport>,
    /// The raft snapshots, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub raft_snapshots: Vec<RaftSnapshot>,
    /// Missing and leftover files, and disagreements between files.
    pub faults: Vec<FileFault>,
}

/// The kind of etcd data at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FilesKind {
    /// A database without a checksum, as in a data directory.
    Database,
    /// A snapshot with its sha256.
    Snapshot,
    /// A WAL directory or one segment.
    Wal,
    RaftSnapshot,
    DataDir,
}
