// SPDX-License-Identifier: Apache-2.0

//! The steps that several operations share, and what those steps need from an operation.

mod node_snapshot;
mod prepare;
mod retire;
mod snapshot;
mod snapshot_space;

use async_trait::async_trait;
use base::shell::quote;
use diagnosis::blockers::Candidate;
use diagnosis::view::Target;
use engine::{Context, Failure, Operation, StepId};
use member_manager::view::{NodeView, RuntimeState};
use member_manager::{JoinSettings, MemberDefinition, RunRecord};
use model::MemberId;
use planner::{Refusal, RefusalId};

use crate::member::state::TargetState;

pub(crate) use prepare::{Lock, MoveLeader, Observe, Save};
#[cfg(test)]
pub(crate) use retire::stale_alarms;
pub(crate) use retire::{
    RemoveMembers, SetAside, Stop, check_old_data, clear_removal, disarm_stale_alarms,
    remove_member, request_removal,
};
pub(crate) use snapshot::{Sender, Snapshot, save_and_verify, save_snapshot};
pub(crate) use snapshot_space::check_space;

/// How long a member may take to become healthy again, for example after an election.
const SETTLE_SECONDS: u32 = 15;

/// An operation on a cluster that has a quorum.
#[async_trait(?Send)]
pub(crate) trait ClusterOperation: Operation {
    /// The members as last observed, divided into the one to change (the target), if any, and the others.
    fn candidate(&self) -> Candidate<'_> {
        Candidate::new(self.context().view(), Target::default())
    }

    /// All refusals that apply, with the overridden ones marked.
    fn refusals(&self) -> Vec<Refusal>;

    /// Observes the members, and the target's node. `with_hashes` also compares their data.
    async fn observe(&mut self, with_hashes: bool) -> Result<(), Failure>;

    /// Called at the end of the first step, when the state has been checked.
    fn after_first_check(&mut self) -> Result<(), Failure> {
        Ok(())
    }

    /// Called just before the snapshot is written to this machine.
    async fn before_snapshot(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Called just before the leadership is moved away from the target.
    async fn before_transfer(&mut self) -> Result<(), Failure> {
        Ok(())
    }

    async fn observe_uncached(&mut self, with_hashes: bool) -> Result<(), Failure> {
        if let Some(node) = &self.context().node {
            node.clear_cache();
        }
        self.observe(with_hashes).await
    }

    /// Observes again and checks every refusal. Retries for a while if all of them pass [`is_temporary`].
    async fn recheck(&mut self) -> Result<(), Failure> {
        engine::poll(self, SETTLE_SECONDS, async |operation| {
            operation.observe_uncached(/* with_hashes */ true).await?;
            let can_be_waited_out =
                |refusal: &Refusal| is_temporary(refusal, &operation.candidate());
            match Failure::check_refusals(operation.refusals()) {
                Err(Failure::Refused(all)) if !all.iter().all(can_be_waited_out) => {
                    Err(Failure::Refused(all))
                }
                // `poll` tries again after `Ok(Some(_))`, and stops at once after `Err`.
                checked => Ok(checked.err()),
            }
        })
        .await
    }
}

/// An operation that takes one member out of the cluster.
pub(crate) trait MemberOperation: ClusterOperation {
    /// The member's node as last observed.
    fn node_view(&self) -> &NodeView {
        &self.state().node
    }

    fn state(&self) -> &TargetState;

    fn state_to_compare(&mut self) -> (&Context, &mut TargetState);

    /// The members that are still to be removed from etcd's list, the target first.
    fn ids_to_remove(&self) -> Vec<MemberId>;

    /// The configuration that the member had before it was stopped, once it is saved.
    fn definition(&self) -> Option<&MemberDefinition>;

    fn set_definition(&mut self, definition: MemberDefinition);

    /// The settings with which the member would join again.
    fn join_settings(&self) -> JoinSettings;

    /// The record to leave on the node, if any, so that another machine can resume the operation.
    fn node_record(&self, _: &MemberDefinition) -> Option<RunRecord> {
        None
    }

    /// Whether the node already runs the successor: the new member that replaces the old one.
    fn runs_successor(&self) -> bool;

    /// Whether the data on the node already belongs to that successor.
    fn has_successor_data(&self) -> bool;

    /// Returns a warning for the user if a rollback must leave the member stopped.
    fn restart_hazard(&self) -> Option<String> {
        let context = self.context();
        // Nothing is known about the data of a node that was not reached.
        context.node.as_ref()?;
        let saved = self.definition()?;
        let in_data = self.state().start_hazard().filter(|_| saved.was_running);
        let reason = reason_not_to_restart(context, saved, self.node_view()).or(in_data)?;
        let (name, options) = (context.run().member, &context.options);
        let next = match self.node_view().runtime {
            RuntimeState::Running => format!("Check the cluster:\n  {}", options.health_command()),
            _ => format!(
                "Replace it:\n  {}",
                options.command(&format!("node {}", quote(&name)))
            ),
        };
        Some(format!("{} {next}", not_restarted_warning(&name, reason)))
    }
}

/// Says why a rollback must not start a member: its data directory lacks the data that it last ran on.
pub(crate) fn reason_not_to_restart(
    context: &Context,
    saved: &MemberDefinition,
    node: &NodeView,
) -> Option<&'static str> {
    if saved.had_displaced_data {
        let may_be_stopped = context.run().furthest >= Some(StepId::Stop);
        return may_be_stopped.then_some("its data had been deleted or moved while it ran");
    }
    (Some(saved.data_fingerprint?) != node.data.fingerprint)
        .then_some("its data was deleted, moved or replaced after this run began")
}

pub(crate) fn not_restarted_warning(name: &str, reason: &str) -> String {
    format!(
        "\"{name}\" was not started again, and its restart settings were not restored, because \
         {reason}. If it is stopped, do not start it yourself."
    )
}

/// Whether a refusal may no longer apply in a moment.
pub(crate) fn is_temporary(refusal: &Refusal, candidate: &Candidate<'_>) -> bool {
    match refusal.id {
        RefusalId::QuorumLost
        | RefusalId::QuorumWouldBeLost
        | RefusalId::ChangeWouldBeRefused
        | RefusalId::ListNotCurrent
        | RefusalId::MemberUnhealthy
        | RefusalId::ListsDiffer => true,
        RefusalId::HashUnknown => candidate.should_compare_again(),
        // A member whose data differs looks healthy while its hash cannot be compared.
        RefusalId::TargetHealthy => {
            let groups = candidate.view.compare_hashes(|_| true).groups;
            let mut compared = groups.into_iter().flat_map(|(_, members)| members);
            !compared.any(|member| member.listed() == candidate.entry())
        }
        _ => false,
    }
}
