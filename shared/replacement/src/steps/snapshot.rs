// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::error::ShownError;
use cli::system::{free_bytes, make_private_folder, private_file};
use db_report::{CheckOptions, DbReport, SnapshotVerifier, Verdict, check_file};
use diagnosis::model::RefusalId;

use super::{Facts, PlanInput, Step, StepFailure, StepId, StepText};
use crate::context::Context;
use crate::journal::Event;
use crate::options::Options;
use crate::refusals::Refusal;
use crate::state::ReplacementState;

/// How long a survivor may take from one part of the stream to the next.
const PART_DEADLINE: Duration = Duration::from_secs(60);

/// Step 4.
pub struct Snapshot;

#[async_trait(?Send)]
impl Step for Snapshot {
    fn id(&self) -> StepId {
        StepId::Snapshot
    }

    fn is_done(&self, _: &ReplacementState, facts: &Facts, _: &Options) -> bool {
        facts.snapshot.is_some()
    }

    fn describe(
        &self,
        PlanInput {
            state,
            facts,
            options,
            ..
        }: PlanInput<'_>,
    ) -> StepText {
        let Some(from) = state.most_advanced() else {
            return StepText::default();
        };
        let file = options.snapshot_dir.join(file_name(state, facts));
        let bytes = from.seen.status.value().map_or(0, |s| s.db_size_bytes);
        StepText {
            effect: format!(
                "Save a snapshot of {} to \"{}\" (about {} MB), and verify its checksum and every \
                 page.",
                from.label(),
                file.display(),
                bytes / 1_000_000
            ),
            commands: state.commands().snapshot(Some(from.id()), &file),
        }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        take(context).await
    }
}

fn file_name(state: &ReplacementState, facts: &Facts) -> String {
    let cluster = state.observation.cluster_id;
    let cluster = cluster.map(|id| id.to_string()).unwrap_or_default();
    format!("etcd-{cluster}-{}.db", facts.snapshot_stamp)
}

async fn take(context: &mut Context<'_>) -> Result<(), StepFailure> {
    let from = context.state.most_advanced();
    let from = from.and_then(|peer| {
        let bytes = peer.seen.status.value().map_or(0, |s| s.db_size_bytes);
        let bytes = u64::try_from(bytes).unwrap_or(0);
        Some((peer.label().to_owned(), peer.seen.endpoint.clone()?, bytes))
    });
    let Some((label, endpoint, expected)) = from else {
        return Err(StepFailure::failed(
            "no healthy member is left to take a snapshot from",
        ));
    };
    let folder = context.options.snapshot_dir.clone();
    make_private_folder(&folder).map_err(|error| unwritable(&folder, error))?;
    let path = folder.join(file_name(&context.state, &context.facts));
    // By the run and not by the snapshot: what a killed life of it left makes room.
    let part = folder.join(format!("etcd-{}.db.part", context.run));
    let _ = fs::remove_file(&part);
    refuse_without_room(&folder, expected)?;
    let streamed = stream(context, &endpoint, &part, expected).await;
    if streamed.is_err() {
        // Half a snapshot is none, and may be large.
        let _ = fs::remove_file(&part);
    }
    let sum = match streamed {
        Ok(sum) => sum,
        Err(StepFailure::Failed(error)) => return Err(failed(&label, &error)),
        Err(other) => return Err(other),
    };
    let began = Instant::now();
    let report = check(&part).await?;
    if !sum.trailer.matches() || !matches!(report.verdict, Verdict::Sound | Verdict::Warning) {
        return Err(damaged(&label, &part, &report));
    }
    fs::rename(&part, &path).map_err(|error| unwritable(&path, error))?;
    context.journal.write(Event::Snapshot {
        path: path.display().to_string(),
        sha256: sum.trailer.computed_sha256,
        bytes: sum.bytes,
        from: label,
        check_ms: u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
    })?;
    context.facts.snapshot = Some(path);
    Ok(())
}

