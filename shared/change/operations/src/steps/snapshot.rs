// SPDX-License-Identifier: Apache-2.0

//! Saves and verifies a snapshot on this machine.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::error::ShownError;
use base::plugin::Plugin;
use base::shell::quote;
use cli::system::{create_private_dir, create_private_file, sync_dir};
use cluster::access::{Relay, TalosRelay};
use cluster::backups::Job;
use diagnosis::view::MemberView;
use engine::journal::Event;
use engine::{Context, Failure, Kind, Step, StepId, StepText, refuse};
use etcd_api::Endpoint;
use etcd_api::EtcdClient;

use etcd_files::{DbReport, SnapshotSum, SnapshotVerifier, Verdict, check_streamed};
use planner::{Refusal, RefusalId};
use tokio::sync::mpsc;

use super::ClusterOperation;
use super::node_snapshot::{NodeEtcdctl, size_to_compress};
use super::snapshot_space::{MB, check_space};
use crate::rotation::{Rotation, doubt};

/// How long a member may take to send the next part of the stream.
const PART_DEADLINE: Duration = Duration::from_secs(120);
/// etcd sends parts of 32 KiB, so at most 8 MiB wait for the disk.
const QUEUED_PARTS: usize = 256;
/// About 32 MiB.
const PARTS_PER_SYNC: usize = 1024;
const BYTES_PER_SPACE_CHECK: u64 = 32 * MB;

/// Takes a snapshot of the most advanced healthy member.
pub struct Snapshot {
    /// The timestamp in the file name.
    pub stamp: String,
}

impl Snapshot {
    fn name(&self, context: &Context) -> String {
        format!("etcd-{}-{}.db", context.run().cluster, self.stamp)
    }

    fn path(&self, context: &Context) -> PathBuf {
        context.options.snapshot_dir().join(self.name(context))
    }

    async fn save_on_node(
        &self,
        context: &Context,
        source: &MemberView<'_>,
        directory: &str,
    ) -> Result<(), Failure> {
        let from = source.label().to_owned();
        let path = format!("{}/{}", directory.trim_end_matches('/'), self.name(context));
        let refusal = |reason| {
            Failure::Refused(vec![Refusal::new(
                RefusalId::SnapshotFailed,
                format!("cannot keep a snapshot of \"{from}\" on its node: {reason}"),
                "Correct that, or omit `--snapshot-on-node` to download the snapshot.",
            )])
        };
        let etcdctl = NodeEtcdctl::find(context, source.endpoint())
            .await
            .map_err(refusal)?;
        let _progress = context.progress("saving the snapshot on the node", None);
        let mut save = std::pin::pin!(etcdctl.save(directory, &path, source.database_bytes()));
        let (bytes, sha256) = loop {
            match tokio::time::timeout(Duration::from_secs(1), &mut save).await {
                Ok(saved) => break saved.map_err(refusal)?,
                Err(_) => context.check_stop()?,
            }
        };
        let place = if etcdctl.machine.is_local() {
            ""
        } else {
            etcdctl.machine.name()
        };
        Ok(context.write_event(Event::Snapshot {
            path: format!("{place}{path}"),
            sha256,
            bytes,
            from,
            check_ms: 0,
        })?)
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
        let context = operation.context();
        if let Some(directory) = &context.options.choices.snapshot_on_node {
            let effect = format!(
                "Save a snapshot of {} in {directory:?} on its node, and verify its checksum and every page there.",
                source.label()
            );
            return StepText::new(effect, []);
        }
        let place = match context.options.keep {
            Some(_) => context.options.snapshot_dir(),
            None => path.clone(),
        };
        let mut effect = format!(
            "Save a snapshot of {} to \"{}\" (about {} MB), and verify its checksum and every page.",
            source.label(),
            place.display(),
            (source.database_bytes() / MB).max(1)
        );
        if let Some(keep) = context.options.keep {
            effect += &format!(
                " Then delete all but the newest {keep} that `defrag --keep` has saved there for this cluster."
            );
        }
        if let Some(rate) = context.cluster.settings().nodes.download_rate() {
            let time = indicatif::HumanDuration(Duration::from_secs(
                (source.database_bytes() as f64 / rate) as u64,
            ));
            effect += &format!(
                " At {:.1} MB/s, the download takes up to {time}, and less if it can be compressed. To avoid it, add `--snapshot-on-node DIRECTORY`.",
                rate / MB as f64
            );
        }
        let commands = candidate.view.commands().snapshot(Some(source.id()), &path);
        StepText::new(effect, commands)
    }

