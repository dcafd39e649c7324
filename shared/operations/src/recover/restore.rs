// SPDX-License-Identifier: Apache-2.0

//! From the source to a new data directory. All of it happens in the first member's scratch directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use cluster::etcd::{Dialer, Endpoint, EtcdClient, EtcdError, Stream, StreamFactory, async_trait};
use cluster::machine::{CommandOutput, Machine, Socket};
use diagnosis::model::{ClusterId, ProbeErrorKind};
use diagnosis::recovery::{BaseData, Database, REVISION_BUMP, Source};
use etcd_files::ChangeKind;
use node::{fatal_line, log_message};
use salvage::{REPLAY_FLAGS, REPLAY_SOCKET, write_bumped};

use super::Recovery;
use super::files::{self, blocking, local_error};
use super::record::RecoveredData;
use super::workspace::Workspace;

const CHECKSUM_BYTES: u64 = 32;
/// The new member directory, below the scratch directory.
pub(crate) const RESTORED: &str = "restored/member";

impl Recovery {
    /// Returns a snapshot of the source on this machine, and its revision.
    pub(crate) async fn materialize(&self, source: Source) -> Result<(PathBuf, i64), ShownError> {
        let base = self.evidence()?.base(source);
        let path = self.snapshot_path("");
        match (source.log, source.base) {
            (Some(member), _) => {
                let end = self.stage(source.base, base.applied_index, member).await?;
                let revision = self.replay(end, &path).await?;
                Ok((path, revision))
            }
            (None, BaseData::Member(member)) => {
                let copy = self.members[member].files.directory.join("snap/db");
                std::fs::rename(copy, &path).map_err(local_error(&path))?;
                Ok((path, base.revision))
            }
            // The unpacked copy would disappear with the other copies.
            (None, _) if self.unpacked_snapshot().exists() => {
                std::fs::rename(self.unpacked_snapshot(), &path).map_err(local_error(&path))?;
                Ok((path, base.revision))
            }
            (None, _) => Ok((self.snapshot_file().unwrap_or(path), base.revision)),
        }
    }

    /// Where this run keeps a snapshot on this machine.
    pub(crate) fn snapshot_path(&self, suffix: &str) -> PathBuf {
        let name = format!("etcd-{}{suffix}.db", self.context.holder.run);
        self.context.options.snapshot_dir().join(name)
    }

    /// Whether etcd meets the addition of a learner when it replays `source`.
    pub(crate) fn replays_a_learner(&self, source: Source, base: Database) -> bool {
        let adds_learner = |member: usize| {
            let files = &self.members[member].files;
            let start = files.replay.as_ref()?.start_for(base.applied_index)?;
            let mut changes = files.history.as_ref()?.member_changes().iter();
            changes.find(|c| c.kind == ChangeKind::AddLearner && c.position.index > start.index)
        };
        source.log.and_then(adds_learner).is_some()
    }

    /// Assembles a data directory in which the whole log is committed. Returns its last index.
    async fn stage(
        &self,
        base: BaseData,
        applied_index: u64,
        log: usize,
    ) -> Result<u64, ShownError> {
        let workspace = self.empty_scratch().await?;
        let files = &self.members[log].files;
        let parts = || {
            let replay = files.replay.as_ref()?;
            let start = replay.start_for(applied_index)?;
            let segments = files
                .report
                .as_ref()?
                .wal
                .as_ref()?
                .segments
                .get(start.first_segment..)?;
            Some((replay, start, segments, segments.last()?))
        };
        let (replay, start, segments, last) =
            parts().ok_or_else(|| ShownError::failed("the log does not continue the database"))?;
        let staged = |name: &str| workspace.scratch_path(&format!("member/{name}"));
        for directory in ["", "snap", "wal"] {
            workspace.helper(&["mkdir", &staged(directory)]).await?;
        }
        let segments = segments
            .iter()
            .map(|segment| (log, format!("wal/{}", segment.name), segment.used_bytes));
        let mut wanted: Vec<_> = segments.collect();
        wanted.extend(
            start
                .raft_snapshot
                .iter()
                .map(|name| (log, format!("snap/{name}"), u64::MAX)),
        );
        let progress = self
            .context
            .progress("copying the log and the database", Some(0));
        match (
            base,
            self.snapshot_file().as_ref().zip(self.snapshot.as_ref()),
        ) {
            (BaseData::Member(member), _) => {
                wanted.insert(0, (member, "snap/db".to_owned(), u64::MAX))
            }
            (BaseData::Snapshot, Some((path, report))) => {
                let size = report.file_bytes - CHECKSUM_BYTES;
                progress.inc_length(size);
                workspace
                    .upload(path, size, &staged("snap/db"), &progress)
                    .await?;
            }
            _ => {}
        }
        for (owner, name, limit) in wanted {
            let files = &self.members[owner].files;
            let (original, metadata) = files
                .listing
                .get(&name)
                .ok_or_else(|| ShownError::failed(format!("{name} has disappeared")))?;
            let size = metadata.size_bytes.min(limit);
            progress.inc_length(size);
            if owner == self.record.first {
                workspace
                    .copy(original, size, &staged(&name), &progress)
                    .await?;
            } else {
                workspace
                    .upload(
                        &files.directory.join(&name),
                        size,
                        &staged(&name),
                        &progress,
                    )
                    .await?;
            }
        }
        workspace
            .append(
                &staged(&format!("wal/{}", last.name)),
                &replay.commit_record,
            )
            .await?;
        Ok(replay.end.index)
    }

