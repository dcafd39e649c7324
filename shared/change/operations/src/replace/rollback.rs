// SPDX-License-Identifier: Apache-2.0

//! Undoes a replacement, when a step is refused or the user runs `rollback`.
//!
//! A replacement saves the member's *definition* (its container, manifest or unit), stops it, removes it
//! from etcd's member list, renames its data (`SetAside`), and adds a new member. Until the removal, the
//! old member can be *restored* from that definition. Afterwards, the new one can only be *withdrawn*:
//! stopped and removed.

use engine::journal::{Event, Outcome};
use engine::{Failure, StepId, refuse};
use jiff::Timestamp;
use model::ListSource;
use planner::{Refusal, RefusalId};
use recovery::gate::{Exemption, Reading};

use super::Replacement;
use crate::steps::{ClusterOperation as _, MemberOperation as _, clear_removal, remove_member};

impl Replacement {
    fn has_begun_step(&self, step: StepId) -> bool {
        self.context.run().furthest >= Some(step)
    }

    /// Whether the old member can be restored, which requires that etcd still lists it. A run without an
    /// `old_id` had no started member to remove, so it can be undone until it renames the data.
    fn can_restore_old_member(&self) -> bool {
        let is_data_in_place = !self.has_begun_step(StepId::SetAside);
        let Some(old_id) = self.context.run().old_id else {
            return is_data_in_place;
        };
        let observation = &self.state.observation;
        let is_listed = observation.listed().any(|(entry, _)| entry.id == old_id);
        match observation.list_source {
            ListSource::Linearizable { .. } => is_listed,
            // This list may be older than the removal. Trust it only while the data is in place, because
            // the old process would otherwise start with an empty data directory.
            ListSource::Serializable { .. } => is_listed && is_data_in_place,
            // No member responds, and these sources can lack the id of a member that joined later.
            ListSource::Configuration
            | ListSource::Files
            | ListSource::Cache
            | ListSource::None => {
                let done = self.context.run().done;
                is_data_in_place && !done.iter().any(|(step, _)| *step == StepId::Remove)
            }
        }
    }

    /// Puts the saved definition back. If none was saved, the run has not stopped the member yet.
    async fn restore_old_process(&mut self) -> Result<(), Failure> {
        self.context.check_lock_not_lost().await?;
        let Some(definition) = &self.definition else {
            return Ok(());
        };
        let is_healthy = self.state.target_health().is_some_and(|h| h.is_healthy());
        match self.node.restore(definition).await {
            // Somebody has re-created the member in the meantime, so the failure does no harm.
            Err(error) if is_healthy => {
                let text = format!("the member is healthy and was left as it is: {error}");
                self.context.warn(&text);
                Ok(())
            }
            result => Ok(result?),
        }
    }

    /// Restores the old member after a refusal. Returns false if that is impossible or unsafe.
    pub(super) async fn restore_after_refusal(&mut self) -> Result<bool, Failure> {
        // The member must stay stopped if it is joining a recovered cluster (`is_rejoin`), which its old
        // data does not belong to, or if its data was deleted or replaced (`restart_hazard`).
        if self.is_rejoin || self.restart_hazard().is_some() {
            return Ok(false);
        }
        // A failed observation only matters once the removal has begun, because the previous
        // observation may then list a member that is gone.
        if let Err(failure) = self.observe(/* with_hashes */ false).await
            && self.has_begun_step(StepId::Remove)
        {
            return Err(failure);
        }
        if !self.can_restore_old_member() {
            return Ok(false);
        }
        let lock_file = self.state.node.lock.as_ref();
        let has_lock_file = lock_file.is_some_and(|lock| lock.run == self.context.lock_holder.run);
        let has_changed_node = self.definition.is_some() || has_lock_file;
        if has_changed_node {
            self.context.lock_for_rollback().await?;
            self.restore_old_process().await?;
        }
        Ok(true)
    }