    async fn run(&self, operation: &mut O) -> Result<(), Failure> {
        let (context, candidate) = (operation.context(), operation.candidate());
        let source = candidate.most_advanced();
        let source = source.ok_or_else(|| context.no_survivor_error())?;
        if let Some(directory) = &context.options.choices.snapshot_on_node {
            operation.before_snapshot().await?;
            return self.save_on_node(context, source, directory).await;
        }
        let (mut path, directory) = (self.path(context), context.options.snapshot_dir());
        create_private_dir(&directory).map_err(|error| unwritable_refusal(&directory, &error))?;
        // The name depends only on the run, so a resumed run removes the file that a killed process left.
        let partial = directory.join(format!("etcd-{}.db.part", context.lock_holder.run));
        let _ = fs::remove_file(&partial);
        let cluster = context.observation.cluster_id.unwrap_or_default();
        let open = |keep| Rotation::open(&directory, Job::Defrag, cluster, keep);
        let rotation = context.options.keep.map(open).transpose()?;
        if let Err(mut failure) = check_space(&directory, source.database_bytes()) {
            // A full disk here must not keep a cluster from accepting writes, if other members have the data.
            let is_optional = context.run().operation == Kind::Defrag
                && candidate.view.has_nospace_alarm()
                && candidate.view.quorum.voters > 1;
            if is_optional && context.options.overrides(RefusalId::NoSnapshot) {
                context.warn("no snapshot is saved, because there is no room for it");
                return Ok(());
            }
            if is_optional && let Failure::Refused(refusals) = &mut failure {
                for refusal in refusals {
                    refusal.remedy += " To clear the alarm without a snapshot, which gives up the old revisions, use `defrag --even-if-no-snapshot`.";
                }
            }
            return Err(failure);
        }
        operation.before_snapshot().await?;
        let from = source.label().to_owned();

        let client = Sender::connect(context, source.endpoint()).await;
        let client = client.map_err(|error| transfer_refusal(&from, &error))?;
        let saved = if let Some(rotation) = rotation {
            // Old files go now, because a run that fails at a later step must not add a file each time.
            let saved = save_and_verify(context, &client, &from, &rotation.partial).await?;
            let is_confirmed = doubt(&candidate.view, source).is_none();
            let added = rotation
                .add(saved.revision().unwrap_or(0), is_confirmed)
                .await?;
            for warning in &added.warnings {
                context.warn(warning);
            }
            for deleted in &added.deleted {
                context.note(&format!("deleted {}", deleted.display()));
            }
            path = added.path;
            saved
        } else {
            save_snapshot(context, &client, &from, &partial, &path).await?
        };
        Ok(context.write_event(Event::Snapshot {
            path: path.display().to_string(),
            sha256: saved.sum.trailer.computed_sha256,
            bytes: saved.sum.bytes,
            from,
            check_ms: u64::try_from(saved.check_time.as_millis()).unwrap_or(u64::MAX),
        })?)
    }
}

/// The way to the member that sends a snapshot.
pub enum Sender {
    Client(Box<EtcdClient>),
    Talos(Box<TalosRelay>, Endpoint),
}

impl Sender {
    pub async fn connect(context: &Context, endpoint: &str) -> Result<Self, ShownError> {
        Ok(match context.cluster.relay() {
            Some(Relay::Talosctl(talos)) => Self::Talos(
                Box::new(talos),
                Endpoint::parse(endpoint, /* default_tls */ true)?,
            ),
            _ => Self::Client(Box::new(context.cluster.client(endpoint).await?)),
        })
    }
}