    /// Runs etcd alone on the staged copy and saves its snapshot. Returns the revision.
    pub(super) async fn replay(&self, end: u64, snapshot: &Path) -> Result<i64, ShownError> {
        let (_, workspace) = self.first().reached()?;
        let data_dir = format!("--data-dir={}", workspace.scratch);
        let flags = self.programs.etcd_flags.iter().map(String::as_str);
        let arguments: Vec<_> =
            (REPLAY_FLAGS.into_iter().chain([&*data_dir]).chain(flags)).collect();
        let save = async {
            let client = self.replayed_client(workspace, end).await?;
            Ok(self.save_snapshot(&client, snapshot).await?.revision)
        };
        tokio::select! {
            output = self.programs.etcd.run(workspace, &workspace.scratch, &arguments) => {
                Err(workspace.error("replay the log", failure(output)))
            }
            saved = save => saved,
        }
    }

    /// Waits until the replaying etcd has applied entry `end`.
    async fn replayed_client(
        &self,
        workspace: &Workspace,
        end: u64,
    ) -> Result<EtcdClient, ShownError> {
        let directory = if workspace.is_container {
            ""
        } else {
            &workspace.scratch
        };
        let socket = UnixSocket(
            Arc::clone(&workspace.machine),
            format!("{directory}/{REPLAY_SOCKET}"),
        );
        let timeout = Duration::from_secs(30);
        // The socket has no TLS. This setting only avoids loading the system's certificates.
        let unused = net::TlsMaterial {
            insecure: true,
            ..Default::default()
        };
        let tls = Arc::new(net::client_config(&unused)?);
        let dialer = Dialer::new(tls, timeout).over(Arc::new(socket));
        let endpoint = Endpoint::parse("http://replay:2379", false)?;
        let mut client = self
            .wait_for("replaying the log", async || {
                let client = EtcdClient::connect(&dialer, &endpoint, timeout).await?;
                // etcd answers nothing, not even with a denial, until it has replayed the log.
                match client.read(false).await {
                    Err(error) if error.class() != ProbeErrorKind::Auth => Err(error.into()),
                    _ => Ok(client),
                }
            })
            .await?;
        if let Some(login) = &self.context.cluster.settings().login {
            client.authenticate(&login.name, &login.password).await?;
        }
        match client.status().await?.raft_applied_index {
            applied if applied > end => Ok(client),
            applied => Err(workspace.error(
                "replay the log",
                format!("etcd applied {applied} of {end} entries"),
            )),
        }
    }

    /// Returns a copy of the snapshot with a bumped, compacted revision. The restore tools before
    /// etcd 3.4.27 and 3.5.10 cannot write those marks themselves.
    async fn bump(&self, data: &RecoveredData) -> Result<PathBuf, ShownError> {
        // Clients may have seen the revision of a damaged database, unless that number is garbage.
        let revisions = self.databases().filter_map(files::revision);
        let highest = revisions
            .filter(|revision| *revision < 1 << 50)
            .chain(data.salvage.iter().map(|s| s.summary.highest_revision))
            .fold(self.record.highest_revision.max(data.revision), i64::max);
        let (from, to) = (data.snapshot.clone(), self.copies.path.join("bumped.db"));
        let progress = self.context.progress("bumping the revision", Some(0));
        blocking(move || {
            let watch = db_report::follow(&progress);
            write_bumped(&from, &to, highest + REVISION_BUMP, &watch)?;
            Ok(to)
        })
        .await
    }

