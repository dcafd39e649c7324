// SPDX-License-Identifier: Apache-2.0

//! The steps that take a member out of the cluster. Its successor is the new member that replaces
//! it on the same node. A resumed operation must not stop the successor or move its data.
//! A *survivor* is any other healthy voter. The *candidate* is the proposed change with the cluster's state.

use std::rc::Rc;

use async_trait::async_trait;
use diagnosis::view::ClusterView;
use engine::journal::Event;
use engine::{Failure, Step, StepId, StepText};
use etcd_api::{EtcdClient, EtcdError};
use member_manager::view::{NodeView, RuntimeState};
use member_manager::{MemberManager, NodeStep};
use model::{Alarm, AlarmKind, MemberId};
use planner::RefusalId;
use recovery::gate::{Clearance, Consent, Item, Kept, Ledger, Reading};

use super::{ClusterOperation, MemberOperation};

/// How long a removal is repeated if its response is lost or etcd rejects it.
const REMOVAL_SECONDS: u32 = 15;
/// How long the members may take to agree on their list after a removal. A removal can cause an election,
/// because a leader sends no heartbeats while it closes its connections to a vanished machine. If the
/// election needs every remaining vote, it can take several rounds, each of up to 10 s on RKE and kubespray
/// clusters.
const CONFIRMATION_SECONDS: u32 = 60;

/// Stops the member, keeps it from restarting, and locks its database.
#[derive(Clone)]
pub struct Stop {
    pub node: Rc<dyn MemberManager>,
}

fn stays_down(view: &NodeView) -> bool {
    matches!(view.runtime, RuntimeState::Stopped | RuntimeState::Absent) && !view.restarts_by_itself
}

/// A change on the node of a member that did not answer leaves a recent observation of the others valid.
async fn observe_change_of(
    node: &dyn MemberManager,
    operation: &mut impl MemberOperation,
) -> Result<(), Failure> {
    let (context, state) = operation.state_to_compare();
    if state.unfinished_run.is_none() || state.target_answers() || !context.has_just_observed() {
        return operation.observe_uncached(/* with_hashes */ false).await;
    }
    node.clear_cache();
    state.node = node.observe().await?;
    Ok(())
}

/// Compares the member's data with the cluster's, and asks the gate.
pub async fn check_old_data(operation: &mut impl MemberOperation) -> Result<Clearance, Failure> {
    let (context, state) = operation.state_to_compare();
    state.compare_data_again(context).await?;
    let consent = if context.options.overrides(RefusalId::MoreDataThanHere) {
        Consent::Loss
    } else {
        Consent::NoKnownLoss
    };
    let name = state.target.name.clone();
    if let Some(clearance) = state.old_data.ledger(&name).clear(consent) {
        return Ok(clearance);
    }
    let mut refusals = operation.refusals();
    refusals.retain(|refusal| refusal.id == RefusalId::MoreDataThanHere);
    Failure::check_refusals(refusals)?;
    Err(not_cleared(&name))
}

/// Asks the gate about a member that is removed while its files stay as they are.
pub fn clear_removal(member: &str, reading: Reading) -> Result<Clearance, Failure> {
    let ledger = Ledger::account([Item::current(member, reading)], Kept::RunningCluster);
    ledger
        .clear(Consent::NoKnownLoss)
        .ok_or_else(|| not_cleared(member))
}

fn not_cleared(member: &str) -> Failure {
    Failure::failed(format!(
        "the data of {member} has not been accounted for, so it was left as it is"
    ))
}

/// The only request that removes a member.
pub async fn request_removal(
    client: &EtcdClient,
    id: MemberId,
    _: &Clearance,
) -> Result<(), EtcdError> {
    client.member_remove(id).await.map(drop)
}

impl Stop {
    async fn stop(&self, operation: &mut impl MemberOperation) -> Result<(), Failure> {
        operation.context().check_before_change().await?;
        self.node.stop().await?;
        observe_change_of(&*self.node, operation).await
    }
}

#[async_trait(?Send)]
impl<O: MemberOperation> Step<O> for Stop {
    fn id(&self) -> StepId {
        StepId::Stop
    }

    fn is_reversible(&self) -> bool {
        true
    }

