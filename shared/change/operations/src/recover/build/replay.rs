// SPDX-License-Identifier: Apache-2.0

//! Replays a write-ahead log (WAL) by running a temporary etcd on copies of it and of a *base* database.
//! `Source` says which WAL and base the recovery chose. The copies are *staged* (laid out as a data
//! directory) in a scratch directory on the node of the new cluster's first member.

use cli::system::ScratchDirectory;
use node_helper::Command;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use etcd_api::{Dialer, Endpoint, EtcdClient, EtcdError, Stream, StreamFactory, async_trait};
use etcd_files::DatabaseSummary;
use indicatif::ProgressBar;
use machine::{Machine, Socket};
use model::ProbeErrorKind;
use recovery::{AppliedState, BaseData, Source};
use salvage::{REPLAY_FLAGS, REPLAY_SOCKET, STAGED_DATABASE};

use super::builder::Builder;
use super::programs::exit_reason;
use super::replay_login::ReplayTls;
use crate::member_files::files::ListedFile;
use crate::member_files::files::local_error;
use crate::member_files::workspace::Host;
use crate::member_files::workspace::{Workspace, with_io_timeout};

/// The size of the SHA-256 checksum at the end of a snapshot file.
const CHECKSUM_BYTES: u64 = 32;

impl Builder<'_> {
    /// Stages and replays the source. Returns the summary and revision of the resulting database,
    /// which stays on the node. Use `replay_to_snapshot` to download it instead.
    pub(crate) async fn replay_on_node(
        &self,
        source: Source,
        base: AppliedState,
    ) -> Result<(DatabaseSummary, i64), ShownError> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let flush_database = async |client: EtcdClient| {
            let revision = client.status().await?.header.revision;
            // Request a snapshot only to flush the database. etcd commits it before sending the first part.
            client.snapshot().await?.next().await?;
            Ok(revision)
        };
        let last_index = self.stage_for_replay(source, base).await?;
        let live_revision = self.replay(last_index, flush_database).await?;
        self.wait_for_exit(workspace).await?;
        let _progress = self.context.progress("checking the database", None);
        let path = workspace.scratch_path(STAGED_DATABASE);
        let summary = workspace.verify_database(&path).await?;
        match summary.revision.unwrap_or(0) {
            stored if stored >= live_revision => Ok((summary, live_revision)),
            stored => Err(workspace.error(
                "replay the log",
                format!("etcd reached revision {live_revision}, but its database ends at {stored}"),
            )),
        }
    }

    /// Replays the staged WAL up to `last_index`, and saves etcd's snapshot. Returns the revision.
    pub(crate) async fn replay_to_snapshot(
        &self,
        last_index: u64,
        path: &Path,
    ) -> Result<i64, ShownError> {
        let save = async |client| Ok(self.save_snapshot(&client, path).await?.revision);
        self.replay(last_index, save).await
    }

    /// Assembles a data directory in which the whole WAL is committed. Returns its last index.
    pub(crate) async fn stage_for_replay(
        &self,
        source: Source,
        base: AppliedState,
    ) -> Result<u64, ShownError> {
        let gap = || ShownError::failed("the log does not continue the database");
        let log_owner = source.log.ok_or_else(gap)?;
        let log = self.members[log_owner].files.log().ok_or_else(gap)?;
        let replay = log.replay.as_ref().ok_or_else(gap)?;
        // Start as late in the WAL as possible without skipping an entry that the base lacks.
        let start = self.members[log_owner].replay_start(base).ok_or_else(gap)?;
        let segments = log.segments.get(start.first_segment..).ok_or_else(gap)?;
        let last_segment = segments.last().ok_or_else(gap)?;
        let workspace = self.recreate_scratch().await?;
        if let (Some((path, _)), Some(settings)) = (&self.snapshot, self.earlier_restore) {
            self.upload_and_restore(path, &self.members[log_owner], settings)
                .await?;
        }
        let staged = |name: &str| workspace.scratch_path(&format!("member/{name}"));
        for directory in ["", "snap", "wal"] {
            workspace.mkdir(&staged(directory)).await?;
        }
        let activity = "copying the log and the database";
        let progress = self.context.progress(activity, Some(0));
        match (source.base, &self.snapshot) {
            (BaseData::Snapshot, _) if self.earlier_restore.is_some() => {
                let (restored, spent) = (
                    workspace.scratch_path("restored"),
                    workspace.scratch_path("repeated"),
                );
                workspace
                    .run_helper(
                        Command::rename(&format!("{restored}/member/snap/db"), &staged("snap/db"))
                            .then(Command::rename(&restored, &spent)),
                    )
                    .await?;
            }
            (BaseData::Member(owner), _) => self.stage(owner, "snap/db", None, &progress).await?,
            (BaseData::Snapshot, Some((path, summary))) => {
                let (size, to) = (summary.file_bytes - CHECKSUM_BYTES, staged("snap/db"));
                progress.inc_length(size);
                workspace.upload(path, size, &to, &progress).await?;
            }
            // An empty base needs no database, and a salvage replays the WAL by itself.
            _ => {}
        }
        for segment in segments {
            let (name, max_bytes) = (format!("wal/{}", segment.name), Some(segment.used_bytes));
            self.stage(log_owner, &name, max_bytes, &progress).await?;
        }
        if let Some(name) = &start.raft_snapshot {
            let name = format!("snap/{name}");
            self.stage(log_owner, &name, None, &progress).await?;
        }
        let last_path = staged(&format!("wal/{}", last_segment.name));
        // This record marks every entry as committed, so that etcd applies all of them.
        workspace.append(&last_path, &replay.commit_record).await?;
        Ok(replay.end.index)
    }

    /// Copies the file `name` of `self.members[owner]` to the scratch directory: within the node,
    /// from the owner's node, or from an earlier download to this machine.
    async fn stage(
        &self,
        owner: usize,
        name: &str,
        max_bytes: Option<u64>,
        progress: &ProgressBar,
    ) -> Result<(), ShownError> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let files = &self.members[owner].files;
        let Some(ListedFile { path, metadata }) = files.listing.get(name) else {
            return Err(ShownError::failed(format!("{name} has disappeared")));
        };
        let to = workspace.scratch_path(&format!("member/{name}"));
        let size = metadata.size_bytes.min(max_bytes.unwrap_or(u64::MAX));
        progress.inc_length(size);
        if owner == self.record.first {
            workspace.copy(path, size, &to, progress).await
        } else if let Some(origin) = &self.members[owner].workspace
            && !files.uses_local_copy
        {
            workspace.relay(origin, path, size, &to, progress).await
        } else {
            let local_copy = files.directory.join(name);
            workspace.upload(&local_copy, size, &to, progress).await
        }
    }

    /// Runs etcd alone on the staged copy, and kills it after `use_client` has used it.
    async fn replay(
        &self,
        last_index: u64,
        use_client: impl AsyncFnOnce(EtcdClient) -> Result<i64, ShownError>,
    ) -> Result<i64, ShownError> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let data_dir = format!("--data-dir={}", workspace.scratch_dir);
        // Run etcd under the name of the member that owns the WAL. etcd writes its name to the stored member
        // list, and a later recovery reads the members from that list.
        let log_owner = self.source.and_then(|source| source.log);
        let name = log_owner.map(|owner| format!("--name={}", self.members[owner].name()));
        let tls = if self.programs.replay_needs_certificate {
            ReplayTls::install(workspace).await?
        } else {
            ReplayTls::off()
        };
        let mut arguments: Vec<&str> = REPLAY_FLAGS.to_vec();
        arguments.extend(tls.etcd_flags.iter().map(String::as_str));
        arguments.push(&data_dir);
        arguments.extend(self.programs.etcd_flags.iter().map(String::as_str));
        arguments.extend(name.as_deref());
        // The path of a socket may have only about a hundred bytes.
        let temporary = std::env::temp_dir();
        let local =
            (workspace.host == Host::Workstation).then(|| ScratchDirectory::create(&temporary));
        let local = local.transpose().map_err(local_error(&temporary))?;
        let directory = local.as_ref().map_or(workspace.scratch_dir.clone(), |it| {
            it.path.display().to_string()
        });
        let socket = ReplaySocket::new(workspace, &directory);
        let work = async {
            use_client(
                self.replayed_client(workspace, socket, &tls, last_index)
                    .await?,
            )
            .await
        };
        tokio::select! {
            output = self.programs.etcd.run(workspace, &directory, &arguments) => {
                Err(workspace.error("replay the log", exit_reason(output)))
            }
            result = work => result,
        }
    }

    /// Waits for the replaying etcd and returns a client. Fails unless etcd has applied entry `last_index`.
    async fn replayed_client(
        &self,
        workspace: &Workspace,
        socket: ReplaySocket,
        tls: &ReplayTls,
        last_index: u64,
    ) -> Result<EtcdClient, ShownError> {
        let timeout = Duration::from_secs(30);
        let config = Arc::new(net::client_config(&tls.client)?);
        let dialer = Dialer::new(config, timeout).with_tunnel(Arc::new(socket));
        let endpoint = Endpoint::parse(tls.url(), /* default_tls */ false)?;
        let replayed = self.context.wait_for("replaying the log", async || {
            let client = EtcdClient::connect(&dialer, &endpoint, timeout).await?;
            // etcd answers nothing, not even with a denial, until it has replayed the WAL.
            match client.read(/* serializable */ false).await {
                Err(error) if error.probe_error_kind() != ProbeErrorKind::Auth => Err(error.into()),
                _ => Ok(client),
            }
        });
        let mut client = replayed.await?;
        if let Some(login) = self.context.cluster.login() {
            client.authenticate(&login.name, &login.password).await?;
        }
        match client.status().await?.raft_applied_index {
            // etcd appends its own entries at startup, so a complete replay passes `last_index`.
            applied if applied > last_index => Ok(client),
            applied => Err(workspace.error(
                "replay the log",
                format!("etcd applied {applied} of {last_index} entries"),
            )),
        }
    }

    /// Waits until the replay's socket closes, which happens when etcd's last thread has ended.
    async fn wait_for_exit(&self, workspace: &Workspace) -> Result<(), ShownError> {
        let ReplaySocket { machine, path } = ReplaySocket::new(workspace, &workspace.scratch_dir);
        let check_closed =
            async || match with_io_timeout(machine.connect(Socket::Unix(&path))).await {
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => Ok(()),
                Err(error) => Err(workspace.error("check the replay's socket", error)),
                Ok(_) => Err(ShownError::failed("its etcd is still running")),
            };
        let activity = "waiting for the replay to exit";
        self.context.wait_for(activity, check_closed).await
    }
}

struct ReplaySocket {
    machine: Arc<dyn Machine>,
    path: String,
}

impl ReplaySocket {
    fn new(workspace: &Workspace, directory: &str) -> Self {
        // etcd creates the socket in its working directory, which is `/` in a container.
        let directory = match workspace.host {
            Host::Container => "",
            Host::Node | Host::Pod | Host::Workstation => directory,
        };
        let path = format!("{directory}/{REPLAY_SOCKET}");
        let machine = Arc::clone(&workspace.machine);
        Self { machine, path }
    }
}

#[async_trait]
impl StreamFactory for ReplaySocket {
    async fn open(&self, _: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let stream = match self.machine.as_talos() {
            #[cfg(unix)]
            Some(_) => tokio::net::UnixStream::connect(&self.path)
                .await
                .map(|it| Box::new(it) as _),
            _ => self.machine.connect(Socket::Unix(&self.path)).await,
        };
        stream.map_err(|error| EtcdError::from_io(&self.path, &error))
    }
}