async fn stream(
    context: &mut Context<'_>,
    endpoint: &str,
    part: &Path,
    expected: u64,
) -> Result<db_report::SnapshotSum, StepFailure> {
    let client = context.cluster.client(endpoint).await?;
    let mut stream = client.with_timeout(PART_DEADLINE).snapshot().await?;
    let mut file = private_file()
        .write(true)
        .create(true)
        .truncate(true)
        .open(part)
        .map_err(|error| unwritable(part, error))?;
    let progress = context.printer.progress("snapshot", Some(expected));
    let mut verifier = SnapshotVerifier::default();
    let streamed = async {
        while let Some((bytes, _)) = stream.next().await? {
            context.stopped()?;
            verifier.push(&bytes);
            file.write_all(&bytes)
                .map_err(|error| unwritable(part, error))?;
            progress.inc(bytes.len() as u64);
        }
        Ok::<(), StepFailure>(())
    }
    .await;
    progress.finish_and_clear();
    streamed?;
    // A slow disk takes longer for gigabytes than the lock's lease lives, which is kept alive meanwhile.
    let synced = tokio::task::spawn_blocking(move || file.sync_all()).await;
    synced
        .map_err(std::io::Error::from)
        .and_then(|done| done)
        .map_err(|error| unwritable(part, error))?;
    verifier
        .finish()
        .map_err(|error| StepFailure::failed(error.to_string()))
}

/// The pages, from the page cache.
async fn check(part: &Path) -> Result<DbReport, StepFailure> {
    let path = part.to_owned();
    let checked =
        tokio::task::spawn_blocking(move || check_file(&path, CheckOptions::default(), &|_| {}));
    match checked.await {
        Ok(Ok(report)) => Ok(report),
        Ok(Err(error)) => Err(StepFailure::Failed(Box::new(ShownError::from(error)))),
        Err(error) => Err(StepFailure::failed(format!(
            "the check of the snapshot ended early: {error}"
        ))),
    }
}

/// Where the room is not known, a full disk fails the writing, before anything that lasts is done.
fn refuse_without_room(folder: &Path, needed: u64) -> Result<(), StepFailure> {
    let free = free_bytes(folder).map_err(|error| unwritable(folder, error))?;
    let Some(free) = free else {
        return Ok(());
    };
    if free > needed.saturating_add(16_000_000) {
        return Ok(());
    }
    Err(refused(
        RefusalId::SnapshotNoRoom,
        format!(
            "{} MB are free in \"{}\", the snapshot takes about {} MB",
            free / 1_000_000,
            folder.display(),
            needed / 1_000_000
        ),
        format!(
            "Choose a directory with more space with `--snapshot-dir DIRECTORY`{}.",
            earlier(folder)
        ),
    ))
}

/// What earlier snapshots take there: they are the user's to remove.
fn earlier(folder: &Path) -> String {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries.filter_map(|entry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_one =
            name.starts_with("etcd-") && (name.ends_with(".db") || name.ends_with(".part"));
        is_one.then(|| entry.metadata().map_or(0, |file| file.len()))
    });
    let sizes: Vec<u64> = sizes.collect();
    if sizes.is_empty() {
        return String::new();
    }
    format!(
        ", or delete some of the {} older snapshots there ({} MB)",
        sizes.len(),
        sizes.iter().sum::<u64>() / 1_000_000
    )
}

fn unwritable(path: &Path, error: std::io::Error) -> StepFailure {
    refused(
        RefusalId::SnapshotFailed,
        format!("cannot write \"{}\": {error}", path.display()),
        "Choose a writable directory with `--snapshot-dir DIRECTORY`.".to_owned(),
    )
}

fn failed(from: &str, error: &ShownError) -> StepFailure {
    refused(
        RefusalId::SnapshotFailed,
        format!("the snapshot of \"{from}\" failed: {}", error.message()),
        "Check that member with `kubectl etcd-health`, then try again.".to_owned(),
    )
}

fn damaged(from: &str, part: &Path, report: &DbReport) -> StepFailure {
    let kinds: Vec<_> = report.fault_counts.keys().cloned().collect();
    let what = if kinds.is_empty() {
        report.verdict.word().to_owned()
    } else {
        kinds.join(", ")
    };
    refused(
        RefusalId::SnapshotDamaged,
        format!("the snapshot of \"{from}\" failed its check: {what}"),
        format!(
            "That member's database may also be corrupt. For details, run:\n  kubectl etcd-health \
             db {}",
            part.display()
        ),
    )
}

fn refused(id: RefusalId, sentence: String, remedy: String) -> StepFailure {
    StepFailure::Refused(vec![Refusal::new(id, sentence, remedy)])
}

/// Where snapshots go unless a folder is named.
pub fn default_folder(runs: &Path) -> PathBuf {
    runs.parent().unwrap_or(runs).join("snapshots")
}
