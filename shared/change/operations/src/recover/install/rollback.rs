// SPDX-License-Identifier: Apache-2.0

//! Rolls a recovery back, and advises a resumed run whose *first member* is unreachable. The step `Swap`
//! gives that member the restored data, and `Start` starts it as the new cluster. From `Start` on, a rollback
//! could lose new writes, so it is allowed in only two cases:
//! - `Start` is unfinished, and the new WAL holds no write.
//! - `--destroyed` names the first member, and no other member has begun to join.

use node_helper::Command;
use std::time::Duration;

use base::error::ShownError;
use base::shell::quote;
use engine::{Failure, StepId, refuse, stamp};
use jiff::Timestamp;
use member_manager::view::RuntimeState;
use planner::{Refusal, RefusalId};
use recovery::gate::Clearance;

use crate::recover::Recovery;
use crate::recover::evidence::member::Member;
use crate::recover::source::plan::rejoins;
use crate::steps::{not_restarted_warning, reason_not_to_restart};

const STAMP_RESOLUTION: Duration = Duration::from_secs(1);

#[derive(PartialEq, Eq)]
#[must_use]
pub(crate) enum Undone {
    Yes,
    /// Somebody has started the restored member, so the new cluster counts as started.
    TooLate,
}

impl Recovery {
    /// Whether the new cluster was started, or that was attempted.
    pub(crate) fn has_new_cluster_started(&self) -> bool {
        self.record.step >= StepId::Start
    }

    /// Refuses a rollback from step `Start` on, unless the new cluster's only member was destroyed.
    pub(crate) fn too_late_refusal(&self) -> Option<Refusal> {
        let is_new_cluster_destroyed =
            || self.is_first_alone_and_unreachable() && self.is_destroyed(self.first_member());
        if !self.has_new_cluster_started() || is_new_cluster_destroyed() {
            return None;
        }
        let sentence = "the new cluster has been started and may have accepted writes";
        let remedy = "resume the recovery instead. The old data is still on the nodes";
        Some(Refusal::new(RefusalId::TooLate, sentence, remedy))
    }

    /// Whether the start of the first member has begun but not finished, and its node is reachable.
    pub(crate) fn is_start_unfinished(&self) -> bool {
        let first = self.first_member();
        self.record.step == StepId::Start && !first.record.has_joined && first.node.is_some()
    }

    /// Stops the first member, and clears its restored data, if the new cluster has accepted no write.
    async fn stop_first_if_unused(&self) -> Result<Option<Clearance>, Failure> {
        let (gate, (node, _)) = (self.gate(), self.first_member().node_and_workspace()?);
        // Checking before the stop avoids stopping a cluster that is in use. The check is repeated
        // afterwards, because a write may have arrived in between.
        if !self.has_new_data(node) || gate.clear_unused(&self.copy_directory).await?.is_none() {
            return Ok(None);
        }
        node.manager.stop().await?;
        let clearance = gate.clear_unused(&self.copy_directory).await?;
        if clearance.is_none() {
            self.context
                .warn("the new cluster is now stopped, but it may have accepted a write");
        }
        Ok(clearance)
    }

    /// Whether the first member is unreachable, and is the only member of the new cluster. A join begins by
    /// setting the old data aside, so nobody has joined if every other locked node still shows its old WAL.
    pub(crate) fn is_first_alone_and_unreachable(&self) -> bool {
        let mut other_locked_members = self.members.iter().filter(|member| {
            member.record.was_reached_at_lock() && member.name() != self.first_member().name()
        });
        let has_old_data = |m: &Member| m.node.as_ref().is_some_and(|node| self.has_old_data(node));
        self.is_first_unreachable() && other_locked_members.all(has_old_data)
    }

    /// Whether the first member's node was not reached, and its client and peer ports did not respond.
    fn is_first_unreachable(&self) -> bool {
        let observed = self.first_member().find_in(&self.context.observation);
        let responds = observed.is_some_and(|it| it.answered() || it.peer_tls.value().is_some());
        self.first_member().node.is_none() && !responds
    }

    /// Fails a resumed run if members still have to join through an unreachable first member. The hint
    /// advises `rollback --destroyed` if `too_late_refusal` would allow that, and otherwise `resume`.
    pub(crate) fn check_first_is_reachable(&self) -> Result<(), ShownError> {
        let mut members = self.members.iter();
        let has_pending_joins = members.any(|member| rejoins(member) && !member.record.has_joined);
        // If the first member was destroyed, the rest can join through any member that has joined.
        let can_join_elsewhere =
            self.is_destroyed(self.first_member()) && self.joined_member().is_some();
        if !has_pending_joins || can_join_elsewhere || !self.is_first_unreachable() {
            return Ok(());
        }
        let name = self.first_member().name();
        let error = ShownError::failed(format!(
            "{name}, the first member of the new cluster, is unreachable"
        ))
        .with_hint("Bring its node back, then resume.");
        let context = &self.context;
        let (action, command) = match self.is_first_alone_and_unreachable() {
            true => ("roll back and recover again", context.rollback_command()),
            false => ("run", context.resume_command()),
        };
        Err(error.with_hint(format!(
            "If that machine is permanently lost, {action}:\n  {command} --destroyed {}",
            quote(name)
        )))
    }

