// SPDX-License-Identifier: Apache-2.0

//! Turns the data that a recovery chose (the *source*) into a new data directory, and keeps a snapshot of it
//! on this machine. The restore runs in a scratch directory on the node of the *first member*, which starts
//! the new cluster. There are two routes:
//! - `restore_on_node` uses the *replayed* database, to which a temporary etcd has applied the source's WAL.
//!   It is in the scratch directory at `STAGED_DATABASE`. The snapshot is saved after the cluster starts.
//! - `upload_and_restore` uploads a snapshot that an earlier step has put on this machine.

use node_helper::Command;
use std::fs;
use std::path::{Path, PathBuf};

use base::error::ShownError;
use etcd_files::DatabaseSummary;
use indicatif::ProgressBar;
use model::{ClusterId, REVISION_BUMP};
use recovery::{AppliedState, BaseData, Source};
use salvage::{STAGED_DATABASE, write_bumped_snapshot};

use super::builder::Builder;
use super::programs::exit_reason;
use crate::member_files::files::{append_checksum, check_database, local_error, run_blocking};
use crate::member_files::workspace::Host;
use crate::member_files::workspace::Workspace;
use crate::recover::evidence::member::Member;
use crate::recover::record::{RecoveredData, RestoreSettings};

/// The new member directory, below the scratch directory.
const RESTORED_MEMBER_DIR: &str = "restored/member";
pub(crate) const UPLOADED_SNAPSHOT: &str = "snapshot.db";
/// A revision from this value up can only be the result of damage.
pub(crate) const IMPLAUSIBLE_REVISION: i64 = 1 << 50;

