// SPDX-License-Identifier: Apache-2.0

//! The steps of a recovery, and its state between them. A recovery restores the chosen data (the
//! source) on one member (the first member), starts it as a new cluster, and joins the others.
//!
//! Until the new cluster starts, a resumed run begins again at the first step. The members may
//! have run in the meantime, so nothing that was derived from their files is reused.

use async_trait::async_trait;
use base::error::ShownError;
use base::plugin::Plugin;
use cli::system::ScratchDirectory;
use engine::journal::Outcome;
use engine::{Context, Failure, Operation, Report, Step, StepId, StepText, Steps, Summary};
use etcd_files::DatabaseSummary;
use planner::Refusal;
use recovery::Source;
use salvage::Salvage;

use super::build::builder::Builder;
use super::build::programs::Programs;
use super::evidence::member::Member;
use super::evidence::records::FullComparison;
use super::gate::Gate;
use super::record::{Record, RestoreSettings};
use super::source::plan::{Plan, rejoins};

pub struct Recovery {
    pub(super) context: Context,
    pub(super) record: Record,
    /// The step in which an earlier process was interrupted. `None` in a new run.
    pub(super) resumed_in: Option<StepId>,
    /// Members are only ever appended, because `record` refers to them by position.
    pub(super) members: Vec<Member>,
    pub(super) full_comparisons: Vec<FullComparison>,
    pub(super) copy_directory: ScratchDirectory,
    /// The `--snapshot` file, once `check_snapshot` has found it sound.
    pub(super) snapshot_summary: Option<DatabaseSummary>,
    /// Set if the log of the `--source` member begins with a restore of that file.
    pub(super) earlier_restore: Option<RestoreSettings>,
    /// `None` without `--salvage`, or if the undamaged files are enough. If the salvage is not possible, its
    /// refusal is kept as `Err`, so that other refusals can be reported first.
    pub(super) salvage: Option<Result<Salvage, Refusal>>,
    /// The database and WAL to restore. `choose_source` sets it.
    pub(super) source: Option<Source>,
    /// The summary of the replayed database, if that stays on the node and is restored there
    /// (`restores_on_node`). Otherwise `Replay` downloads its result, and `Restore` uploads it again.
    pub(super) replayed_summary: Option<DatabaseSummary>,
    pub(super) programs: Programs,
    /// Empty in a resumed run.
    pub(super) plan: Plan,
}

