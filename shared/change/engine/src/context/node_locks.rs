// SPDX-License-Identifier: Apache-2.0

//! Lock files that stand in for the lock in etcd while an alarm forbids writes.
//!
//! A run that interrupts members has no node of its own, so it locks that of every healthy voter. Unlike the lock of
//! a replacement, these files guard no half-made change, so they are removed whenever the process stops working.

use std::rc::Rc;

use base::error::ShownError;
use diagnosis::view::{ClusterView, MemberView, Target};
use member_manager::{MemberManager, NodeError, NodeRequest, OpenOutcome};
use model::Observation;

use crate::{Context, Failure};

impl Context {
    /// Opens a member's node. Returns `None` if the user's access flags give no way to manage its process.
    /// A privileged helper pod or an ephemeral container is only started with `may_use_pod`.
    pub async fn try_open_node(
        &self,
        request: &NodeRequest<'_>,
        may_use_pod: bool,
    ) -> Result<Option<Rc<dyn MemberManager>>, ShownError> {
        let has_machine = request
            .discovered_node()
            .is_some_and(|it| it.machine.is_ok());
        let is_container = request.process.is_some_and(|it| it.is_plain_container());
        if !has_machine && !is_container && !may_use_pod {
            return Ok(None);
        }
        Ok(
            match self.cluster.open_node(request, &self.options).await? {
                OpenOutcome::Ready(manager) => Some(manager.into()),
                _ => None,
            },
        )
    }

    /// The node of `member`, if it is reached without a pod.
    pub async fn node_of(
        &self,
        observation: &Observation,
        member: &MemberView<'_>,
    ) -> Option<Rc<dyn MemberManager>> {
        let process = member.observed.process.as_ref();
        let target = Target::new(member.listed(), process);
        let request = NodeRequest {
            settings: self.cluster.settings(),
            observation,
            target: &target,
            target_name: &target.name,
            process,
            aside_dir: None,
            run_id: &self.lock_holder.run,
        };
        self.try_open_node(&request, /* may_use_pod */ false)
            .await
            .ok()?
    }

    /// Writes the lock file on `node`, unless its disk is full. Refuses if another run has written its own.
    pub async fn lock_node(&self, node: &Rc<dyn MemberManager>) -> Result<(), Failure> {
        self.locked_nodes.borrow_mut().push(Rc::clone(node));
        match node.lock(&self.lock_holder).await {
            Err(NodeError::Full { .. }) => Ok(()),
            written => Ok(written?),
        }
    }

    /// Removes this run's lock files, including those of a process that was killed.
    pub(crate) async fn unlock_nodes(&self) {
        let mut nodes = self.locked_nodes.take();
        if self.is_resumed()
            && self.run().operation.locks_all_nodes_during_alarm()
            && let Ok(observation) = self.cluster.observe_members(/* with_hashes */ false).await
        {
            for member in &ClusterView::new(&observation).members {
                nodes.extend(self.node_of(&observation, member).await);
            }
        }
        for node in nodes {
            if let Err(error) = self.unlock_node(&*node).await {
                self.warn(&format!(
                    "{} may still have this run's lock file: {error}. To remove it:\n  {}",
                    node.description(),
                    self.options.abandon_command(&self.lock_holder.run)
                ));
            }
        }
    }

    async fn unlock_node(&self, node: &dyn MemberManager) -> Result<(), NodeError> {
        node.clear_cache();
        match node.observe().await?.lock {
            Some(holder) if holder.run == self.lock_holder.run => node.release().await,
            _ => Ok(()),
        }
    }
}