    fn is_done(&self, operation: &O) -> bool {
        let data = &operation.node_view().data;
        // Data needs no lock if it is absent, or private to the stopped container.
        let is_data_protected =
            data.locked_by_us || data.in_container_layer || !data.member_present;
        operation.runs_successor() || (stays_down(operation.node_view()) && is_data_protected)
    }

    fn describe(&self, operation: &O) -> StepText {
        let view = operation.node_view();
        let effect = format!(
            "Stop {} ({}), prevent it from restarting, and lock its database.",
            view.place, view.runtime_text
        );
        StepText::new(effect, self.node.manual_commands(NodeStep::Stop))
    }

    async fn run(&self, operation: &mut O) -> Result<(), Failure> {
        check_old_data(operation).await?;
        // During the earlier steps, the member may have recovered, or another may have failed.
        operation.recheck().await?;
        // Another process that resumed the same operation may have stopped the member meanwhile.
        match self.is_done(operation) {
            true => Ok(()),
            false => self.stop(operation).await,
        }
    }
}

pub struct RemoveMembers {
    /// The earlier step that stopped the member. It is repeated if its effect has been undone.
    pub earlier_stop: Option<Stop>,
}

#[async_trait(?Send)]
impl<O: MemberOperation> Step<O> for RemoveMembers {
    fn id(&self) -> StepId {
        StepId::Remove
    }

    fn is_done(&self, operation: &O) -> bool {
        operation.ids_to_remove().is_empty()
    }

    fn describe(&self, operation: &O) -> StepText {
        let (candidate, ids) = (operation.candidate(), operation.ids_to_remove());
        let members = ids.iter().filter_map(|id| candidate.view.member(*id));
        let names = Vec::from_iter(members.map(|m| format!("{} ({})", m.label(), m.id())));
        let effect = format!(
            "Repeat the checks, then remove {}. This cannot be rolled back.",
            names.join(" and ")
        );
        let command = |id| candidate.etcdctl(&format!("member remove {id}"));
        StepText::new(effect, ids.iter().map(command))
    }

    async fn run(&self, operation: &mut O) -> Result<(), Failure> {
        let mut clearance = check_old_data(operation).await?;
        operation.recheck().await?;
        // Somebody may have started the member again, or the helper that held its database may be gone.
        if let Some(stop) = &self.earlier_stop
            && !stop.is_done(operation)
        {
            stop.stop(operation).await?;
            if !stays_down(operation.node_view()) {
                let place = &operation.node_view().place;
                let message =
                    format!("{place} was stopped twice, but something keeps restarting it");
                let hint = "Find and stop whatever restarts it (a service, a script, Compose or \
                            Swarm), then resume.";
                return Err(Failure::failed_with_hint(message, hint));
            }
            let (context, state) = operation.state_to_compare();
            state.compare_data(context).await;
            clearance = check_old_data(operation).await?;
        }
        for id in operation.ids_to_remove() {
            remove_member(operation, id, &clearance).await?;
        }
        Ok(())
    }
}

/// Removes a member and confirms that in the member list, because the response can be lost.
pub async fn remove_member(
    operation: &mut impl ClusterOperation,
    id: MemberId,
    clearance: &Clearance,
) -> Result<(), Failure> {
    engine::poll(operation, REMOVAL_SECONDS, async |operation| {
        let context = operation.context();
        context.check_before_change().await?;
        let response =
            async { Ok(request_removal(&context.survivor_client().await?, id, clearance).await?) }
                .await;
        let still_listed =
            Failure::failed(format!("member {id} is still listed after its removal"));
        let problem = response.err().unwrap_or(still_listed);
        // `Some(problem)` makes `poll` try again.
        Ok(is_listed(operation, id).await?.then_some(problem))
    })
    .await?;
    operation.observe(/* with_hashes */ false).await
}

/// Whether the member is listed, once the healthy members agree on their list.
async fn is_listed(operation: &mut impl ClusterOperation, id: MemberId) -> Result<bool, Failure> {
    let mut list = Vec::new();
    engine::poll(operation, CONFIRMATION_SECONDS, async |operation| {
        let agreed = operation.context().agreed_member_list().await;
        // Store the list, or return the error as `Some`, which makes `poll` try again.
        Ok(agreed.map(|agreed| list = agreed).err())
    })
    .await?;
    Ok(list.iter().any(|member| member.id == id))
}