impl Builder<'_> {
    /// Returns the path and revision of a snapshot of the source, for `upload_and_restore`.
    pub(crate) async fn snapshot_of_source(
        &self,
        source: Source,
        base: AppliedState,
    ) -> Result<(PathBuf, i64), ShownError> {
        let path = self.recovered_snapshot_path();
        if source.log.is_some() {
            let last_index = self.stage_for_replay(source, base).await?;
            let revision = self.replay_to_snapshot(last_index, &path).await?;
            return Ok((path, revision));
        }
        if let BaseData::Member(position) = source.base {
            let member = &self.members[position];
            let (Some(workspace), Some(checked)) = (&member.workspace, member.files.database())
            else {
                return Err(member.unreachable_error());
            };
            if member.files.uses_local_copy {
                let copy = member.files.directory.join("snap/db");
                // The gate has yet to compare the copy, with the pages that a snapshot leaves out.
                let part = self.copy_directory.path.join("snapshot.db.part");
                fs::copy(&copy, &part).map_err(local_error(&part))?;
                self.keep_as_snapshot(&part, checked, &path).await?;
            } else {
                let from = workspace.paths.database();
                self.save_database(workspace, &from, checked, &path).await?;
            }
        } else if let Some((file, _)) = &self.snapshot {
            if !file.starts_with(&self.copy_directory.path) {
                return Ok((file.clone(), base.revision));
            }
            // Move the unpacked `--snapshot` file out of `copy_directory`, which is deleted at exit.
            fs::rename(file, &path).map_err(local_error(&path))?;
        }
        Ok((path, base.revision))
    }

    /// Downloads a database that was checked on its node, and keeps it as the snapshot `path`.
    async fn save_database(
        &self,
        workspace: &Workspace,
        from: &str,
        checked: &DatabaseSummary,
        path: &Path,
    ) -> Result<(), ShownError> {
        let copy = self.copy_directory.path.join("snapshot.db.part");
        let progress = self.context.progress("saving the snapshot", Some(0));
        let copied = workspace.download(from, checked.file_bytes, &copy, &progress);
        let copied = tokio::select! {
            copied = copied => copied?,
            error = self.context.until_stopped() => return Err(error),
        };
        copied.map_err(|error| workspace.error(&format!("read \"{from}\""), error))?;
        drop(progress);
        self.keep_as_snapshot(&copy, checked, path).await
    }

    /// Makes `copy` the snapshot `path`, if it has the same keys and values as the checked database.
    async fn keep_as_snapshot(
        &self,
        copy: &Path,
        checked: &DatabaseSummary,
        path: &Path,
    ) -> Result<(), ShownError> {
        // Cut off the space that bbolt has preallocated.
        let file = fs::File::options().write(true).open(copy);
        (file.and_then(|file| file.set_len(checked.used_bytes))).map_err(local_error(copy))?;
        let copied = check_database(copy, self.context).await?;
        if !copied.is_sound || (copied.hash, copied.revision) != (checked.hash, checked.revision) {
            return Err(ShownError::failed(
                "the copy of the database on this machine differs from the one that was checked",
            ));
        }
        append_checksum(copy).await?;
        fs::rename(copy, path).map_err(local_error(path))
    }

    /// A revision far above any that clients may have seen, so that it never goes backwards.
    pub(crate) fn new_revision(&self, data: &RecoveredData) -> i64 {
        // Include the revisions of damaged databases, because clients may have seen them too. Skip a revision
        // that is so high that the number itself must be damaged.
        let revisions = self
            .members
            .iter()
            .filter_map(|it| it.files.database()?.revision)
            .chain(self.record.highest_given_up);
        let highest_seen = revisions
            .filter(|revision| *revision < IMPLAUSIBLE_REVISION)
            .chain(data.salvage.iter().map(|s| s.summary.highest_revision))
            .fold(self.record.highest_revision.max(data.revision), i64::max);
        highest_seen + REVISION_BUMP
    }

    /// Restores the data as a cluster of one member, and returns the new cluster id.
    pub(crate) async fn restore(
        &self,
        path: &Path,
        settings: &RestoreSettings,
    ) -> Result<ClusterId, ShownError> {
        // `replayed_summary` is set only if the replayed database was left on the node.
        match self.replayed_summary {
            Some(summary) => self.restore_on_node(summary, path, settings).await?,
            None => {
                self.upload_and_restore(path, self.first_member(), settings)
                    .await?
            }
        }
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let wal = move_wal_to_its_disk(workspace).await?;
        copy_old_ownership(workspace, &wal).await?;
        // The new cluster id is at the start of the first WAL segment, which has sequence number and index 0.
        let segment = format!("{wal}/{0:016x}-{0:016x}.wal", 0);
        let head = workspace.machine.read_range(&segment, 0, 4096).await;
        let identity = head
            .and_then(|head| etcd_files::parse_wal_identity(&head).map_err(std::io::Error::other))
            .map_err(|error| workspace.error("read the restored log", error))?;
        Ok(ClusterId(identity.cluster_id))
    }

    /// Restores the replayed database. If that fails, the database is saved as the snapshot `path` at once.
    /// After a success, `save_and_remove_scratch` saves it once the new cluster has started.
    async fn restore_on_node(
        &self,
        summary: &DatabaseSummary,
        path: &Path,
        settings: &RestoreSettings,
    ) -> Result<(), ShownError> {
        let revision = settings.revision;
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let replayed = workspace.scratch_path(STAGED_DATABASE);
        // `snapshot restore` adds this amount to the revision of the database's last record.
        let amount = revision - summary.last_record.unwrap_or(0);
        let bump = format!("--bump-revision={amount}");
        let restore = async {
            let flags = ["--skip-hash-check", "--mark-compacted", &bump];
            self.run_restore_tool(&replayed, self.first_member(), &settings.token, &flags)
                .await?;
            let restored = workspace.scratch_path(&format!("{RESTORED_MEMBER_DIR}/snap/db"));
            let checked = workspace.verify_database(&restored).await?;
            match checked.revision.unwrap_or(0) {
                actual if actual >= revision => Ok(()),
                actual => Err(workspace.error(
                    "restore the database",
                    format!("the result has revision {actual} instead of {revision}"),
                )),
            }
        };
        let restored = restore.await;
        if restored.is_err() {
            // The user can restore this snapshot in another way. The first error is the one to report.
            let _ = self
                .save_database(workspace, &replayed, summary, path)
                .await;
        }
        restored
    }

    /// Saves the replayed database, if any, as the snapshot, and only then removes the scratch directory. So
    /// if a resumed run still finds that database, the save may be incomplete and is repeated.
    pub(crate) async fn save_and_remove_scratch(&self) -> Result<(), ShownError> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let replayed = workspace.scratch_path(STAGED_DATABASE);
        if workspace.metadata(&replayed).await?.is_some() {
            let checked = match self.replayed_summary {
                Some(checked) => checked,
                None => &workspace.verify_database(&replayed).await?,
            };
            let path = &self.record.recovered_data()?.snapshot;
            self.save_database(workspace, &replayed, checked, path)
                .await?;
        }
        workspace.remove_scratch().await
    }

    pub(crate) async fn upload_and_restore(
        &self,
        path: &Path,
        member: &Member,
        settings: &RestoreSettings,
    ) -> Result<(), ShownError> {
        let snapshot = self
            .upload_bumped(path, settings.revision, salvage::Alarms::Keep)
            .await?;
        let _progress = self.context.progress("restoring the snapshot", None);
        self.run_restore_tool(&snapshot, member, &settings.token, &[])
            .await
    }

    /// Uploads a copy of the snapshot `path` with its revision bumped, and returns its path on the node. The
    /// bump is done on this machine because the restore tools before etcd 3.4.27 and 3.5.10 cannot do it.
    pub(crate) async fn upload_bumped(
        &self,
        path: &Path,
        revision: i64,
        alarms: salvage::Alarms,
    ) -> Result<String, ShownError> {
        let workspace = self.recreate_scratch().await?;
        let bumped = self.bump(path, revision, alarms).await?;
        let size = fs::metadata(&bumped).map_err(local_error(&bumped))?.len();
        let snapshot = workspace.scratch_path(UPLOADED_SNAPSHOT);
        let progress = self.context.progress("sending the snapshot", Some(size));
        workspace
            .upload(&bumped, size, &snapshot, &progress)
            .await?;
        drop(progress);
        fs::remove_file(&bumped).map_err(local_error(&bumped))?;
        Ok(snapshot)
    }

    /// Returns a temporary copy of the snapshot `path` that has `revision`.
    pub(crate) async fn bump(
        &self,
        path: &Path,
        revision: i64,
        alarms: salvage::Alarms,
    ) -> Result<PathBuf, ShownError> {
        let (from, to) = (path.to_owned(), self.copy_directory.path.join("bumped.db"));
        let progress = self.context.progress("bumping the revision", Some(0));
        run_blocking(move || {
            let on_progress = db_report::progress_callback(&progress);
            write_bumped_snapshot(&from, &to, revision, alarms, &on_progress)?;
            Ok(to)
        })
        .await
    }

    /// Runs `snapshot restore` on the first member's node, into the scratch directory.
    async fn run_restore_tool(
        &self,
        snapshot: &str,
        member: &Member,
        token: &str,
        flags: &[&str],
    ) -> Result<(), ShownError> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let target = &member.record.target;
        let peer_urls = target.peer_urls.join(",");
        let initial_cluster = member.initial_cluster_entries();
        let arguments = [
            "snapshot",
            "restore",
            snapshot,
            &format!("--data-dir={}", workspace.scratch_path("restored")),
            &format!("--name={}", target.name),
            &format!("--initial-advertise-peer-urls={peer_urls}"),
            &format!("--initial-cluster={initial_cluster}"),
            // Use a new token, so that the old members cannot mistake the new cluster for their own.
            &format!("--initial-cluster-token=recovered-{token}"),
        ];
        let arguments = [&arguments, flags].concat();
        let tool = &self.programs.restore;
        let restore = tool.run(workspace, &workspace.scratch_dir, &arguments);
        let output = tokio::time::timeout(self.context.options.wait_timeout(), restore).await;
        match output.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(output) if output.code == Some(0) => Ok(()),
            output => Err(workspace.error("restore the snapshot", exit_reason(output))),
        }
    }
}

