// SPDX-License-Identifier: Apache-2.0

//! Checks that a member's database, WAL and raft snapshots are consistent with each other.

use crate::fault::{FileFault, FileFaultKind, Verdict};
use crate::raft_snapshot::RaftSnapshot;
use crate::report::DbReport;
use crate::wal::WalReport;

pub(crate) struct CheckedFiles<'a> {
    pub(crate) database: Option<&'a DbReport>,
    pub(crate) wal: Option<&'a WalReport>,
    /// The index of the snapshot that the member starts from.
    pub(crate) start_index: Option<u64>,
    /// The snapshot files that etcd reads.
    pub(crate) snapshots: &'a [RaftSnapshot],
    /// The indexes of the existing `.snap.db` files.
    pub(crate) snapshot_databases: &'a [u64],
}

/// Compares database, log and raft snapshots as etcd does when it starts. A fault's `messages` are the errors
/// that etcd would then log.
pub(crate) fn find_disagreements(files: &CheckedFiles<'_>) -> Vec<FileFault> {
    let mut faults = Vec::new();
    let newest = newest_usable_snapshot(files.snapshots);
    let Some(database) = files.database else {
        if files.wal.is_some_and(|wal| !wal.segments.is_empty()) {
            let fault = FileFault::new(FileFaultKind::DatabaseMissing);
            let messages = [
                "of the backend is missing",
                "failed to find database snapshot file",
            ];
            // etcd notices the missing database only if it has a raft snapshot to start from.
            faults.push(if newest.is_some() {
                fault.with_messages(&messages)
            } else {
                fault
            });
        }
        return faults;
    };
    let consistent_index = match database
        .state
        .as_ref()
        .map(|it| it.identity.consistent_index)
    {
        Some(Some(index)) => index,
        // etcd creates a database without an index in place of a missing one, even if it then fails to start.
        Some(None) if database.verdict != Verdict::Damaged => 0,
        _ => return faults,
    };
    // etcd replaces a database that is behind the snapshot with that snapshot's `.snap.db`.
    if let Some(snapshot) = files.start_index
        && snapshot > consistent_index
        && !files.snapshot_databases.contains(&snapshot)
    {
        let kind = FileFaultKind::SnapshotDatabaseMissing {
            index: snapshot,
            consistent_index,
        };
        let messages = [
            "failed to find database snapshot file",
            "snap: snapshot file doesn't exist",
            "recovering backend from snapshot error",
        ];
        faults.push(FileFault::new(kind).with_messages(&messages));
    }
    if let Some(wal) = files.wal {
        faults.extend(check_database_against_wal(consistent_index, wal));
        if let Some(snapshot) = newest
            && !wal.has_damage_in_needed_segments()
        {
            faults.extend(check_snapshot_is_in_wal(snapshot, files.snapshots, wal));
        }
    }
    faults
}

/// The newest raft snapshot whose file can be read.
pub(crate) fn newest_usable_snapshot(snapshots: &[RaftSnapshot]) -> Option<&RaftSnapshot> {
    snapshots.iter().rfind(|snapshot| snapshot.index.is_some())
}

/// Reports a database that is ahead of the WAL. Skips a damaged WAL, whose true end is unknown.
fn check_database_against_wal(consistent_index: u64, wal: &WalReport) -> Option<FileFault> {
    if wal.has_damage_in_needed_segments() || wal.segments.is_empty() {
        return None;
    }
    let last = wal.last_entry.map_or(0, |last| last.index);
    let last_index = last.max(wal.last_snapshot.map_or(0, |snapshot| snapshot.index));
    (consistent_index > last_index).then(|| {
        FileFault::new(FileFaultKind::DatabaseAheadOfWal {
            consistent_index,
            last_index,
        })
    })
}

/// Reports a raft snapshot that the log does not record. A crash can cause this, because etcd
/// writes the file before the record (`SaveSnap` in etcdserver/storage.go).
fn check_snapshot_is_in_wal(
    newest: &RaftSnapshot,
    snapshots: &[RaftSnapshot],
    wal: &WalReport,
) -> Option<FileFault> {
    let is_in_wal = |snapshot: &RaftSnapshot| {
        let mut recorded = wal.snapshots.iter();
        recorded.any(|record| {
            Some(record.index) == snapshot.index && Some(record.term) == snapshot.term
        })
    };
    if is_in_wal(newest) {
        return None;
    }
    let starts_at_entry_one = wal.first_entry.is_some_and(|first| first.index <= 1);
    // etcd skips the unrecorded snapshot if it can start from entry 1 or from an older snapshot.
    let is_passed_over = starts_at_entry_one || snapshots.iter().any(is_in_wal);
    let kind = FileFaultKind::SnapshotNotInWal {
        index: newest.index.unwrap_or(0),
        is_passed_over,
    };
    let fault = FileFault::new(kind).in_file(&newest.name);
    Some(if is_passed_over {
        fault
    } else {
        fault.with_messages(&["wal: snapshot not found", "wal: file not found"])
    })
}
