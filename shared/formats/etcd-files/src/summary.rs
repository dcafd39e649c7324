// SPDX-License-Identifier: Apache-2.0

//! What a recovery needs to know about a member's files. A summary holds no client data, so it can be
//! made on the node and sent to the workstation in place of the files.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::contents::V2Keys;
use crate::files::inspect_member;
use crate::{
    DbError, DbReport, FileFaultKind, FileSource, FilesReport, Identity, RecentRecords,
    SegmentReport, Severity, Trailer, Verdict, WalHistory, WalIdentity, WalReplay, WalReport,
    WalScan, check_wal,
};

/// The result of checking a member's database, WAL and raft snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSummary {
    /// Whether no file is damaged and the files agree with each other.
    pub is_sound: bool,
    pub database: Option<DatabaseSummary>,
    /// `None` if the database is missing, damaged or being written.
    pub recent_records: Option<RecentRecords>,
    pub log: Option<LogSummary>,
    pub v2_keys: V2Keys,
    /// The faults outside the database that affect the member's next start, as sentences.
    pub problems: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseSummary {
    /// Whether no page is damaged and the checksum, if there is one, matches.
    pub is_sound: bool,
    pub has_checksum: bool,
    pub file_bytes: u64,
    /// The size without the space that bbolt has preallocated.
    pub used_bytes: u64,
    pub identity: Option<Identity>,
    pub revision: Option<i64>,
    /// The revision of the last record, which a compaction can leave below `revision`.
    pub last_record: Option<i64>,
    /// The hash of all keys and values, as `etcdutl snapshot status` prints it.
    pub hash: Option<u32>,
    pub fault_kinds: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogSummary {
    pub identity: Option<WalIdentity>,
    pub segments: Vec<SegmentReport>,
    pub ending: Ending,
    pub history: WalHistory,
    /// How to replay a copy of the WAL to its last entry. `None` if the WAL is empty or damaged.
    pub replay: Option<WalReplay>,
}

/// How a WAL ends, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Ending {
    Clean,
    /// The last write is incomplete, which is normal after a crash.
    Torn,
    /// The WAL has lost entries at its end.
    Cut,
    /// A record is damaged, so etcd cannot read the WAL.
    Damaged,
}

impl MemberSummary {
    /// Checks the files in a member's `snap` and `wal` directories.
    ///
    /// # Errors
    /// A directory or the database cannot be opened, or the WAL is rewritten during the check.
    pub fn read(snap_dir: &Path, wal_dir: &Path) -> Result<Self, DbError> {
        let report = inspect_member(snap_dir, wal_dir)?;
        let log = |wal| LogSummary::read(wal_dir, wal, &report);
        let log_faults = report.wal.iter().flat_map(|wal| &wal.faults);
        // `is_before_start` marks a fault in a WAL segment that the member no longer needs.
        let problems = (log_faults.chain(&report.faults))
            .filter(|fault| !fault.is_before_start && fault.severity > Severity::Note);
        Ok(Self {
            is_sound: report.verdict <= Verdict::Warning,
            database: report.database.as_ref().map(DatabaseSummary::from),
            recent_records: recent_records(&snap_dir.join("db"), &report),
            log: report.wal.as_ref().map(log).transpose()?,
            v2_keys: V2Keys::read(Some(snap_dir), Some(wal_dir)),
            problems: problems.map(|fault| fault.words.clone()).collect(),
        })
    }
}

fn recent_records(path: &Path, files: &FilesReport) -> Option<RecentRecords> {
    let database = files.database.as_ref()?;
    if database.verdict > Verdict::Warning {
        return None;
    }
    RecentRecords::read(&FileSource::open(path).ok()?, database.state.as_ref()?)
}

impl From<&DbReport> for DatabaseSummary {
    fn from(report: &DbReport) -> Self {
        let state = report.state.as_ref();
        let content = state.and_then(|state| state.content.as_ref());
        Self {
            is_sound: report.verdict <= Verdict::Warning
                && content.is_some()
                && report.trailer.as_ref().is_none_or(Trailer::matches),
            has_checksum: report.trailer.is_some(),
            file_bytes: report.file_bytes,
            used_bytes: state.map_or(0, |state| state.sizes.db_bytes),
            identity: state.map(|state| state.identity.clone()),
            revision: content.map(|content| content.current_revision),
            last_record: content.and_then(|content| content.last_revision),
            hash: state.and_then(|state| state.snapshot_status_hash),
            fault_kinds: report.fault_counts.keys().cloned().collect(),
        }
    }
}

impl LogSummary {
    fn read(directory: &Path, wal: &WalReport, files: &FilesReport) -> Result<Self, DbError> {
        let scan = WalScan::read(directory, wal).map_err(|error| DbError::io(directory, error))?;
        Ok(Self {
            identity: wal.identity,
            segments: wal.segments.clone(),
            ending: Ending::from_faults(wal, files),
            replay: WalReplay::plan(&scan, wal, &files.raft_snapshots),
            history: scan.history,
        })
    }
}

impl Ending {
    fn from_faults(wal: &WalReport, files: &FilesReport) -> Self {
        if wal.has_damage_in_needed_segments() {
            return Self::Damaged;
        }
        let mut fault_kinds = files.faults.iter().map(|fault| &fault.kind);
        if fault_kinds.any(|kind| matches!(kind, FileFaultKind::DatabaseAheadOfWal { .. })) {
            return Self::Cut;
        }
        let faults = wal.faults.iter().filter(|fault| !fault.is_before_start);
        // Any fault other than the remains of an interrupted write counts as lost entries.
        let endings = faults.map(|fault| match fault.kind {
            FileFaultKind::TornTail | FileFaultKind::BytesBehindEnd => Self::Torn,
            _ => Self::Cut,
        });
        endings.max().unwrap_or(Self::Clean)
    }

    /// Whether the WAL has every entry that etcd finished writing.
    pub fn has_all_entries(self) -> bool {
        matches!(self, Self::Clean | Self::Torn)
    }
}

/// The history of the WAL in `directory`, or `None` if its check finds more than harmless notes.
///
/// # Errors
/// The WAL cannot be read, or is rewritten during the check.
pub fn sound_history(directory: &Path) -> Result<Option<WalHistory>, DbError> {
    let read = || {
        let report = check_wal(directory, /* start_index */ None, &|_progress| {})?;
        let scan = WalScan::read(directory, &report)?;
        Ok((report.verdict == Verdict::Sound).then_some(scan.history))
    };
    read().map_err(|error: std::io::Error| DbError::io(directory, error))
}
