// SPDX-License-Identifier: Apache-2.0

//! Finds out how the operator's run of `--cluster-reset` has ended, and undoes one that failed.
//!
//! The restored database does not show that, because it is in place before the part that can fail: the server then
//! decrypts its CAs and keys, copies `server/tls` to `server/tls-TIME`, and replaces its files (k3s
//! `pkg/cluster/bootstrap.go`). Nor does the exit code, which is 0 after an interruption. So the printed command also
//! keeps a mark until the reset has exited.

use base::error::ShownError;
use engine::journal::Event;
use engine::{Failure, refuse, stamp};
use jiff::Timestamp;
use node_helper::Command;
use planner::{Refusal, RefusalId};

use super::rancher::{RESET_MARK, USED_SNAPSHOT};
use crate::recover::Recovery;

impl Recovery {
    /// Where the printed command moves the first member's data.
    pub(super) fn kept_data_path(&self) -> Result<String, ShownError> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        Ok(format!(
            "{}.before-{}",
            workspace.paths.member_dir(),
            self.record.stamp
        ))
    }

    /// The directories to which that command or the reset has moved data, with the time of their logs.
    pub(super) async fn moved_data(&self) -> Result<Vec<(String, Option<Timestamp>)>, Failure> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let names = workspace.machine.list(&workspace.paths.data_dir).await;
        let mut found = Vec::new();
        for name in names.map_err(|error| workspace.error("list the old data", error))? {
            let path = workspace.paths.in_data_dir(&name);
            if name.starts_with("etcd-old-") || path == self.kept_data_path()? {
                let files = workspace.list_files(&format!("{path}/member/wal")).await?;
                let segments = files.iter().filter(|it| it.0.ends_with(".wal"));
                found.push((path, segments.map(|it| it.1.modified()).max()));
            }
        }
        Ok(found)
    }

    pub(super) async fn record_moved_data(&self) -> Result<(), Failure> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let (from, to) = (workspace.paths.member_dir(), self.kept_data_path()?);
        if workspace.metadata(&to).await?.is_some() {
            self.context.write_event(Event::SetAside { from, to })?;
        }
        Ok(())
    }

    /// Sets the result of a failed reset aside, and gives the member its old data back. Returns whether it did.
    pub(super) async fn undo_failed_reset(&self) -> Result<bool, Failure> {
        let first = self.first_member();
        let (Some(server), (node, workspace)) = (&first.server, first.node_and_workspace()?) else {
            return Ok(false);
        };
        let (data, kept, before) = (
            workspace.paths.member_dir(),
            self.kept_data_path()?,
            first.record.log_modified,
        );
        let mut moved = self.moved_data().await?.into_iter();
        let old = moved.find(|(path, time)| *path == kept || before.is_some() && *time == before);
        let has_changed = self.has_log_changed(self.first_position()).await?;
        // A start removes the flag and writes the configuration, so clients may have used any other data.
        let is_unused = workspace
            .metadata(&server.data_path("server/db/reset-flag"))
            .await?
            .is_some()
            || workspace
                .metadata(&format!("{data}/config"))
                .await?
                .is_none();
        let has_begun = old.as_ref().is_some_and(|it| it.0 == kept)
            || has_changed && (old.is_some() || before.is_none());
        if !has_begun || !is_unused || self.has_reset_finished().await? {
            return Ok(false);
        }
        // RKE2 leaves the reset's etcd running.
        node.manager.stop().await?;
        let now = stamp(Timestamp::now());
        let set_aside = async |path: &str| {
            workspace
                .run_helper(Command::rename(path, &format!("{path}.before-{now}")))
                .await
        };
        // The reset can have written the backup's files there. A start takes a missing file from the datastore.
        let uploaded = workspace
            .metadata(&workspace.scratch_path(USED_SNAPSHOT))
            .await?
            .map(|it| it.modified());
        for name in ["passwd", "ipsec.psk", "encryption-config.json"] {
            let path = server.data_path(&format!("server/cred/{name}"));
            if workspace
                .metadata(&path)
                .await?
                .zip(uploaded)
                .is_some_and(|(it, uploaded)| it.changed().as_second() >= uploaded.as_second())
            {
                set_aside(&path).await?;
            }
        }
        if let Some(copy) = self.copy_of_certificates().await? {
            let own = server.data_path("server/tls");
            if workspace.metadata(&own).await?.is_some() {
                set_aside(&own).await?;
            }
            workspace.run_helper(Command::rename(&copy, &own)).await?;
        }
        if workspace.metadata(&data).await?.is_some() {
            let failed = format!("{data}-old-{}-failed", Timestamp::now().as_second());
            workspace
                .run_helper(Command::rename(&data, &failed))
                .await?;
            self.context.note(&format!(
                "kept the result of the failed restore as {failed}"
            ));
        }
        if let Some((path, _)) = old {
            workspace.run_helper(Command::rename(&path, &data)).await?;
        }
        let mark = workspace.scratch_path(RESET_MARK);
        if workspace.metadata(&mark).await?.is_some() {
            set_aside(&mark).await?;
        }
        Ok(true)
    }

    /// When the reset renamed the member, which it does once it has restored the database.
    async fn restored_at(&self) -> Result<Option<i64>, Failure> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let name = workspace
            .metadata(&format!("{}/name", workspace.paths.member_dir()))
            .await?;
        Ok(name.map(|it| it.modified().as_second()))
    }

    /// The directory in which the reset has kept the server's own certificates.
    async fn copy_of_certificates(&self) -> Result<Option<String>, Failure> {
        let first = self.first_member();
        let (Some(server), Some(restored), (_, workspace)) = (
            &first.server,
            self.restored_at().await?,
            first.node_and_workspace()?,
        ) else {
            return Ok(None);
        };
        let names = workspace.machine.list(&server.data_path("server")).await;
        let names = names.map_err(|error| workspace.error("list the server's files", error))?;
        let times = names
            .iter()
            .filter_map(|it| it.strip_prefix("tls-")?.parse::<i64>().ok());
        Ok(times
            .filter(|it| *it >= restored)
            .min()
            .map(|it| server.data_path(&format!("server/tls-{it}"))))
    }

    async fn has_reset_finished(&self) -> Result<bool, Failure> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        if self.restored_at().await?.is_none()
            || workspace.log_modified().await?.is_none()
            || workspace
                .metadata(&workspace.scratch_path(RESET_MARK))
                .await?
                .is_some()
        {
            return Ok(false);
        }
        if self.copy_of_certificates().await?.is_some() {
            return Ok(true);
        }
        // If the data has no CAs and keys, there is no such copy.
        let profile = self
            .api_servers()
            .await
            .profile_of(&self.record.recovered_data()?.snapshot)
            .await;
        Ok(profile.is_ok_and(|it| it.is_none_or(|it| it.bootstrap_keys.is_empty())))
    }

    pub(super) async fn check_restore_has_ended(&self) -> Result<(), Failure> {
        let (node, workspace) = self.first_member().node_and_workspace()?;
        let machine = workspace.machine.as_ref();
        let ids = machine
            .process_ids(&["rke2", "rke2 server", "k3s", "k3s server", "k3s-server"])
            .await;
        for pid in ids.map_err(|error| workspace.error("list the processes", error))? {
            let is_server = machine
                .process_strings(pid, "cmdline")
                .await
                .join(" ")
                .contains(" server");
            let is_in_pod = machine
                .read_text(&format!("/proc/{pid}/cgroup"))
                .await
                .is_ok_and(|it| it.contains("kubepods"));
            if is_server && !is_in_pod && !node.view.restarts_by_itself {
                return Err(Failure::failed_with_hint(
                    format!(
                        "the restore is still running on {} (pid {pid})",
                        machine.name()
                    ),
                    "Wait until it has ended.",
                ));
            }
        }
        Ok(())
    }

    /// Refuses a rollback once the restore has finished.
    pub(crate) async fn check_restore_not_run(&self) -> Result<(), Failure> {
        if self.record.prepared.is_none() || self.first_member().node.is_none() {
            return Ok(());
        }
        self.check_restore_has_ended().await?;
        if !self.has_new_cluster_started() {
            self.undo_failed_reset().await?;
        }
        if !self.has_log_changed(self.first_position()).await? {
            return Ok(());
        }
        let sentence = format!(
            "the data of {} was restored or changed",
            self.first_member().name()
        );
        refuse(
            Refusal::new(RefusalId::TooLate, sentence, "resume the recovery instead")
                .with_commands([self.context.resume_command()]),
        )
    }
}
