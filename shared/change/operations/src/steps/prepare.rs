// SPDX-License-Identifier: Apache-2.0

//! The steps with which operations begin: check, lock, move the leader and save the member's configuration.
//! An operation's `candidate()` divides the observed members into the one to change and the others.

use std::rc::Rc;

use async_trait::async_trait;
use diagnosis::view::MemberView;
use engine::lock::KEY;
use engine::{Failure, Step, StepId, StepText};
use jiff::{SignedDuration, Timestamp};
use member_manager::{MemberManager, NodeStep};
use model::MemberId;

use super::{ClusterOperation, MemberOperation};

/// The cluster is observed again after this time, because the user may have been slow to confirm.
const MAX_OBSERVATION_AGE: SignedDuration = SignedDuration::from_secs(10);

/// Checks every reason to refuse the operation, and observes the cluster again if necessary.
pub struct Observe {
    pub effect: String,
}

#[async_trait(?Send)]
impl<O: ClusterOperation> Step<O> for Observe {
    fn id(&self) -> StepId {
        StepId::Observe
    }

    fn is_reversible(&self) -> bool {
        true
    }

    fn describe(&self, operation: &O) -> StepText {
        StepText::new(&self.effect, [operation.context().options.health_command()])
    }

    async fn run(&self, operation: &mut O) -> Result<(), Failure> {
        let age = Timestamp::now().duration_since(operation.candidate().view.now());
        let is_refused = Failure::check_refusals(operation.refusals()).is_err();
        // A refusal may be temporary, and a negative age means that the clock was set back.
        if is_refused || age.is_negative() || age > MAX_OBSERVATION_AGE {
            operation.recheck().await?;
        }
        operation.after_first_check()?;
        // A pod's etcdctl cannot take the lock in etcd, so no `Lock` step follows.
        let (context, candidate) = (operation.context(), operation.candidate());
        if context.cluster.relay().is_some() && candidate.view.has_nospace_alarm() {
            crate::nodes::check_other_locks(context, &candidate).await?;
        }
        Ok(())
    }
}

/// Locks out other operations, with a key in etcd and a file on the node.
pub struct Lock {
    /// The directory of the lock file, if the operation changes a node.
    pub data_dir: Option<String>,
}

#[async_trait(?Send)]
impl<O: ClusterOperation> Step<O> for Lock {
    fn id(&self) -> StepId {
        StepId::Lock
    }

    fn is_reversible(&self) -> bool {
        true
    }

    fn is_done(&self, operation: &O) -> bool {
        operation.context().is_locked()
    }

    fn describe(&self, _: &O) -> StepText {
        let file = self.data_dir.as_ref();
        let file = file.map_or_else(String::new, |path| format!(" and a file in \"{path}\""));
        let effect = format!("Lock out other runs with the etcd key \"{KEY}\"{file}.");
        StepText::new(effect, [])
    }

    async fn run(&self, operation: &mut O) -> Result<(), Failure> {
        operation.context_mut().lock().await?;
        crate::nodes::check_other_locks(operation.context(), &operation.candidate()).await
    }
}

/// Transfers the leadership if `from` has it.
pub struct MoveLeader {
    pub from: Option<MemberId>,
}

impl MoveLeader {
    /// Returns the most advanced healthy voter that can take over the leadership.
    pub fn new_leader<'a>(&self, operation: &'a impl ClusterOperation) -> Option<MemberView<'a>> {
        let candidate = operation.candidate();
        let others = candidate
            .survivors()
            .filter(|m| Some(m.id()) != self.from && !candidate.view.is_unsafe_leader(m));
        let progress = |m: &&MemberView<'_>| {
            let status = m.observed.status.value();
            status.map(|status| (status.raft_applied_index, status.raft_index))
        };
        others.max_by_key(progress).cloned()
    }
}

#[async_trait(?Send)]
impl<O: ClusterOperation> Step<O> for MoveLeader {
    fn id(&self) -> StepId {
        StepId::MoveLeader
    }

    fn is_reversible(&self) -> bool {
        true
    }

    fn is_done(&self, operation: &O) -> bool {
        self.from.is_none()
            || self.from != operation.candidate().leader()
            || self.new_leader(operation).is_none()
    }

    fn describe(&self, operation: &O) -> StepText {
        let Some(new_leader) = self.new_leader(operation) else {
            return StepText::default();
        };
        let view = operation.candidate().view;
        let arguments = format!("move-leader {}", new_leader.id());
        let effect = format!("Transfer the leadership to {}.", new_leader.label());
        StepText::new(effect, [view.commands().etcdctl(self.from, &arguments)])
    }

    async fn run(&self, operation: &mut O) -> Result<(), Failure> {
        operation.before_transfer().await?;
        let (context, view) = (operation.context(), operation.candidate().view);
        // The transfer only serves to avoid a pause, so its failure does not stop the operation.
        if !self.is_done(operation)
            && let Some(new_leader) = self.new_leader(operation)
            && let Err(error) =
                crate::calls::transfer_leadership(context, &view, new_leader.id()).await?
        {
            context.warn(&format!(
                "the leader could not be moved, so requests may wait for a few seconds: {error}"
            ));
        }
        operation.observe(/* with_hashes */ false).await
    }
}

/// Saves the member's configuration (its *definition*), from which it is restored or re-created.
pub struct Save {
    pub node: Rc<dyn MemberManager>,
}

#[async_trait(?Send)]
impl<O: MemberOperation> Step<O> for Save {
    fn id(&self) -> StepId {
        StepId::Save
    }

    fn is_reversible(&self) -> bool {
        true
    }

    fn is_done(&self, operation: &O) -> bool {
        operation.definition().is_some()
    }

    fn describe(&self, operation: &O) -> StepText {
        let place = &operation.node_view().place;
        let effect = format!("Save the configuration of {place}.");
        StepText::new(effect, self.node.manual_commands(NodeStep::Save))
    }

    async fn run(&self, operation: &mut O) -> Result<(), Failure> {
        let context = operation.context();
        context.check_before_change().await?;
        let mut definition = self.node.definition(&operation.join_settings()).await?;
        let member = operation.candidate().member().cloned();
        // "Displaced" data was deleted or moved while etcd had it open.
        definition.had_displaced_data = member.is_some_and(|m| m.displaced_database().is_some());
        definition.data_fingerprint = operation.node_view().data.fingerprint;
        crate::restart_policy::inherit(context, operation.node_view(), &mut definition)?;
        engine::definition::save(context.journal()?, &definition)?;
        if let Some(record) = operation.node_record(&definition) {
            context.allow_full_disk(self.node.write_record(&record).await)?;
        }
        context.write_event(engine::definition::saved_event(&definition))?;
        operation.set_definition(definition);
        Ok(())
    }
}
