// SPDX-License-Identifier: Apache-2.0

//! Checks a database or snapshot on disk, including the SHA-256 trailer that ends a snapshot.

use std::path::Path;
use std::thread::Builder;

use super::database::{CheckOptions, check_source};
use super::error::DbError;
use super::fault::{Fault, FaultKind, Verdict};
use super::meta_pages::read_metas;
use super::progress::Progress;
use super::report::DbReport;
use super::snapshot::{Trailer, compute_trailer, has_trailer};
use super::source::{FileSource, PrefixSource, Source as _};

/// Checks a `db` file or a snapshot. A snapshot's SHA-256 is computed on a separate thread.
pub fn check_file(
    path: &Path,
    options: CheckOptions,
    progress: &(dyn Fn(Progress) + Sync),
) -> Result<DbReport, DbError> {
    check_file_and_trailer(path, options, None, progress)
}

/// Checks a snapshot whose checksum was computed while it was written.
pub fn check_streamed(path: &Path, trailer: Trailer) -> Result<DbReport, DbError> {
    check_file_and_trailer(path, CheckOptions::default(), Some(trailer), &|_| {})
}

/// Checks the database, and hashes a snapshot unless `known_trailer` already has the result.
fn check_file_and_trailer(
    path: &Path,
    options: CheckOptions,
    known_trailer: Option<Trailer>,
    progress: &(dyn Fn(Progress) + Sync),
) -> Result<DbReport, DbError> {
    let file = FileSource::open(path).map_err(|error| DbError::io(path, error))?;
    let metas_before = read_metas(&file);
    let is_snapshot = has_trailer(file.len());
    let bytes = if is_snapshot {
        // The trailer's 32 bytes are not part of the database.
        file.len().saturating_sub(32)
    } else {
        file.len()
    };
    let database = PrefixSource {
        source: &file,
        bytes,
    };
    let (mut report, trailer) = std::thread::scope(|scope| {
        let hash = || compute_trailer(&file);
        let needs_hash = is_snapshot && known_trailer.is_none();
        let spawned = needs_hash.then(|| Builder::new().spawn_scoped(scope, hash));
        let report = check_source(&database, options, progress);
        let trailer = match spawned {
            None => known_trailer,
            Some(Ok(thread)) => match thread.join() {
                Ok(computed) => computed.ok(),
                Err(panic) => std::panic::resume_unwind(panic),
            },
            Some(Err(_spawn_error)) => hash().ok(),
        };
        (report, trailer)
    });
    report.file_bytes = file.len();
    if let Some(trailer) = &trailer
        && !trailer.matches()
    {
        let kind = FaultKind::SnapshotHash {
            stored: trailer.stored_sha256.clone(),
            computed: trailer.computed_sha256.clone(),
        };
        report.add_fault(Fault::new(kind, None, bytes));
    }
    // etcd ignores the space after the last page of its own database, but `snapshot restore` does not.
    if let Some(state) = &report.state
        && !is_snapshot
        && !path.ends_with("snap/db")
        && bytes > state.sizes.db_bytes
        && bytes % 512 != 0
    {
        let extra_bytes = bytes - state.sizes.db_bytes;
        report.add_fault(Fault::new(
            FaultKind::SnapshotLength { extra_bytes },
            None,
            state.sizes.db_bytes,
        ));
    }
    report.trailer = trailer;
    let has_changed = file
        .has_changed()
        .map_err(|error| DbError::io(path, error))?;
    report.changed_while_read = has_changed || read_metas(&file) != metas_before;
    report.update_verdict();
    if is_snapshot && report.trailer.is_none() && report.verdict != Verdict::Damaged {
        // A snapshot is not sound unless its checksum was verified.
        report.verdict = Verdict::Unknown;
        report.can_be_restored_from = false;
    }
    Ok(report)
}