pub struct SavedSnapshot {
    pub sum: SnapshotSum,
    pub report: DbReport,
    pub check_time: Duration,
}

impl SavedSnapshot {
    pub fn revision(&self) -> Option<i64> {
        Some(
            self.report
                .state
                .as_ref()?
                .content
                .as_ref()?
                .current_revision,
        )
    }
}

/// Like [`save_and_verify`], and then renames `partial` to `path`.
pub async fn save_snapshot(
    context: &Context,
    client: &Sender,
    from: &str,
    partial: &Path,
    path: &Path,
) -> Result<SavedSnapshot, Failure> {
    let saved = save_and_verify(context, client, from, partial).await?;
    fs::rename(partial, path)
        .and_then(|()| sync_dir(path.parent().unwrap_or(path)))
        .map_err(|error| unwritable_refusal(path, &error))?;
    Ok(saved)
}

/// Streams the snapshot of the member `from` to `partial`, and verifies its checksum and pages. A damaged
/// snapshot stays there, so that it can be examined.
pub async fn save_and_verify(
    context: &Context,
    client: &Sender,
    from: &str,
    partial: &Path,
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
    Ok(SavedSnapshot {
        sum,
        report,
        check_time: began.elapsed(),
    })
}

/// Streams a snapshot to the file `to`. The caller must check that the returned checksums match.
async fn download(context: &Context, sender: &Sender, to: &Path) -> Result<SnapshotSum, Failure> {
    let client = match sender {
        Sender::Client(client) => client,
        Sender::Talos(talos, endpoint) => {
            let (_directory, path) = talos.snapshot(endpoint).await?;
            let unreadable = |error| unwritable_refusal(&path, &error);
            let mut file = fs::File::open(&path).map_err(unreadable)?;
            let mut remaining = file.metadata().map_err(unreadable)?.len();
            return receive(context, to, async || {
                let mut part = vec![0; remaining.min(MB) as usize];
                io::Read::read_exact(&mut file, &mut part).map_err(unreadable)?;
                remaining -= part.len() as u64;
                Ok((!part.is_empty()).then_some((part, remaining)))
            })
            .await;
        }
    };
    if let Some(size) = size_to_compress(context, client).await {
        let compressed = async {
            let etcdctl = NodeEtcdctl::find(context, &client.endpoint().to_string())
                .await
                .map_err(Failure::failed)?;
            let (mut stream, mut remaining) =
                (etcdctl.download().await.map_err(Failure::failed)?, size);
            receive(context, to, async || {
                let part = crate::member_files::workspace::with_io_timeout(stream.next_part())
                    .await
                    .map_err(|error| Failure::failed(error.to_string()))?;
                remaining = remaining.saturating_sub(part.as_ref().map_or(0, Vec::len) as u64);
                Ok(part.map(|bytes| (bytes, remaining)))
            })
            .await
        };
        let reason = match compressed.await {
            Ok(sum) if !sum.trailer.matches() => {
                "the stream from etcdctl was incomplete".to_owned()
            }
            Err(Failure::Failed(error)) => error.message().to_owned(),
            result => return result,
        };
        context.cluster.settings().nodes.check_connections()?;
        context.check_stop()?;
        context.note(&format!(
            "The snapshot is downloaded without compression: {reason}."
        ));
    }

    let mut stream = client.with_timeout(PART_DEADLINE).snapshot().await?;
    receive(context, to, async || Ok(stream.next().await?)).await
}

