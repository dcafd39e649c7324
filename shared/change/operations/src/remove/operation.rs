// SPDX-License-Identifier: Apache-2.0

//! The steps of a removal, and its state between them.

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::blockers::{Candidate, MachineAccess, cluster_api_refusal};
use engine::journal::Outcome;
use engine::{Context, Failure, Operation, Report, Step, StepId, StepText, Steps, Summary};

use member_manager::{JoinSettings, MemberDefinition};
use model::{ApiServer, ListSource, MemberId};
use planner::{Refusal, RefusalId};

use super::api_servers::ApiClients;
use super::open::Record;
use crate::member::refusals;
use crate::member::state::{TargetState, UnfinishedRun};
use crate::steps::{
    ClusterOperation, Lock, MemberOperation, MoveLeader, Observe, RemoveMembers, Save, SetAside,
    Snapshot, Stop, disarm_stale_alarms,
};

/// How long `Verify` retries, because the remaining members may need an election after the removal.
const VERIFY_SECONDS: u32 = 30;

pub struct Removal {
    pub(super) context: Context,
    /// The latest observation. `state.node` is empty unless the node was reached.
    pub(super) state: TargetState,
    /// Saved as `removal.json`, so that a resumed run knows the member after it has left the member list.
    pub(super) record: Record,
    /// Whether the member's node was reached, is unreachable, or was declared destroyed by the user.
    pub(super) access: MachineAccess,
    /// Whether etcd is stopped before the removal. False if its vote is needed, as in a cluster of two.
    pub(super) stops_first: bool,
    /// Whether a node has Cluster API's files. They show that Cluster API manages the machines.
    pub(super) has_cluster_api: bool,
    /// The container, manifest or unit that ran the member, once it is saved for a rollback.
    pub(super) definition: Option<MemberDefinition>,
    pub(super) snapshot_stamp: String,
    /// `inspect_api_servers` sets this field and the next. `None` if no API server's flags could be read.
    pub(super) api_servers: Option<Vec<ApiServer>>,
    /// Who uses the API servers that stop working with this member.
    pub(super) api_clients: ApiClients,
}

