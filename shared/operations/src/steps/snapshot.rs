// SPDX-License-Identifier: Apache-2.0

//! Saves and verifies a snapshot on this machine.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::error::ShownError;
use base::shell::quote;
use cli::system::{create_private_dir, free_bytes, private_file, sync_dir};
use engine::journal::Event;
use engine::{Context, Failure, Step, StepId, StepText, refuse};
use etcd_api::EtcdClient;
use etcd_files::{DbReport, SnapshotSum, SnapshotVerifier, Verdict, check_streamed};
use planner::{Refusal, RefusalId};
use tokio::sync::mpsc;

use super::ClusterOperation;

/// How long a member may take to send the next part of the stream.
const PART_DEADLINE: Duration = Duration::from_secs(120);
/// etcd sends parts of 32 KiB, so at most 8 MiB wait for the disk.
const QUEUED_PARTS: usize = 256;
const MB: u64 = 1_000_000;
/// The space that must remain free after the snapshot is written.
const SPARE_BYTES: u64 = 16 * MB;

/// Takes a snapshot of the most advanced healthy member.
pub struct Snapshot {
    /// The timestamp in the file name.
    pub stamp: String,
}

impl Snapshot {
    fn path(&self, context: &Context) -> PathBuf {
        let name = format!("etcd-{}-{}.db", context.run().cluster, self.stamp);
        context.options.snapshot_dir().join(name)
    }
}

#[async_trait(?Send)]
impl<O: ClusterOperation> Step<O> for Snapshot {
    fn id(&self) -> StepId {
        StepId::Snapshot
    }

    fn is_reversible(&self) -> bool {
        true
    }

    fn is_done(&self, operation: &O) -> bool {
        operation.context().run().snapshot.is_some()
    }

    fn describe(&self, operation: &O) -> StepText {
        let (candidate, path) = (operation.candidate(), self.path(operation.context()));
        let Some(source) = candidate.most_advanced() else {
            return StepText::default();
        };
        let effect = format!(
            "Save a snapshot of {} to \"{}\" (about {} MB), and verify its checksum and every page.",
            source.label(),
            path.display(),
            (source.database_bytes() / MB).max(1)
        );
        let commands = candidate.view.commands().snapshot(Some(source.id()), &path);
        StepText::new(effect, commands)
    }

    async fn run(&self, operation: &mut O) -> Result<(), Failure> {
        let (context, candidate) = (operation.context(), operation.candidate());
        let source = candidate.most_advanced();
        let source = source.ok_or_else(|| context.no_survivor_error())?;
        let (path, directory) = (self.path(context), context.options.snapshot_dir());
        create_private_dir(&directory).map_err(|error| unwritable_refusal(&directory, &error))?;
        // The name depends only on the run, so a resumed run removes the file that a killed process left.
        let partial = directory.join(format!("etcd-{}.db.part", context.lock_holder.run));
        let _ = fs::remove_file(&partial);
        check_space(&directory, source.database_bytes())?;
        operation.before_snapshot().await?;
        let from = source.label().to_owned();
        let client = context.cluster.client(source.endpoint()).await;
        let client = client.map_err(|error| transfer_refusal(&from, &error.into()))?;
        let saved = save_snapshot(context, &client, &from, &partial, &path).await?;
        Ok(context.write_event(Event::Snapshot {
            path: path.display().to_string(),
            sha256: saved.sum.trailer.computed_sha256,
            bytes: saved.sum.bytes,
            from,
            check_ms: u64::try_from(saved.check_time.as_millis()).unwrap_or(u64::MAX),
        })?)
    }
}

pub struct SavedSnapshot {
    pub sum: SnapshotSum,
    pub report: DbReport,
    pub check_time: Duration,
}

/// Streams the snapshot of the member `from` to `partial`, and renames that to `path` once its
/// checksum and pages are verified. A damaged snapshot stays at `partial`, so that it can be examined.
pub async fn save_snapshot(
    context: &Context,
    client: &EtcdClient,
    from: &str,
    partial: &Path,
    path: &Path,
) -> Result<SavedSnapshot, Failure> {
    let downloaded = download(context, client, partial).await;
    let sum = downloaded.map_err(|failure| {
        let _ = fs::remove_file(partial);
        match failure {
            Failure::Failed(error) => transfer_refusal(from, &error),
            other => other,
        }
    })?;
    let _progress = context.progress("checking the snapshot", None);
    let began = Instant::now();
    let (file, trailer) = (partial.to_owned(), sum.trailer.clone());
    let check = move || check_streamed(&file, trailer);
    let report = tokio::task::spawn_blocking(check).await;
    let report =
        report.map_err(|error| Failure::failed(format!("the check was aborted: {error}")))?;
    let report = report.map_err(ShownError::from)?;
    if !sum.trailer.matches() || !matches!(report.verdict, Verdict::Sound | Verdict::Warning) {
        return refuse(damaged_refusal(from, partial, &report));
    }
    fs::rename(partial, path)
        .and_then(|()| sync_dir(path.parent().unwrap_or(path)))
        .map_err(|error| unwritable_refusal(path, &error))?;
    Ok(SavedSnapshot {
        sum,
        report,
        check_time: began.elapsed(),
    })
}

