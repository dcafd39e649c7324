// SPDX-License-Identifier: Apache-2.0

//! Writes snapshots in the format of `etcdctl snapshot save`: a database, followed by its SHA-256.

use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::path::Path;

use cli::system::private_file;
use etcd_files::format::Revision;
use etcd_files::{CheckPhase, Progress, Source as _};

use crate::ProgressCallback;
use crate::bolt::{BoltFile, BoltWriter, BucketRecords, BucketWriter};
use crate::buckets::SCHEDULED_COMPACTION;
use crate::error::SalvageError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alarms {
    Keep,
    Clear,
}

/// Copies a sound database or snapshot to a new snapshot whose revision is raised to `revision` and
/// marked as compacted, as `etcdutl snapshot restore --bump-revision --mark-compacted` does.
///
/// Like that command, it drops the old members. The restore of etcd 3.4 would keep them in the
/// database, where they return after an upgrade.
///
/// # Errors
/// `from` is damaged or has already reached `revision`, or `to` cannot be written.
pub fn write_bumped_snapshot(
    from: &Path,
    to: &Path,
    revision: i64,
    alarms: Alarms,
    progress: ProgressCallback<'_>,
) -> Result<(), SalvageError> {
    let bolt = BoltFile::open(from).map_err(SalvageError::reading(from))?;
    let buckets = bolt.buckets().map_err(SalvageError::reading(from))?;
    progress(Progress::PhaseStarted {
        phase: CheckPhase::Writing,
        bytes: bolt.source.len(),
    });
    let bump = Revision::first_of(revision).to_bytes();
    write_snapshot(to, |writer| {
        for (name, bucket) in &buckets {
            match name.as_slice() {
                b"members" | b"members_removed" => {
                    writer.write_small_bucket(name, &BucketRecords::new())?
                }
                b"alarm" if alarms == Alarms::Clear => {
                    writer.write_small_bucket(name, &BucketRecords::new())?
                }
                b"meta" => {
                    let mut meta = bolt.read_bucket(bucket)?;
                    mark_compacted(&mut meta, revision);
                    writer.write_small_bucket(name, &meta)?;
                }
                b"key" => writer.write_bucket(name, |copy| {
                    bolt.visit_bucket(bucket, &mut |key, value| {
                        progress(Progress::Bytes(value.len() as u64));
                        match key < bump.as_slice() {
                            true => copy.put(key, value),
                            false => Err(io::Error::other(format!(
                                "the database has already reached revision {revision}"
                            ))),
                        }
                    })?;
                    put_revision_bump(copy, revision)
                })?,
                _ => writer.write_bucket(name, |copy| {
                    bolt.visit_bucket(bucket, &mut |k, v| copy.put(k, v))
                })?,
            }
        }
        Ok(())
    })
}

/// Appends an empty record to raise the revision, because etcd takes its revision from the last record.
pub(crate) fn put_revision_bump(
    records: &mut BucketWriter<'_, '_>,
    revision: i64,
) -> io::Result<()> {
    records.put(&Revision::first_of(revision).to_bytes(), &[])
}

/// Schedules a compaction, which etcd carries out when it starts.
pub(crate) fn mark_compacted(meta: &mut BucketRecords, revision: i64) {
    let revision = Revision::first_of(revision).to_bytes();
    meta.insert(SCHEDULED_COMPACTION.to_vec(), revision);
}

pub(crate) fn write_snapshot(
    path: &Path,
    fill: impl FnOnce(&mut BoltWriter<'_>) -> io::Result<()>,
) -> Result<(), SalvageError> {
    let write = || {
        let mut file = create_private_file(path)?;
        let mut writer = BoltWriter::new(&file)?;
        fill(&mut writer)?;
        writer.finish()?;
        // The meta pages come first but are written last, so the checksum takes a pass of its own.
        file.rewind()?;
        let checksum = std::thread::scope(|scope| {
            let sync = std::thread::Builder::new().spawn_scoped(scope, || file.sync_data());
            let checksum = etcd_files::snapshot_checksum(&file);
            // The kernel reports a failed write only once. Without a thread, the last sync does all the work.
            sync.ok()
                .and_then(|thread| thread.join().ok())
                .transpose()
                .and(checksum)
        })?;
        file.write_all(&checksum)?;
        file.sync_all()
    };
    write().map_err(SalvageError::writing(path))
}

/// Creates a file that only its owner can read, because it will hold every Secret.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    let mut options = private_file();
    (options.read(true).write(true).create(true).truncate(true)).open(path)
}
