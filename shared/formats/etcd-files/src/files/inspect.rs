// SPDX-License-Identifier: Apache-2.0

//! Runs every check that applies to the files at a path, and combines the results in one report.

use std::path::{Path, PathBuf};

use super::agreement::{CheckedFiles, find_disagreements, newest_usable_snapshot};
use super::file_versions::FileVersions;
use super::layout::{Files, find_files, snapshot_database_index, sorted_file_names};
use super::snapshot_database::check_snapshot_database;
use crate::database::CheckOptions;
use crate::error::DbError;
use crate::fault::{FileFault, FileFaultKind, Severity, Verdict};
use crate::file::check_file;
use crate::history::compare_with_log;
use crate::meta_pages::looks_like_bbolt;
use crate::raft_snapshot::{RaftSnapshot, read_snapshot};
use crate::report::{FilesKind, FilesReport};
use crate::source::{FileSource, Source as _};
use crate::wal::{WalChecker, check_wal, parse_segment_name};
use crate::{CheckPhase, Progress};

#[derive(Clone, Debug, Default)]
pub struct InspectOptions {
    pub check: CheckOptions,
    /// The WAL's directory, if it is outside the data directory.
    pub wal_dir: Option<PathBuf>,
}

/// Returns the size of the database at `path`, as the total for a progress bar.
pub fn database_file_size(path: &Path) -> Option<u64> {
    let database = find_files(path, /* wal_dir */ None).ok()?.database?;
    Some(std::fs::metadata(database).ok()?.len())
}

/// Checks a `db` file, a snapshot, a WAL, a raft snapshot or a whole data directory. Fails if the
/// path cannot be opened or holds no etcd data.
pub fn inspect(
    path: &Path,
    options: &InspectOptions,
    progress: &(dyn Fn(Progress) + Sync),
) -> Result<FilesReport, DbError> {
    let files = find_files(path, options.wal_dir.as_deref())?;
    let mut report = empty_report(path, files.kind);
    if let Some(single) = &files.single_file {
        check_single_file(single, &mut report)?;
    } else {
        let before = FileVersions::read(&files);
        check_all_files(&files, options, progress, &mut report)?;
        report.changed = before.changed_files(&FileVersions::read(&files));
    }
    report.verdict = verdict(&report);
    Ok(report)
}

/// Checks a member's `snap` and `wal` directories, either of which may be missing. Unlike
/// [`inspect`], it judges what it read even if a running member has changed the files since.
pub(crate) fn inspect_member(snap_dir: &Path, wal_dir: &Path) -> Result<FilesReport, DbError> {
    let files = Files {
        kind: FilesKind::DataDir,
        database: Some(snap_dir.join("db")).filter(|path| path.is_file()),
        snap_dir: Some(snap_dir.to_owned()),
        wal_dir: wal_dir.is_dir().then(|| wal_dir.to_owned()),
        is_member: true,
        single_file: None,
    };
    let mut report = empty_report(snap_dir, files.kind);
    let mut options = InspectOptions::default();
    options.check.measures_loss = false;
    check_all_files(&files, &options, &|_| {}, &mut report)?;
    if let Some(database) = &mut report.database {
        database.changed_while_read = false;
        database.update_verdict();
    }
    report.verdict = verdict(&report);
    Ok(report)
}

fn open_file(path: &Path) -> Result<FileSource, DbError> {
    FileSource::open(path).map_err(|error| DbError::io(path, error))
}

pub(super) fn empty_report(path: &Path, files: FilesKind) -> FilesReport {
    FilesReport {
        path: path.display().to_string(),
        files,
        verdict: Verdict::Unknown,
        changed: Vec::new(),
        database: None,
        wal: None,
        raft_snapshots: Vec::new(),
        faults: Vec::new(),
    }
}

fn check_single_file(path: &Path, report: &mut FilesReport) -> Result<(), DbError> {
    let file = open_file(path)?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if report.files == FilesKind::RaftSnapshot {
        report.raft_snapshots.push(read_snapshot(&name, &file));
    } else {
        let mut checker = WalChecker::default();
        let segment = checker.check_segment(&name, &file, /* is_last */ true);
        // Skip `WalChecker::finish`, whose checks need all segments.
        report.wal = Some(checker.into_report(vec![segment]));
    }
    Ok(())
}

