// SPDX-License-Identifier: Apache-2.0

//! What a replay and a restore work with. Neither touches a member's own data.

use cli::system::ScratchDirectory;

use std::path::{Path, PathBuf};

use base::error::ShownError;
use engine::{Context, Failure};
use etcd_api::EtcdClient;
use etcd_files::DatabaseSummary;
use recovery::{AppliedState, BaseData, Source};

use super::programs::Programs;
use crate::member_files::files::state_if_sound;
use crate::member_files::workspace::Workspace;
use crate::recover::evidence::member::Member;
use crate::recover::record::{Record, RestoreSettings};
use crate::steps::save_snapshot;

pub(crate) struct Builder<'a> {
    pub context: &'a Context,
    pub record: &'a Record,
    pub members: &'a [Member],
    pub programs: &'a Programs,
    pub copy_directory: &'a ScratchDirectory,
    pub source: Option<Source>,
    /// The file of `--snapshot`, unpacked.
    pub snapshot: Option<(PathBuf, &'a DatabaseSummary)>,
    pub earlier_restore: Option<&'a RestoreSettings>,
    pub replayed_summary: Option<&'a DatabaseSummary>,
}

impl<'a> Builder<'a> {
    pub(crate) async fn recreate_scratch(&self) -> Result<&'a Workspace, ShownError> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        workspace.remove_scratch().await?;
        workspace.mkdir(&workspace.scratch_dir).await?;
        Ok(workspace)
    }

    pub fn first_member(&self) -> &'a Member {
        &self.members[self.record.first]
    }

    pub(crate) fn restores_on_node(&self) -> bool {
        let is_replayed =
            |source: Source| source.log.is_some() && source.base != BaseData::Salvaged;
        self.programs.can_restore_on_node && self.source.is_some_and(is_replayed)
    }

    pub(crate) fn recovered_snapshot_path(&self) -> PathBuf {
        self.snapshot_path(/* suffix */ "")
    }

    /// Where to save a snapshot from the running member at `position`, if its database file was not read.
    pub(crate) fn live_snapshot_path(&self, position: usize) -> PathBuf {
        self.snapshot_path(&format!("-live-{position}"))
    }

    /// Where to save a snapshot of a working cluster before it is overwritten.
    pub(crate) fn overwritten_snapshot_path(&self) -> PathBuf {
        self.snapshot_path("-before")
    }

    fn snapshot_path(&self, suffix: &str) -> PathBuf {
        let name = format!("etcd-{}{suffix}.db", self.context.lock_holder.run);
        self.context.options.snapshot_dir().join(name)
    }

    /// Downloads a running member's snapshot, and moves it to `path` only after it has been verified.
    pub(crate) async fn save_snapshot(
        &self,
        client: &EtcdClient,
        path: &Path,
    ) -> Result<AppliedState, ShownError> {
        let from = client.endpoint().to_string();
        let partial = self.copy_directory.path.join("snapshot.db.part");
        let saved = save_snapshot(
            self.context,
            &crate::steps::Sender::Client(Box::new(client.clone())),
            &from,
            &partial,
            path,
        )
        .await;
        let report = &saved.map_err(Failure::into_error)?.report;
        state_if_sound(&report.into())
            .ok_or_else(|| ShownError::failed(format!("the snapshot from {from} has no revision")))
    }
}