/// Returns the alarms of removed members, if a quorum has confirmed the member list. Omits an alarm with
/// member id 0, which may concern any member, and one of an unknown kind, which `disarm` cannot name.
pub fn stale_alarms(view: &ClusterView<'_>) -> Vec<Alarm> {
    let mut alarms = view.alarms();
    alarms.retain(|alarm| {
        view.observation.has_current_list()
            && alarm.member_id.0 != 0
            && view.member(alarm.member_id).is_none()
            && alarm.kind != AlarmKind::Other
            && !(alarm.kind == AlarmKind::NoSpace && view.needs_nospace_alarm())
    });
    alarms
}

/// Disarms the alarms of removed members, which still block writes. Returns whether there were any.
pub async fn disarm_stale_alarms(operation: &impl ClusterOperation) -> Result<bool, Failure> {
    let context = operation.context();
    let stale = stale_alarms(&operation.candidate().view);
    for alarm in &stale {
        context.check_before_change().await?;
        context.survivor_client().await?.disarm(*alarm).await?;
        let (kind, id) = (alarm.kind, alarm.member_id);
        context.write_event(Event::Disarmed { id })?;
        context.note(&format!(
            "disarmed the {kind} alarm of the removed member {id}"
        ));
    }
    Ok(!stale.is_empty())
}

/// Renames the member's data, and moves it to `--aside-dir` if that is given.
pub struct SetAside {
    pub node: Rc<dyn MemberManager>,
    /// The timestamp in the new names.
    pub stamp: String,
}

#[async_trait(?Send)]
impl<O: MemberOperation> Step<O> for SetAside {
    fn id(&self) -> StepId {
        StepId::SetAside
    }

    fn is_done(&self, operation: &O) -> bool {
        let data = &operation.node_view().data;
        // Data that is not on a volume stays behind in the old container.
        data.in_container_layer
            || (!data.member_present && !data.wal_present && !data.has_data_to_move(&self.stamp))
            || operation.has_successor_data()
    }

    fn describe(&self, operation: &O) -> StepText {
        let (view, stamp) = (operation.node_view(), &self.stamp);
        let paths = view.data.paths_on_node.join(" and ");
        let effect = match &view.data.aside {
            None => format!(
                "Rename {paths}. The old data ({} MB) stays on the node until you run cleanup.",
                view.data.disk_bytes / 1_000_000
            ),
            Some(aside) => format!(
                "Copy {paths} to \"{}\" ({} MB) and verify the copy. Then delete the original, \
                 which frees {} MB.",
                aside.folder,
                aside.copy_bytes / 1_000_000,
                aside.freed_bytes / 1_000_000
            ),
        };
        let step = NodeStep::SetAside { view, stamp };
        StepText::new(effect, self.node.manual_commands(step))
    }

    async fn run(&self, operation: &mut O) -> Result<(), Failure> {
        let clearance = check_old_data(operation).await?;
        let context = operation.context();
        context.check_before_change().await?;
        for (from, to) in self.node.set_aside(&self.stamp, &clearance).await? {
            context.write_event(Event::SetAside { from, to })?;
        }
        if context.options.aside_dir.is_some() {
            let progress = context.progress("copying the old data", Some(0));
            // The copy continues while this returns true.
            let on_progress = |done, all| {
                progress.set_length(all);
                progress.set_position(done);
                !context.stop.is_set()
            };
            let copied = self.node.copy_to_aside_dir(&self.stamp, &on_progress).await;
            for (from, to) in copied? {
                context.write_event(Event::Copied { from, to })?;
            }
            // The lock may have been lost during a long copy.
            context.check_before_change().await?;
            self.node.remove_copied(&self.stamp).await?;
            // Write the node's lock file and run record again, in case the disk was too full for them before.
            self.node.lock(&context.lock_holder).await?;
            let definition = operation.definition();
            if let Some(record) = definition.and_then(|saved| operation.node_record(saved)) {
                self.node.write_record(&record).await?;
            }
        }
        observe_change_of(&*self.node, operation).await
    }
}