/// Checks the database, the raft snapshots and the WAL, and then compares them with each other. If `files` has no
/// database, the one in `report` is compared.
pub(super) fn check_all_files(
    files: &Files,
    options: &InspectOptions,
    progress: &(dyn Fn(Progress) + Sync),
    report: &mut FilesReport,
) -> Result<(), DbError> {
    if let Some(path) = &files.database {
        let file = open_file(path)?;
        if files.kind != FilesKind::DataDir && !looks_like_bbolt(&file) {
            return Err(DbError::NotEtcd {
                path: path.clone(),
                why: describe_other_format(&file).to_owned(),
            });
        }
        report.database = Some(check_file(path, options.check, progress)?);
    }
    let snapshot_databases = match &files.snap_dir {
        Some(dir) => read_snap_dir(dir, report)?,
        None => Vec::new(),
    };
    let start_index = check_wal_from_snapshot(files, progress, report)?;
    if files.kind == FilesKind::DataDir {
        // If the database is behind the snapshot, etcd will use that snapshot's `.snap.db`, so check it too.
        if let (Some(dir), Some(index)) = (&files.snap_dir, start_index)
            && snapshot_databases.contains(&index)
            && consistent_index(report).is_none_or(|applied| applied < index)
        {
            let fault = check_snapshot_database(dir, index, options.check, progress);
            report.faults.extend(fault);
        }
        let faults = find_disagreements(&CheckedFiles {
            database: report.database.as_ref(),
            wal: report.wal.as_ref(),
            start_index,
            snapshots: match etcd_reads_snap_files(report) {
                true => &report.raft_snapshots,
                false => &[],
            },
            snapshot_databases: &snapshot_databases,
        });
        report.faults.extend(faults);
    }
    Ok(())
}

/// Checks the WAL from the raft snapshot at which etcd would start, and compares the database with
/// it. Returns the index of that snapshot, if there is one.
fn check_wal_from_snapshot(
    files: &Files,
    progress: &(dyn Fn(Progress) + Sync),
    report: &mut FilesReport,
) -> Result<Option<u64>, DbError> {
    let newest_snapshot = newest_usable_snapshot(&report.raft_snapshots);
    let mut snapshot_index = newest_snapshot.and_then(|snapshot| snapshot.index);
    let Some(dir) = &files.wal_dir else {
        if files.is_member {
            let fault = FileFault::new(FileFaultKind::WalMissing);
            report.faults.push(fault);
        }
        return Ok(snapshot_index);
    };
    // The starting index is unknown if only a WAL was given, and 0 if the member has no snapshot.
    let start = (files.kind != FilesKind::Wal).then_some(snapshot_index.unwrap_or(0));
    progress(Progress::PhaseStarted {
        phase: CheckPhase::Log,
        bytes: total_segment_bytes(dir),
    });
    let check = |start| check_wal(dir, start, progress).map_err(|error| DbError::io(dir, error));
    let mut wal = check(start)?;
    let wal_snapshot_index = wal.committed_snapshots().max();
    // etcd 3.7 ignores `.snap` files and starts from the WAL's latest snapshot record, so repeat the check
    // from that record. In a damaged WAL, the latest record may be unreadable. The record that was found is
    // then used only if it is newer than `start`.
    let is_record_trusted = wal_snapshot_index > start || wal.verdict != Verdict::Damaged;
    if !etcd_reads_snap_files(report) && wal_snapshot_index != start && is_record_trusted {
        snapshot_index = wal_snapshot_index;
        wal = check(Some(wal_snapshot_index.unwrap_or(0)))?;
    }
    // A member that received a snapshot when it joined keeps a first segment that is named after entry 0.
    if let Some(first) = wal.first_entry
        && files.kind == FilesKind::DataDir
        && !wal.has_damage_in_needed_segments()
        && first.index.saturating_sub(1) > snapshot_index.unwrap_or(0)
    {
        let fault = FileFault::new(FileFaultKind::StartMissing {
            snapshot_index: snapshot_index.unwrap_or(0),
            first_index: first.index,
        });
        report
            .faults
            .push(fault.with_messages(&["slice bounds out of range"]));
    }
    if let (Some(path), Some(database)) = (&files.database, &mut report.database) {
        let file = open_file(path)?;
        let open = |name: &str| FileSource::open(&dir.join(name));
        compare_with_log(&file, database, &wal, open, progress);
    }
    report.wal = Some(wal);
    Ok(snapshot_index)
}