    /// Restores the snapshot as a cluster of one member, and returns its id.
    pub(crate) async fn restore(&self, data: &RecoveredData) -> Result<ClusterId, ShownError> {
        let workspace = self.empty_scratch().await?;
        let bumped = self.bump(data).await?;
        let size = std::fs::metadata(&bumped)
            .map_err(local_error(&bumped))?
            .len();
        let snapshot = workspace.scratch_path("snapshot.db");
        let progress = self.context.progress("sending the snapshot", Some(size));
        workspace
            .upload(&bumped, size, &snapshot, &progress)
            .await?;
        drop(progress);
        std::fs::remove_file(&bumped).map_err(local_error(&bumped))?;

        let _progress = self.context.progress("restoring the snapshot", None);
        let target = &self.first().record.target;
        let arguments = [
            "snapshot",
            "restore",
            &snapshot,
            &format!("--data-dir={}", workspace.scratch_path("restored")),
            &format!("--name={}", target.name),
            &format!(
                "--initial-advertise-peer-urls={}",
                target.peer_urls.join(",")
            ),
            &format!("--initial-cluster={}", self.first().peers()),
            // With the old token, the old members could take the new cluster for their own.
            &format!(
                "--initial-cluster-token=recovered-{}",
                self.context.holder.token
            ),
        ];
        let restore = self
            .programs
            .restore
            .run(workspace, &workspace.scratch, &arguments);
        let output = tokio::time::timeout(self.context.options.wait(), restore).await;
        match output.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(output) if output.code == Some(0) => {}
            output => return Err(workspace.error("restore the snapshot", failure(output))),
        }
        adopt_ownership(workspace).await?;
        let segment = workspace.scratch_path(&format!("{RESTORED}/wal/{0:016x}-{0:016x}.wal", 0));
        let head = workspace.machine.read_range(&segment, 0, 4096).await;
        let identity =
            head.and_then(|head| etcd_files::wal_identity_of(&head).map_err(std::io::Error::other));
        Ok(ClusterId(
            identity
                .map_err(|error| workspace.error("read the restored log", error))?
                .cluster_id,
        ))
    }

    pub(super) async fn empty_scratch(&self) -> Result<&Workspace, ShownError> {
        let (_, workspace) = self.first().reached()?;
        workspace.remove_scratch().await?;
        workspace.helper(&["mkdir", &workspace.scratch]).await?;
        Ok(workspace)
    }
}

/// Gives the restored files the owner and SELinux label of the old ones, and syncs them. They hold
/// every Secret, so only the owner gets access, whatever the old modes were.
async fn adopt_ownership(workspace: &Workspace) -> Result<(), ShownError> {
    let places = &workspace.places;
    let existing =
        async |path: String| Ok::<_, ShownError>(workspace.metadata(&path).await?.map(|_| path));
    let old_directory = existing(places.member())
        .await?
        .unwrap_or_else(|| places.data_dir.clone());
    let old_file = existing(places.database())
        .await?
        .unwrap_or_else(|| old_directory.clone());
    for name in ["/snap", "/wal", ""] {
        let directory = workspace.scratch_path(&format!("{RESTORED}{name}"));
        for (file, _) in workspace.files(&directory).await? {
            workspace
                .helper(&[
                    "like",
                    &old_file,
                    &format!("{directory}/{file}"),
                    "--private",
                ])
                .await?;
        }
        workspace
            .helper(&["like", &old_directory, &directory, "--private"])
            .await?;
    }
    Ok(())
}

/// Why a program ended.
fn failure(output: std::io::Result<CommandOutput>) -> String {
    let text = match output {
        Ok(output) => {
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
        }
        Err(error) => return error.to_string(),
    };
    let last = text.lines().last().unwrap_or("it was killed");
    log_message(fatal_line(text.lines()).as_deref().unwrap_or(last))
}

struct UnixSocket(Arc<dyn Machine>, String);

#[async_trait]
impl StreamFactory for UnixSocket {
    async fn open(&self, _: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let stream = self.0.connect(Socket::Unix(&self.1)).await;
        stream.map_err(|error| EtcdError::from_io(&self.1, &error))
    }
}