/// Moves the restored WAL beside the member's separate WAL directory, if it has one. Returns where the WAL is.
async fn move_wal_to_its_disk(workspace: &Workspace) -> Result<String, ShownError> {
    let restored = workspace.scratch_path(&format!("{RESTORED_MEMBER_DIR}/wal"));
    let Some(target) = &workspace.wal_scratch_dir else {
        return Ok(restored);
    };
    workspace
        .run_helper(Command::remove_aside(target).then(Command::mkdir(target)))
        .await?;
    for (name, metadata) in workspace.list_files(&restored).await? {
        let (from, to) = (format!("{restored}/{name}"), format!("{target}/{name}"));
        workspace
            .copy(&from, metadata.size_bytes, &to, &ProgressBar::hidden())
            .await?;
    }
    // A second log in the data directory would become outdated, and could be taken for the member's own.
    let spent = workspace.scratch_path("copied-wal");
    workspace
        .run_helper(Command::rename(&restored, &spent))
        .await?;
    Ok(target.clone())
}

/// Gives the restored files, whose WAL is in `wal`, the owner and SELinux label of the old ones, and syncs
/// them. They hold every Secret, so only the owner gets access, whatever the old modes were.
async fn copy_old_ownership(workspace: &Workspace, wal: &str) -> Result<(), ShownError> {
    let paths = &workspace.paths;
    let old_directory = match workspace.metadata(&paths.member_dir()).await? {
        Some(_) => paths.member_dir(),
        None => paths.data_dir.clone(),
    };
    let old_file = match workspace.metadata(&paths.database()).await? {
        Some(_) => paths.database(),
        None => old_directory.clone(),
    };
    // Another disk can have another label.
    let (old_wal_directory, old_wal_file) = match &paths.wal_dir {
        Some(old) if workspace.metadata(old).await?.is_some() => (old, old),
        _ => (&old_directory, &old_file),
    };
    let member = workspace.scratch_path(RESTORED_MEMBER_DIR);
    let directories = [
        (format!("{member}/snap"), &old_directory, &old_file),
        (wal.to_owned(), old_wal_directory, old_wal_file),
        (member, &old_directory, &old_file),
    ];
    let listings = directories
        .iter()
        .map(|(new, ..)| workspace.list_files(new));
    let listings = futures_util::future::try_join_all(listings).await?;
    // The helper's `like A B` gives B the owner and label of A.
    let mut pairs = Vec::new();
    for ((directory, like_directory, like_file), files) in directories.into_iter().zip(listings) {
        for (file, _) in files {
            pairs.push((like_file, format!("{directory}/{file}")));
        }
        pairs.push((like_directory, directory));
    }
    // In a pod, the helper already runs as etcd's user, and may not change an owner.
    let is_pod = workspace.host == Host::Pod;
    let commands = pairs
        .iter()
        .map(|(old, new)| Command::copy_owner(if is_pod { new } else { old }, new));
    workspace.run_helper(commands.collect()).await
}