/// Adds the raft snapshots and leftover files to `report`. Returns the indexes of the `.snap.db` files.
fn read_snap_dir(dir: &Path, report: &mut FilesReport) -> Result<Vec<u64>, DbError> {
    let mut snapshot_databases = Vec::new();
    for name in sorted_file_names(dir)? {
        if name.ends_with(".snap") {
            let snapshot = match FileSource::open(&dir.join(&name)) {
                Ok(file) => read_snapshot(&name, &file),
                Err(error) => RaftSnapshot::unusable(&name, FileFault::unreadable(&name, error)),
            };
            report.raft_snapshots.push(snapshot);
        } else if let Some(index) = snapshot_database_index(&name) {
            snapshot_databases.push(index);
        } else if name.ends_with(".broken") || name.starts_with("db.tmp") {
            let fault = FileFault::new(FileFaultKind::LeftOver);
            report.faults.push(fault.in_file(&name));
        }
    }
    if !etcd_reads_snap_files(report) {
        let snapshots = report.raft_snapshots.iter_mut();
        for fault in snapshots.filter_map(|snapshot| snapshot.fault.as_mut()) {
            fault.severity = Severity::Warning;
            fault.words += "; etcd 3.7 and later start without this file";
            fault.etcd_says.clear();
        }
    }
    Ok(snapshot_databases)
}

/// Explains why a file is not a database. Rancher and k3s compress their snapshots.
fn describe_other_format(file: &FileSource) -> &'static str {
    let mut head = [0; 4];
    if file.read_exact_at(0, &mut head).is_err() {
        return "it is too short";
    }
    match head {
        [b'P', b'K', 3, 4] => "it is a zip archive; unpack it first",
        [0x1f, 0x8b, ..] => "it is compressed with gzip; unpack it first",
        [0x28, 0xb5, 0x2f, 0xfd] => "it is compressed with zstd; unpack it first",
        _ => "it contains no database pages",
    }
}

/// Whether etcd starts from a `.snap` file. From 3.7, it uses the WAL's latest snapshot record.
fn etcd_reads_snap_files(report: &FilesReport) -> bool {
    let minor = || {
        let identity = &report.database.as_ref()?.state.as_ref()?.identity;
        let version = identity.storage_version.as_ref()?;
        version.split('.').nth(1)?.parse::<u32>().ok()
    };
    minor().is_none_or(|minor| minor < 7)
}

fn consistent_index(report: &FilesReport) -> Option<u64> {
    let state = report.database.as_ref()?.state.as_ref()?;
    state.identity.consistent_index
}

fn total_segment_bytes(dir: &Path) -> u64 {
    let names = sorted_file_names(dir).unwrap_or_default();
    let stats = names
        .iter()
        .filter(|name| parse_segment_name(name).is_some())
        .filter_map(|name| std::fs::metadata(dir.join(name)).ok());
    stats.map(|stat| stat.len()).sum()
}

/// Returns the worst verdict of the database, the WAL, the raft snapshots and their comparison.
pub(super) fn verdict(report: &FilesReport) -> Verdict {
    let database = report.database.as_ref().map(|database| database.verdict);
    // If the files changed during the check, any fault may be an effect of timing.
    if database == Some(Verdict::Unknown) || !report.changed.is_empty() {
        return Verdict::Unknown;
    }
    let wal = report.wal.as_ref().map(|wal| wal.verdict);
    // Only the newest raft snapshot can make the verdict worse than a warning.
    let snapshots = &report.raft_snapshots;
    let has_faulty_snapshot = snapshots.iter().any(|file| file.fault.is_some());
    let snapshot_warning = has_faulty_snapshot.then_some(Verdict::Warning);
    let newest_snapshot_fault = snapshots.last().and_then(|file| file.fault.as_ref());
    let faults = report.faults.iter().chain(newest_snapshot_fault);
    let from_faults = Verdict::from_worst_severity(faults.map(|fault| fault.severity).max());
    let others = [database, wal, snapshot_warning].into_iter().flatten();
    others.fold(from_faults, Verdict::max)
}