#[async_trait(?Send)]
impl Operation for Recovery {
    fn context(&self) -> &Context {
        &self.context
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn summary(&self) -> Summary {
        self.describe_plan()
    }

    fn steps(&self) -> Steps<Self> {
        use Stage::{Choose, Lock, Reobserve, Replay, Restore, Start, Stop, Swap, Unlock};
        if !self.plan.refusals.is_empty() {
            return Vec::new();
        }
        if self.is_on_talos() {
            let is_repeated = self.resumed_in.is_some_and(|it| it < StepId::Swap);
            let stages = is_repeated.then_some(Reobserve).into_iter();
            let stages = stages.chain([Choose, Replay, Restore, Swap, Start]);
            return stages.map(|it| Box::new(it) as _).collect();
        }
        let mut stages = vec![Lock, Stop, Choose, Replay, Restore, Swap, Start];
        if self.resumed_in.is_some() {
            stages.insert(0, Reobserve);
        }
        let mut members = Vec::from_iter(self.members.iter().enumerate());
        members.sort_by_key(|(_, it)| it.has_fixed_server());
        for (position, member) in members {
            if rejoins(member) && position != self.first_position() {
                let name = member.name().to_owned();
                stages.push(Stage::Join { position, name });
            }
        }
        if self.record.kubernetes.is_some() {
            stages.push(Stage::Verify);
        }
        stages.push(Unlock);
        stages.into_iter().map(|it| Box::new(it) as _).collect()
    }

    fn checkpoint(&mut self, next: StepId) -> Result<(), ShownError> {
        // A resumed run begins with `Observe`, which must not overwrite how far the recovery had got.
        if next != StepId::Observe {
            self.record.step = next;
        }
        self.save_record()
    }

    fn can_roll_back(&self) -> bool {
        self.rollback_refusal().is_none()
    }

    fn rollback_refusal(&self) -> Option<Refusal> {
        if self.is_on_talos() {
            return self.reset_refusal().or(self.too_late_refusal());
        }
        let refusal = self.too_late_refusal()?;
        // Do not refuse yet if `Start` was interrupted. `roll_back` then reads the new cluster's WAL, and
        // refuses unless it shows that nothing was written.
        if self.is_start_unfinished() {
            return None;
        }
        Some(refusal)
    }

    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure> {
        // Find the nodes whose lock this run has lost. The rollback skips them.
        let with_lost_lock: Vec<_> = self
            .reached_nodes()
            .filter(|(_, node)| {
                self.record.step > StepId::Lock
                    && !self.has_locked(node)
                    && node.view.reset.is_none()
            })
            .map(|(position, _)| &self.members[position])
            .filter(|member| member.record.was_reached_at_lock())
            .map(|member| member.name().to_owned())
            .collect();
        let changed_by_others = self.undo_as_requested().await?;
        if !with_lost_lock.is_empty() {
            let sentence = format!(
                "withdrawn: this recovery had lost its lock on {}, so it did not start etcd there. \
                 Check the cluster:\n  {}",
                with_lost_lock.join(", "),
                self.context.options.health_command()
            );
            return Ok((Outcome::ClosedIncomplete, sentence));
        }
        let sentence = match changed_by_others.is_empty() {
            // A node that was reset and bootstrapped again can have the same ids, and a higher revision.
            true if self.is_on_talos() && self.record.prepared.is_some() => format!(
                "withdrawn: this recovery changed no node, and cannot undo a reset. If you ran one, keep \
                 its files in {:?}, and see whether the cluster lacks any of the data:\n  {}",
                self.context.options.snapshot_dir(),
                Plugin::Health.line_with(
                    &format!(
                        "diff {}",
                        base::shell::quote(
                            &self.record.recovered_data()?.snapshot.to_string_lossy()
                        )
                    ),
                    &self.context.options.access_flags
                )
            ),
            true => "rolled back: the members have their old data and settings again".to_owned(),
            false => format!(
                "rolled back, except for the data of {}, which was changed outside this run. \
                 Check the cluster:\n  {}",
                changed_by_others.join(", "),
                self.context.options.health_command()
            ),
        };
        Ok((Outcome::RolledBack, sentence))
    }

    /// Undoes a new run after a refusal. A resumed run is kept, because the user may only have to add a flag.
    async fn undo_refused(&mut self) -> Result<Option<Outcome>, Failure> {
        if self.resumed_in.is_some()
            || self.record.prepared.is_some()
            || self.has_new_cluster_started()
        {
            return Ok(None);
        }
        self.undo().await?;
        Ok(Some(Outcome::Refused))
    }

    fn report(&self) -> Result<Report, ShownError> {
        self.describe_result()
    }
}

/// The steps of a recovery, in order. `describe` states the effect of each.
enum Stage {
    Reobserve,
    Lock,
    Stop,
    Choose,
    Replay,
    Restore,
    Swap,
    Start,
    Join { position: usize, name: String },
    Verify,
    Unlock,
}

#[async_trait(?Send)]
impl Step<Recovery> for Stage {
    fn id(&self) -> StepId {
        match self {
            Self::Reobserve => StepId::Observe,
            Self::Lock => StepId::Lock,
            Self::Stop => StepId::Stop,
            Self::Choose => StepId::Choose,
            Self::Replay => StepId::Replay,
            Self::Restore => StepId::Restore,
            Self::Swap => StepId::Swap,
            Self::Start => StepId::Start,
            Self::Join { .. } => StepId::Join,
            Self::Verify => StepId::Verify,
            Self::Unlock => StepId::Unlock,
        }
    }

    fn member(&self) -> Option<String> {
        match self {
            Self::Join { name, .. } => Some(name.clone()),
            _ => None,
        }
    }

    fn is_reversible(&self) -> bool {
        self.id() < StepId::Start
    }

    fn is_done(&self, recovery: &Recovery) -> bool {
        match self {
            Self::Reobserve => false,
            Self::Join { position, .. } => {
                let record = &recovery.members[*position].record;
                // A node that `Lock` did not reach was never locked or stopped, so it is not joined.
                record.has_joined
                    || (recovery.has_new_cluster_started() && !record.was_reached_at_lock())
            }
            // `record.step` is the last step that began. `Reobserve` resets it to start over.
            _ => recovery.record.step > self.id(),
        }
    }