    /// Runs `undo` for the user's `rollback`, unless the new cluster may have writes to keep.
    pub(crate) async fn undo_as_requested(&mut self) -> Result<Vec<String>, Failure> {
        match self.is_on_talos() {
            true => self.check_nothing_was_reset().await?,
            false => self.check_restore_not_run().await?,
        }
        if self.is_start_unfinished() && self.stop_first_if_unused().await?.is_some() {
            // A start without writes can be undone. Record the step before it, so `too_late_refusal` passes.
            self.record.step = StepId::Swap;
            self.save_record()?;
        }
        self.too_late_refusal().map_or(Ok(()), refuse)?;
        let changed_by_others = self.undo().await?;
        self.warn_of_changed_tokens().await;
        // `too_late_refusal` allows a started cluster only if its sole member was destroyed.
        if self.has_new_cluster_started() {
            let name = self.first_member().name();
            let snapshot = &self.record.recovered_data()?.snapshot;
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
        Ok(changed_by_others)
    }

    /// Returns the locked nodes to their state before the recovery, and unlocks them. The first member gets
    /// its old data back unless the new cluster has started. Each member gets its saved container, manifest
    /// or unit back if a restart is safe. Returns the members whose data was changed outside this run.
    pub(crate) async fn undo(&mut self) -> Result<Vec<String>, Failure> {
        if !self.has_new_cluster_started()
            && self.undo_swap().await? == Undone::TooLate
            && let Some(refusal) = self.too_late_refusal()
        {
            return refuse(refusal.with_commands([self.context.resume_command()]));
        }
        let mut changed_by_others = Vec::new();
        for (position, node) in self.locked_nodes() {
            // The member stays stopped, and its replacement can be resumed.
            if let Some(lock) = &self.members[position].record.replacement {
                node.manager.release().await?;
                node.manager.lock(lock).await?;
                continue;
            }
            self.return_credentials(&self.members[position]).await?;
            if let Some(saved) = self.saved_definition(position)? {
                let name = self.members[position].name();
                let has_run_since_stop = self.has_run_since_stop(position).await?;
                let mut restart_hazard = reason_not_to_restart(&self.context, &saved, &node.view);
                if has_run_since_stop && node.view.runtime == RuntimeState::Stopped {
                    // Somebody who started and stopped the member may have used `--force-new-cluster`. If it
                    // were restarted, it would then serve clients alone.
                    restart_hazard =
                        restart_hazard.or(Some("its log has changed since this run stopped it"));
                }
                match restart_hazard {
                    Some(reason) => self.context.warn(&not_restarted_warning(name, reason)),
                    None => node.manager.restore(&saved).await?,
                }
                // `had_displaced_data`: before this run, the data was deleted or moved while etcd ran.
                if has_run_since_stop || restart_hazard.is_some() || saved.had_displaced_data {
                    changed_by_others.push(name.to_owned());
                }
            }
            node.manager.release().await?;
        }
        self.check_locked_nodes_reachable()?;
        self.report_kept_snapshots();
        Ok(changed_by_others)
    }

    /// Whether the modification time of the member's WAL shows that etcd ran after this run stopped it.
    async fn has_run_since_stop(&self, position: usize) -> Result<bool, ShownError> {
        let is_time_recorded = self.members[position].record.log_modified.is_some();
        Ok(is_time_recorded && self.has_log_changed(position).await?)
    }

    /// Lists this run's snapshots. They are kept, because one may be the only sound copy of the data.
    fn report_kept_snapshots(&self) {
        let live =
            (0..self.members.len()).map(|position| self.builder().live_snapshot_path(position));
        let paths = live.chain([
            self.builder().overwritten_snapshot_path(),
            self.builder().recovered_snapshot_path(),
        ]);
        for path in paths.filter(|path| path.exists()) {
            self.context.note(&format!(
                "The snapshot {} was kept. It contains every Secret, so delete it when you no longer need it.",
                path.display()
            ));
        }
    }

    /// Gives the first member its old data and settings back, and removes the restore's scratch directory.
    pub(crate) async fn undo_swap(&mut self) -> Result<Undone, Failure> {
        self.refresh_nodes().await?;
        let is_gone = self.first_member().node.is_none() && self.is_destroyed(self.first_member());
        let was_prepared = self.record.prepared.take().is_some();
        if self.record.step == StepId::Swap && !is_gone && !was_prepared {
            let (node, workspace) = self.first_member().node_and_workspace()?;
            if self.has_new_data(node) {
                let Some(clearance) = self.stop_first_if_unused().await? else {
                    self.record.step = StepId::Start;
                    // The consent was for the source, and does not cover what other members have taken meanwhile.
                    self.record.choices.accept_data_loss = false;
                    self.save_record()?;
                    return Ok(Undone::TooLate);
                };
                // A stamp counts seconds, and must differ from those of this run and of the next. Otherwise
                // that run's rollback would take this data for the old data.
                tokio::time::sleep(STAMP_RESOLUTION).await;
                self.set_aside(self.first_position(), &stamp(Timestamp::now()), &clearance)
                    .await?;
                tokio::time::sleep(STAMP_RESOLUTION).await;
            }
            if let Some(saved) = self.saved_definition(self.first_position())? {
                node.manager
                    .undo_join_settings(&saved, &self.record.stamp)
                    .await?;
            }
            for (path, old) in self.old_data_paths(&workspace.paths) {
                if workspace.metadata(&old).await?.is_some() {
                    workspace.run_helper(Command::rename(&old, &path)).await?;
                }
            }
        }
        if let Some(workspace) = &self.first_member().workspace {
            workspace.remove_scratch().await?;
        }
        // Return to the first step, from which a resumed run starts over.
        self.record.step = StepId::Lock;
        self.save_record()?;
        self.refresh_nodes().await?;
        Ok(Undone::Yes)
    }
}