    /// Restores the old member for `rollback` if still possible, or else withdraws the new one.
    pub(super) async fn restore_or_withdraw(&mut self) -> Result<(Outcome, String), Failure> {
        self.context.lock_for_rollback().await?;
        self.observe_uncached(/* with_hashes */ true).await?;
        let name = self.state.target.name.clone();
        if self.can_restore_old_member() {
            // If its data was deleted or replaced, the old member must stay stopped. The run then cannot be
            // fully undone, so it ends as `ClosedIncomplete`.
            if let Some(hazard) = self.restart_hazard() {
                return Ok((Outcome::ClosedIncomplete, format!("withdrawn: {hazard}")));
            }
            self.restore_old_process().await?;
            if self.has_begun_step(StepId::Remove) && !self.state.observation.has_current_list() {
                self.context.warn(&format!(
                    "its removal had begun, and no quorum confirms that \"{name}\" is still a member. If it \
                     was removed, it will exit. Check the cluster:\n  {}",
                    self.context.options.health_command()
                ));
            }
            let sentence = format!("rolled back: \"{name}\" is as it was before");
            return Ok((Outcome::RolledBack, sentence));
        }
        let outcome = self.withdraw_new_member().await?;
        let sentence = match outcome {
            Outcome::Obsolete => format!(
                "nothing to roll back: a voter has already replaced the old \"{name}\"; the \
                 replacement is closed"
            ),
            _ => format!(
                "withdrawn: the new entry of \"{name}\" is removed, its process is stopped, and all \
                 its data is kept; the old member was removed and cannot be restored"
            ),
        };
        Ok((outcome, sentence))
    }

    /// Withdraws a learner whose data differs. It would serve that data to any client that asks, and its files
    /// would later look like a history of their own.
    pub(super) async fn discard_learner(&mut self) -> Result<Outcome, Failure> {
        let outcome = self.withdraw_new_member().await?;
        if outcome != Outcome::ClosedIncomplete {
            return Ok(outcome);
        }
        // The old member's data has the run's own stamp.
        while engine::stamp(Timestamp::now()) == self.context.run().stamp {
            self.context.pause().await?;
        }
        let name = &self.state.target.name;
        let clearance = clear_removal(name, Reading::Exempt(Exemption::NeverVoted))?;
        let stamp = engine::stamp(Timestamp::now());
        for (from, to) in self.node.set_aside(&stamp, &clearance).await? {
            self.context.write_event(Event::SetAside { from, to })?;
        }
        self.context.warn(&format!(
            "the learner {name} was stopped and removed, and its data was set aside"
        ));
        Ok(outcome)
    }

    /// Stops and removes the new member. If it already votes, it stays: the outcome is `Obsolete`.
    async fn withdraw_new_member(&mut self) -> Result<Outcome, Failure> {
        if !self.state.observation.has_current_list() {
            let message = "cannot roll back, because no quorum confirmed the member list";
            return Err(Failure::failed(message));
        }
        // The old member is no longer listed, so an entry for this node is the new member's.
        let new_entry = self.state.entry().cloned();
        if new_entry.is_none() && !self.has_begun_step(StepId::Add) {
            let sentence =
                "the old member was already removed, and etcd never accepts its id again";
            let remedy = "Resume the replacement instead.";
            let refusal = Refusal::new(RefusalId::TooLate, sentence, remedy);
            return refuse(refusal.with_commands([self.context.resume_command()]));
        }
        let started_entry = new_entry.as_ref().filter(|entry| entry.is_started());
        if let Some(voter) = started_entry.filter(|entry| !entry.is_learner) {
            // The run is closed even if the voter is unhealthy. A new run can replace it, with all checks.
            if let Some(reason) = self.state.target_health().as_ref().and_then(|h| h.reason()) {
                let name = base::shell::quote(&voter.name);
                self.context.warn(&format!(
                    "the new member {} is unhealthy: {reason}. If it does not recover, replace it:\n  {}",
                    voter.id,
                    self.context.options.command(&format!("node {name}"))
                ));
            }
            return Ok(Outcome::Obsolete);
        }
        self.context.check_before_change().await?;
        self.node.stop().await?;
        // An interrupted rollback may have removed the entry already.
        if let Some(new_entry) = new_entry {
            let clearance = clear_removal(
                &self.state.target.name,
                Reading::Exempt(Exemption::NeverVoted),
            )?;
            remove_member(self, new_entry.id, &clearance).await?;
        }
        Ok(Outcome::ClosedIncomplete)
    }
}