/// `next` returns a part, and the number of bytes after it.
async fn receive(
    context: &Context,
    to: &Path,
    mut next: impl AsyncFnMut() -> Result<Option<(Vec<u8>, u64)>, Failure>,
) -> Result<SnapshotSum, Failure> {
    let file = create_private_file(to);
    let file = file.map_err(|error| unwritable_refusal(to, &error))?;
    let progress = context.progress("saving the snapshot", Some(0));
    // Hash and write on another thread. Hashing takes as long as receiving, and a sync that blocked
    // this task could outlast the lease of the operation's lock in etcd.
    let (parts, received) = mpsc::channel(QUEUED_PARTS);
    let writer = tokio::task::spawn_blocking(move || write_parts(&file, received));
    let transfer = async move {
        let mut next_space_check = 0;
        while let Some((bytes, remaining)) = next().await? {
            context.check_stop()?;
            // Only the stream tells the exact size, and other programs write to the disk meanwhile.
            if progress.position() >= next_space_check {
                check_space(to.parent().unwrap_or(to), bytes.len() as u64 + remaining)?;
                next_space_check = progress.position() + BYTES_PER_SPACE_CHECK;
            }
            progress.set_length(progress.position() + bytes.len() as u64 + remaining);
            progress.inc(bytes.len() as u64);
            // The writer ends early only with an error, which is reported below.
            for part in bytes.chunks(32 << 10) {
                if parts.send(part.to_vec()).await.is_err() {
                    return Ok(progress);
                }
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

/// Hashes and writes the parts. Another thread syncs them meanwhile, so that little is left for the last sync.
fn write_parts(
    mut file: &fs::File,
    mut parts: mpsc::Receiver<Vec<u8>>,
) -> io::Result<SnapshotVerifier> {
    std::thread::scope(|scope| {
        let (request, requests) = std::sync::mpsc::sync_channel(0);
        let syncs = std::thread::Builder::new().spawn_scoped(scope, move || {
            requests.iter().try_for_each(|()| file.sync_data())
        })?;
        let mut verifier = SnapshotVerifier::default();
        for (count, bytes) in (1usize..).zip(std::iter::from_fn(|| parts.blocking_recv())) {
            verifier.push(&bytes);
            file.write_all(&bytes)?;
            if count.is_multiple_of(PARTS_PER_SYNC) {
                let _ = request.try_send(());
            }
        }
        drop(request);
        // The kernel reports a failed write to only one sync.
        syncs
            .join()
            .map_err(|_| io::Error::other("the sync was aborted"))??;
        file.sync_all().map(|()| verifier)
    })
}

pub(super) fn unwritable_refusal(path: &Path, error: &io::Error) -> Failure {
    Failure::Refused(vec![Refusal::new(
        RefusalId::SnapshotFailed,
        format!("cannot write \"{}\": {error}", path.display()),
        "Choose a writable directory with `--snapshot-dir DIRECTORY`.",
    )])
}

fn transfer_refusal(from: &str, error: &ShownError) -> Failure {
    if error.kind() == base::error::Kind::Usage {
        return error.clone().into();
    }
    if error.message().contains("permission denied") {
        return Failure::Refused(vec![Refusal::not_permitted(error.message())]);
    }
    Failure::Refused(vec![Refusal::new(
        RefusalId::SnapshotFailed,
        format!(
            "the snapshot of \"{from}\" failed: {}",
            [&[error.message().to_owned()], error.causes()]
                .concat()
                .join(": ")
        ),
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
    let command = Plugin::Health.line(&format!("db {}", quote(&path)));
    Refusal::new(
        RefusalId::SnapshotDamaged,
        format!("the snapshot of \"{from}\" failed its check: {faults}"),
        "That member's database may also be corrupt. This command shows the details.",
    )
    .with_commands([command])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_with_a_wrong_checksum_is_refused() {
        let mut bytes = std::fs::read("../../../tests/fixtures/db/etcd-3.5.1-snapshot.db").unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        let report = etcd_files::inspect(file.path(), &Default::default(), &|_| ()).unwrap();
        let refusal = damaged_refusal(
            "etcd-n1",
            Path::new("a.db.partial"),
            &report.database.unwrap(),
        );
        diagnosis::testing::recorded::assert_refusal(&refusal);
    }
}