#[async_trait(?Send)]
impl Operation for Removal {
    fn context(&self) -> &Context {
        &self.context
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn summary(&self) -> Summary {
        self.describe_plan()
    }

    /// Lists the steps. There are none if a new removal finds neither a listed member nor its node.
    fn steps(&self) -> Steps<Self> {
        let (run, node) = (self.context.run(), self.context.node.clone());
        if run.old_id.is_none() && node.is_none() && run.begun_at.is_none() {
            return Vec::new();
        }
        let mut steps: Steps<Self> = vec![
            Box::new(Observe {
                effect: "Check every member. This changes nothing.".to_owned(),
            }),
            Box::new(Lock {
                data_dir: node.as_ref().map(|_| self.state.node.data.data_dir.clone()),
            }),
            Box::new(MoveLeader {
                from: self.ids_to_remove().pop(),
            }),
            Box::new(Snapshot {
                stamp: self.snapshot_stamp.clone(),
            }),
        ];
        if let Some(node) = node {
            let stop = Stop { node: node.clone() };
            steps.push(Box::new(Save { node: node.clone() }));
            if self.stops_first {
                steps.push(Box::new(stop.clone()));
                let earlier_stop = Some(stop);
                steps.push(Box::new(RemoveMembers { earlier_stop }));
            } else {
                steps.push(Box::new(RemoveMembers { earlier_stop: None }));
                steps.push(Box::new(stop));
            }
            steps.push(Box::new(SetAside {
                node,
                stamp: run.stamp,
            }));
        } else {
            steps.push(Box::new(RemoveMembers { earlier_stop: None }));
        }
        steps.push(Box::new(Verify));
        steps
    }

    /// Saves the record once, before the journal marks the run as begun, so that `resume` always finds it.
    fn checkpoint(&mut self, _: StepId) -> Result<(), ShownError> {
        if !self.context.has_begun() {
            let journal = self.context.journal()?;
            journal.save_json(Record::FILE, &self.record)?;
        }
        Ok(())
    }

    fn can_roll_back(&self) -> bool {
        self.rollback_refusal().is_none()
    }

    /// Refuses once the member (`old_id`) may have left the list, or its data may be set aside.
    fn rollback_refusal(&self) -> Option<Refusal> {
        let run = self.context.run();
        // Once `Remove` has begun, a member list that no quorum confirmed may predate the removal.
        let is_list_reliable =
            self.state.observation.has_current_list() || run.furthest < Some(StepId::Remove);
        // If no member responds, the list can lack the id of a member that joined later.
        let is_list_unknown = matches!(
            self.state.observation.list_source,
            ListSource::Configuration | ListSource::Files | ListSource::Cache | ListSource::None
        );
        let is_still_listed =
            is_list_reliable && (is_list_unknown || !self.ids_to_remove().is_empty());
        let may_be_removed = run.old_id.is_some() && !is_still_listed;
        let sentence = "the member may already be removed, and etcd never accepts its id again";
        let refusal = Refusal::new(RefusalId::TooLate, sentence, "Resume the removal instead.");
        (may_be_removed || run.furthest >= Some(StepId::SetAside)).then_some(refusal)
    }

    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure> {
        self.context.lock_for_rollback().await?;
        self.observe_uncached(/* with_hashes */ false).await?;
        self.rollback_refusal().map_or(Ok(()), engine::refuse)?;
        if let Some(hazard) = self.restart_hazard() {
            return Ok((Outcome::ClosedIncomplete, format!("withdrawn: {hazard}")));
        }
        if let Some((node, definition)) = self.context.node.as_ref().zip(self.definition.as_ref()) {
            self.context.check_lock_not_lost().await?;
            node.restore(definition).await?;
        } else if self.has_lost_node_access() {
            return engine::refuse(self.unreachable_node_refusal());
        }
        let name = self.context.run().member;
        let sentence = format!("rolled back: \"{name}\" is as it was before");
        Ok((Outcome::RolledBack, sentence))
    }

    /// Rolls back after a refusal. Returns `None`, leaving the removal open, if that is unsafe.
    async fn undo_refused(&mut self) -> Result<Option<Outcome>, Failure> {
        if self.restart_hazard().is_some() {
            return Ok(None);
        }
        let has_locked_or_saved =
            self.context.is_locked() || self.definition.is_some() || self.state.node.lock.is_some();
        if has_locked_or_saved && self.can_roll_back() {
            self.roll_back().await?;
        }
        Ok(self.can_roll_back().then_some(Outcome::Refused))
    }

    fn report(&self) -> Result<Report, ShownError> {
        Ok(self.describe_result())
    }
}

#[async_trait(?Send)]
impl ClusterOperation for Removal {
    fn candidate(&self) -> Candidate<'_> {
        match self.access {
            MachineAccess::Reached => self.state.candidate(&self.context.options),
            _ => self.state.base_candidate(),
        }
    }

    fn refusals(&self) -> Vec<Refusal> {
        let (candidate, options) = (self.candidate(), &self.context.options);
        // If a new member has taken the old one's place, nothing is left to remove or to block.
        let mut blockers = match self.runs_successor() {
            true => Vec::new(),
            false => candidate.removal_blockers(self.access),
        };
        if self.has_lost_node_access() {
            blockers = vec![self.unreachable_node_refusal()];
        }
        let has_ownership_refusal = blockers.iter().any(|b| b.id == RefusalId::NotOursToChange);
        if self.has_cluster_api && !self.ids_to_remove().is_empty() && !has_ownership_refusal {
            blockers.insert(0, cluster_api_refusal(None));
        }
        // An RKE2 or k3s server (`joins_itself`) that still runs after its removal joins again.
        if self.state.node.joins_itself && !self.stops_first {
            let sentence = "this server would add itself again, and the cluster needs its vote until it is removed";
            let remedy =
                "Delete its Kubernetes Node instead, and then stop and disable its service.";
            blockers.push(Refusal::new(RefusalId::NotOursToChange, sentence, remedy));
        }
        blockers.extend(self.endpoint_refusal());
        let is_reached = self.access == MachineAccess::Reached;
        refusals::check_removal(&self.state, options, blockers, is_reached)
    }