/// Streams a snapshot to the file `to`. The caller must check that the returned checksums match.
async fn download(
    context: &Context,
    client: &EtcdClient,
    to: &Path,
) -> Result<SnapshotSum, Failure> {
    let mut stream = client.with_timeout(PART_DEADLINE).snapshot().await?;
    let file = private_file()
        .write(true)
        .create(true)
        .truncate(true)
        .open(to);
    let mut file = file.map_err(|error| unwritable_refusal(to, &error))?;
    let progress = context.progress("saving the snapshot", Some(0));
    // Hash and write on another thread. Hashing takes as long as receiving, and a sync that blocked
    // this task could outlast the lease of the operation's lock in etcd.
    let (parts, mut received) = mpsc::channel::<Vec<u8>>(QUEUED_PARTS);
    let writer = tokio::task::spawn_blocking(move || {
        let mut verifier = SnapshotVerifier::default();
        while let Some(bytes) = received.blocking_recv() {
            verifier.push(&bytes);
            file.write_all(&bytes)?;
        }
        file.sync_all().map(|()| verifier)
    });
    let transfer = async move {
        while let Some((bytes, remaining)) = stream.next().await? {
            context.check_stop()?;
            progress.set_length(progress.position() + bytes.len() as u64 + remaining);
            progress.inc(bytes.len() as u64);
            // The writer ends early only with an error, which is reported below.
            if parts.send(bytes).await.is_err() {
                break;
            }
        }
        Ok::<_, Failure>(progress) // Keeps the bar visible until the writer has finished.
    };
    // Wait for the writer even after an error: the file must be closed before the caller removes it.
    let (transferred, written) = tokio::join!(transfer, writer);
    transferred?;
    let written = written.map_err(io::Error::from).and_then(|result| result);
    let verifier = written.map_err(|error| unwritable_refusal(to, &error))?;
    verifier
        .finish()
        .map_err(|error| Failure::failed(error.to_string()))
}

/// Refuses if the snapshot does not fit. Unknown free space is accepted, because a failed write also stops
/// the run before any change.
pub fn check_space(directory: &Path, needed: u64) -> Result<(), Failure> {
    let free = free_bytes(directory).map_err(|error| unwritable_refusal(directory, &error))?;
    let Some(free) = free.filter(|free| *free <= needed.saturating_add(SPARE_BYTES)) else {
        return Ok(());
    };
    refuse(Refusal::new(
        RefusalId::SnapshotNoRoom,
        format!(
            "{} MB are free in \"{}\", the snapshot takes about {} MB",
            free / MB,
            directory.display(),
            needed.div_ceil(MB)
        ),
        format!(
            "Choose a directory with more space with `--snapshot-dir DIRECTORY`{}.",
            older_snapshots_hint(directory)
        ),
    ))
}

fn older_snapshots_hint(directory: &Path) -> String {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let sizes = entries.filter_map(|entry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_snapshot =
            name.starts_with("etcd-") && (name.ends_with(".db") || name.ends_with(".part"));
        is_snapshot.then(|| entry.metadata().map_or(0, |file| file.len()))
    });
    match sizes.collect::<Vec<_>>().as_slice() {
        [] => String::new(),
        sizes => format!(
            ", or delete some of the {} older snapshots there ({} MB)",
            sizes.len(),
            sizes.iter().sum::<u64>() / MB
        ),
    }
}

fn unwritable_refusal(path: &Path, error: &io::Error) -> Failure {
    Failure::Refused(vec![Refusal::new(
        RefusalId::SnapshotFailed,
        format!("cannot write \"{}\": {error}", path.display()),
        "Choose a writable directory with `--snapshot-dir DIRECTORY`.",
    )])
}

fn transfer_refusal(from: &str, error: &ShownError) -> Failure {
    if error.message().contains("permission denied") {
        return Failure::Refused(vec![Refusal::not_permitted(error.message())]);
    }
    Failure::Refused(vec![Refusal::new(
        RefusalId::SnapshotFailed,
        format!("the snapshot of \"{from}\" failed: {}", error.message()),
        "Check that member with `kubectl etcd-health`, then try again.",
    )])
}

fn damaged_refusal(from: &str, partial: &Path, report: &DbReport) -> Refusal {
    let kinds: Vec<_> = report.fault_counts.keys().cloned().collect();
    let faults = match kinds.is_empty() {
        true => report.verdict.as_str().to_owned(),
        false => kinds.join(", "),
    };
    let path = partial.to_string_lossy();
    let command = format!("kubectl etcd-health db {}", quote(&path));
    Refusal::new(
        RefusalId::SnapshotDamaged,
        format!("the snapshot of \"{from}\" failed its check: {faults}"),
        "That member's database may also be corrupt. This command shows the details.",
    )
    .with_commands([command])
}
