// SPDX-License-Identifier: Apache-2.0

//! Rolls a recovery back. A recovery swaps restored data into the *first member*, and starts it as
//! a new cluster. That can be undone until it accepts a write, or if `--destroyed` names it while
//! it is the only member.

use base::error::ShownError;
use base::shell::quote;
use diagnosis::model::{Refusal, RefusalId};
use engine::{Failure, StepId, refuse, stamp};
use jiff::{SignedDuration, Timestamp};
use node::view::RuntimeState;

use super::Recovery;
use super::plan::rejoins;
use crate::member_files::files::read_history;
use crate::steps::{not_restarted_warning, reason_not_to_restart};

impl Recovery {
    /// Whether the new cluster was started, or that was attempted.
    pub(super) fn has_new_cluster_started(&self) -> bool {
        self.record.step >= StepId::Start
    }

    /// Refuses a rollback once the new cluster has started, unless its only member was destroyed.
    pub(super) fn too_late_refusal(&self) -> Option<Refusal> {
        (self.has_new_cluster_started() && !self.is_new_cluster_destroyed()).then(|| {
            Refusal::new(
                RefusalId::TooLate,
                "the new cluster has been started and may have accepted writes",
                "resume the recovery instead. The old data is still on the nodes",
            )
        })
    }

    fn is_new_cluster_destroyed(&self) -> bool {
        self.is_only_member_unreachable() && self.is_destroyed(self.first_member())
    }

    /// Whether the start of the first member has begun but not finished, and its node is reachable.
    pub(super) fn is_start_pending(&self) -> bool {
        let first = self.first_member();
        self.record.step == StepId::Start && !first.record.has_joined && first.node.is_some()
    }

    /// Stops the first member and returns to the step before its start, unless it has taken a write.
    async fn undo_start(&mut self) -> Result<(), Failure> {
        let (node, workspace) = self.first_member().node_and_workspace()?;
        let has_no_writes = async || {
            let history = read_history(&self.context, workspace, &self.copy_directory).await?;
            // Only a log that still begins at its first entry can prove that nothing was written.
            let complete_history = history.filter(|history| history.offset() == 0);
            Ok::<_, ShownError>(complete_history.is_some_and(|history| !history.has_writes()))
        };
        // Checking before the stop avoids stopping a cluster that is in use. The check is repeated
        // afterwards, because a write may have arrived in between.
        if !self.has_new_data(node) || !has_no_writes().await? {
            return Ok(());
        }
        node.manager.stop().await?;
        if has_no_writes().await? {
            self.record.step = StepId::Swap;
            self.save_record()?;
        }
        Ok(())
    }

    /// Whether the new cluster has only its first member, and that is unreachable. All other members that
    /// this run has locked (those with a recorded `address`) must still have their old data in place.
    pub(crate) fn is_only_member_unreachable(&self) -> bool {
        let mut others = self.members.iter().filter(|member| {
            member.record.address.is_some() && member.name() != self.first_member().name()
        });
        self.is_first_unreachable()
            && others.all(|member| {
                member.node.as_ref().is_some_and(|node| {
                    node.view.data.identity.is_some() && !self.has_new_data(node)
                })
            })
    }

    fn is_first_unreachable(&self) -> bool {
        let observed = self.first_member().find_in(&self.observation);
        self.first_member().node.is_none()
            && !observed
                .is_some_and(|observed| observed.answered() || observed.peer_tls.value().is_some())
    }

    /// Fails if members still have to join through a first member that is unreachable.
    pub(crate) fn check_first_is_reachable(&self) -> Result<(), ShownError> {
        let mut members = self.members.iter();
        let has_joins = members.any(|member| rejoins(member) && !member.record.has_joined);
        let was_removed = self.is_destroyed(self.first_member()) && self.joined_member().is_some();
        if !has_joins || was_removed || !self.is_first_unreachable() {
            return Ok(());
        }
        let name = self.first_member().name();
        let error = ShownError::failed(format!(
            "{name}, the first member of the new cluster, is unreachable"
        ))
        .with_hint("Bring its node back, then resume.");
        let context = &self.context;
        let (action, command) = match self.is_only_member_unreachable() {
            true => ("roll back and recover again", context.rollback_command()),
            false => ("run", context.resume_command()),
        };
        Err(error.with_hint(format!(
            "If that machine is permanently lost, {action}:\n  {command} --destroyed {}",
            quote(name)
        )))
    }