    fn describe(&self, recovery: &Recovery) -> StepText {
        let first = recovery.first_member().name();
        let effect = match self {
            Self::Restore if recovery.is_on_talos() => "Give it a higher revision, so that clients reload their data, and verify it.".to_owned(),
            Self::Swap if recovery.is_on_talos() => format!("Save every member's files on this machine. Print the commands that reset the nodes, and later the one that bootstraps {first}. You run them, and continue after each. After a reset, there is no rollback."),
            Self::Start if recovery.is_on_talos() => "Wait until the nodes have joined, and compare their data.".to_owned(),
            Self::Reobserve => "Check what has changed since the interruption.".to_owned(),
            Self::Lock => "Lock every reachable node, and save its configuration.".to_owned(),
            Self::Stop if diagnosis::view::has_quorum(&recovery.context.observation) => "Save a snapshot of the working cluster. Then stop every reachable member and keep it from restarting.".to_owned(),
Self::Stop => "Stop every reachable member and keep it from restarting.".to_owned(),
            Self::Choose => "Read the files again, and check the source.".to_owned(),
            Self::Replay if recovery.salvage.is_some() => {
                "Rebuild the database, replay the log on it, verify the result, and save it as a snapshot on this machine.".to_owned()
            }
            Self::Replay if recovery.builder().restores_on_node() => {
                format!("Replay the log on a copy of the database on the node of {first}, and verify the result.")
            }
            Self::Start if recovery.builder().restores_on_node() => {
                format!("Start {first} alone. After its first write, there is no rollback. Then save the recovered data as a snapshot on this machine.")
            }
            Self::Replay => "Save the source as a snapshot on this machine.".to_owned(),
            Self::Restore if recovery.is_restored_by_operator() => format!("Put it on the node of {first}, with a higher revision and without alarms, and verify it."),
            Self::Swap if recovery.is_restored_by_operator() => "Print the distribution's restore command, and stop. You run that command, and then resume.".to_owned(),
            Self::Restore => {
                "Restore it with a new cluster id and a higher revision, so that clients reload their data.".to_owned()
            }
            Self::Swap => {
                format!("Rename any old data of {first}, and put the restored data in its place.")
            }
            Self::Start => {
                format!("Start {first} alone. After its first write, there is no rollback.")
            }
            Self::Join { name, .. } => {
                format!("Rename any old data of {name}, and add it as a new member.")
            }
            Self::Verify => "Check that the API servers can read the Secrets.".to_owned(),
            Self::Unlock => "Release the locks.".to_owned(),
        };
        StepText::new(effect, [])
    }

    async fn run(&self, recovery: &mut Recovery) -> Result<(), Failure> {
        let prepared = recovery
            .record
            .prepared
            .clone()
            .filter(|_| recovery.is_on_talos());
        match self {
            Self::Choose if recovery.is_on_talos() => {
                Box::pin(recovery.check_still_down()).await?;
                recovery.choose_source_again().await
            }
            Self::Restore if recovery.is_on_talos() => Box::pin(recovery.prepare_bootstrap()).await,
            Self::Swap if let Some(it) = &prepared => Box::pin(recovery.await_bootstrap(it)).await,
            Self::Start if let Some(it) = &prepared => Box::pin(recovery.await_members(it)).await,
            Self::Reobserve => recovery.reobserve().await,
            Self::Lock => recovery.lock().await,
            Self::Stop => recovery.stop().await,
            Self::Choose => recovery.choose_source_again().await,
            Self::Replay => recovery.recover_data().await,
            Self::Restore if recovery.is_restored_by_operator() => recovery.prepare_restore().await,
            Self::Restore => {
                let data = recovery.record.recovered_data()?;
                let settings = RestoreSettings {
                    revision: recovery.builder().new_revision(data),
                    token: recovery.context.lock_holder.token.clone(),
                };
                recovery.record.new_cluster = Some(
                    recovery
                        .builder()
                        .restore(&data.snapshot, &settings)
                        .await?,
                );
                recovery.record.restore = Some(settings);
                Ok(())
            }
            Self::Swap => recovery.swap().await,
            Self::Start => recovery.start_new_cluster().await,
            Self::Join { position, .. } => recovery.join(*position).await,
            Self::Verify => Box::pin(recovery.verify_kubernetes()).await,
            Self::Unlock => recovery.unlock().await,
        }
    }
}

impl Recovery {
    pub(super) fn gate(&self) -> Gate<'_> {
        Gate {
            context: &self.context,
            record: &self.record,
            members: &self.members,
            snapshot: self.snapshot_file(),
            repeats_restore: self.earlier_restore.is_some(),
        }
    }

    pub(super) fn builder(&self) -> Builder<'_> {
        Builder {
            context: &self.context,
            record: &self.record,
            members: &self.members,
            programs: &self.programs,
            copy_directory: &self.copy_directory,
            source: self.source,
            snapshot: self.snapshot_file().zip(self.snapshot_summary.as_ref()),
            earlier_restore: self.earlier_restore.as_ref(),
            replayed_summary: self.replayed_summary.as_ref(),
        }
    }
}