    async fn observe(&mut self, with_hashes: bool) -> Result<(), Failure> {
        // Skip the hashes for a joining member. Otherwise, it and a voter with different data would block
        // each other's repair.
        let with_hashes = with_hashes && !self.candidate().is_joining();
        self.context.observe(with_hashes).await?;
        self.state.observation = self.context.observation.clone();
        if let Some(node) = &self.context.node {
            self.state.node = node.observe().await?;
        }
        self.state.unfinished_run = Some(UnfinishedRun::from_run(&self.context.run()));
        Ok(())
    }
}

impl MemberOperation for Removal {
    fn state(&self) -> &TargetState {
        &self.state
    }

    fn state_to_compare(&mut self) -> (&Context, &mut TargetState) {
        (&self.context, &mut self.state)
    }

    /// The id that the user confirmed, if still listed. A new member with the same name or address is spared.
    fn ids_to_remove(&self) -> Vec<MemberId> {
        let (view, old_id) = (self.state.view(), self.context.run().old_id);
        Vec::from_iter(old_id.filter(|id| view.member(*id).is_some()))
    }

    fn definition(&self) -> Option<&MemberDefinition> {
        self.definition.as_ref()
    }

    fn set_definition(&mut self, definition: MemberDefinition) {
        self.definition = Some(definition);
    }

    fn join_settings(&self) -> JoinSettings {
        self.state.join_settings(&self.context.options)
    }

    /// Whether somebody has added a member in the removed member's place. This run must not touch its etcd.
    fn runs_successor(&self) -> bool {
        let (entry, old_id) = (self.state.entry(), self.context.run().old_id);
        self.ids_to_remove().is_empty() && entry.is_some_and(|entry| Some(entry.id) != old_id)
    }

    fn has_successor_data(&self) -> bool {
        self.runs_successor()
    }
}

impl Removal {
    fn has_lost_node_access(&self) -> bool {
        self.record.stops_member && self.access == MachineAccess::Unreachable
    }

    fn unreachable_node_refusal(&self) -> Refusal {
        let name = base::shell::quote(&self.context.run().member);
        Refusal::new(
            RefusalId::NodeUnreachable,
            format!("this run has begun to stop {name}, but its node is now unreachable"),
            format!(
                "Bring the node back. If its machine is permanently gone, add `--destroyed {name}`."
            ),
        )
    }
}

struct Verify;

#[async_trait(?Send)]
impl Step<Removal> for Verify {
    fn id(&self) -> StepId {
        StepId::Verify
    }

    fn describe(&self, removal: &Removal) -> StepText {
        let effect = "Check that no healthy member lists it any more, disarm its alarms and release the locks.";
        let commands = ["member list", "alarm list"].map(|words| removal.state.etcdctl(words));
        StepText::new(effect, commands)
    }

    async fn run(&self, removal: &mut Removal) -> Result<(), Failure> {
        if let Some(node) = removal
            .context
            .node
            .as_ref()
            .filter(|_| !removal.runs_successor())
        {
            node.stop_dependents().await?;
        }
        let old_id = removal.context.run().old_id;
        engine::poll(removal, VERIFY_SECONDS, async |removal| {
            removal.observe(/* with_hashes */ false).await?;
            let has_disarmed = disarm_stale_alarms(removal).await?;
            let error = match removal.context.agreed_member_list().await {
                Ok(list) if list.iter().any(|entry| Some(entry.id) == old_id) => {
                    ShownError::failed("the member is still listed")
                }
                // Another attempt must confirm that the disarmed alarm is gone.
                Ok(_) if has_disarmed => ShownError::failed("the member's alarm is still active"),
                Ok(_) => return Ok(None), // No problem remains, so `poll` ends.
                Err(error) => error,
            };
            Ok(Some(error))
        })
        .await
    }
}