    /// Runs `undo` for the user's `rollback`, unless the new cluster may have writes to keep.
    pub(super) async fn undo_as_requested(&mut self) -> Result<Vec<String>, Failure> {
        if self.is_start_pending() {
            self.undo_start().await?;
        }
        self.too_late_refusal().map_or(Ok(()), refuse)?;
        let changed_members = self.undo().await?;
        // A started cluster only gets here if its only member was destroyed.
        if self.has_new_cluster_started() {
            let name = self.first_member().name();
            let snapshot = &self.recovered_data()?.snapshot;
            let (purpose, flags) = match snapshot.exists() {
                true => (
                    "To restore the recovered data on the other members",
                    format!("--snapshot {}", quote(&snapshot.to_string_lossy())),
                ),
                false => (
                    "This machine has no snapshot of the recovered data. To see what the other members' files hold",
                    "--dry-run".to_owned(),
                ),
            };
            let command = format!("recover {flags} --destroyed {}", quote(name));
            self.context.warn(&format!(
                "any writes that {name} accepted after the restore are lost. {purpose}, run:\n  {}",
                self.context.options.command(&command)
            ));
        }
        Ok(changed_members)
    }

    /// Restores the saved container, manifest or unit on each locked node, and unlocks the node.
    /// Returns the names of the members whose data somebody else has changed.
    pub(crate) async fn undo(&mut self) -> Result<Vec<String>, Failure> {
        if !self.has_new_cluster_started() {
            self.undo_swap().await?;
        }
        let mut changed_members = Vec::new();
        for (position, node) in self.locked_nodes() {
            if let Some(saved) = self.saved_definition(position)? {
                let member = &self.members[position];
                let has_run =
                    member.record.log_modified.is_some() && self.has_log_changed(position).await?;
                // After a start with `--force-new-cluster`, the member would serve clients alone.
                let may_be_forced = has_run && node.view.runtime == RuntimeState::Stopped;
                let reason = reason_not_to_restart(&self.context, &saved, &node.view)
                    .or(may_be_forced.then_some("its log has changed since this run stopped it"));
                match reason {
                    Some(reason) => self
                        .context
                        .warn(&not_restarted_warning(member.name(), reason)),
                    None => node.manager.restore(&saved).await?,
                }
                if has_run || reason.is_some() || saved.had_displaced_data {
                    changed_members.push(member.name().to_owned());
                }
            }
            node.manager.release().await?;
        }
        self.check_stopped_nodes_reachable()?;
        self.report_kept_snapshots();
        Ok(changed_members)
    }

    /// Lists this run's snapshots. They are kept, because one may be the only sound copy of the data.
    fn report_kept_snapshots(&self) {
        // Snapshots of running members end in `-live-N`. The recovered snapshot has no suffix.
        let live = (0..self.members.len()).map(|position| format!("-live-{position}"));
        let paths = live.chain([String::new()]).map(|s| self.snapshot_path(&s));
        for path in paths.filter(|path| path.exists()) {
            self.context.note(&format!(
                "The snapshot {} was kept. It contains every Secret, so delete it when you no longer need it.",
                path.display()
            ));
        }
    }

    /// Gives the first member its old data back, and removes the scratch directory.
    pub(crate) async fn undo_swap(&mut self) -> Result<(), Failure> {
        self.refresh_nodes().await?;
        let is_gone = self.first_member().node.is_none() && self.is_destroyed(self.first_member());
        if self.record.step == StepId::Swap && !is_gone {
            let (node, workspace) = self.first_member().node_and_workspace()?;
            if self.has_new_data(node) {
                // The restored data is kept, because somebody may have started etcd and written to it.
                node.manager.stop().await?;
                // Names carry a timestamp in seconds. Adding one avoids the name of the old data.
                let later = Timestamp::now() + SignedDuration::from_secs(1);
                node.manager.set_aside(&stamp(later)).await?;
            }
            if let Some(saved) = self.saved_definition(self.record.first)? {
                node.manager
                    .undo_join_settings(&saved, &self.record.stamp)
                    .await?;
            }
            let old = workspace.paths.in_data_dir(&self.old_data_name());
            if workspace.metadata(&old).await?.is_some() {
                workspace
                    .run_helper(&["rename", &old, &workspace.paths.member_dir()])
                    .await?;
            }
        }
        if let Some(workspace) = &self.first_member().workspace {
            workspace.remove_scratch().await?;
        }
        // Return to the first step, from which a resumed run starts over.
        self.record.step = StepId::Lock;
        self.save_record()?;
        Ok(self.refresh_nodes().await?)
    }
}
