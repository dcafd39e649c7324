// SPDX-License-Identifier: Apache-2.0

//! Opens the node of a member, for operations that can also work without it.

use std::rc::Rc;
use std::sync::Arc;

use base::error::ShownError;
use diagnosis::view::{MemberView, Target};
use engine::Context;
use engine::target::ResolvedTarget;
use machine::Machine;
use model::{Observation, ProcessKind};
use node::view::Obstacle;
use node::{MemberManager, NodeRequest, OpenOutcome};
use planner::Refusal;

pub struct ReachedNode {
    pub manager: Rc<dyn MemberManager>,
    /// The machine, if it was reached over ssh or is this one.
    pub machine: Option<Arc<dyn Machine>>,
}

pub fn obstacle_refusal(obstacle: &Obstacle) -> Refusal {
    Refusal::new(obstacle.refusal, &obstacle.sentence, &obstacle.remedy)
}

pub fn resolve_member(member: &MemberView<'_>) -> ResolvedTarget {
    let process = member.observed.process.clone();
    ResolvedTarget {
        target: Target::new(member.listed(), process.as_ref()),
        process,
    }
}

pub fn open_request<'a>(
    context: &'a Context,
    observation: &'a Observation,
    resolved: &'a ResolvedTarget,
) -> NodeRequest<'a> {
    NodeRequest {
        settings: context.cluster.settings(),
        observation,
        target: &resolved.target,
        target_name: &resolved.target.name,
        process: resolved.process.as_ref(),
        aside_dir: None,
        run_id: &context.lock_holder.run,
    }
}

/// Opens the member's node. Returns `None` if the user's access flags give no way to manage its process.
/// A privileged helper pod is only started with `may_use_pod`.
pub async fn try_open(
    context: &Context,
    request: &NodeRequest<'_>,
    may_use_pod: bool,
) -> Result<Option<ReachedNode>, ShownError> {
    let machine = request.discovered_node().and_then(|node| node.machine.ok());
    let is_container = request.process.is_some_and(|process| {
        process.kind == ProcessKind::DockerContainer && !process.is_kubelet_managed()
    });
    if machine.is_none() && !is_container && !may_use_pod {
        return Ok(None);
    }
    let opened = context.cluster.open_node(request, &context.options).await?;
    let OpenOutcome::Ready(manager) = opened else {
        return Ok(None);
    };
    let manager = manager.into();
    Ok(Some(ReachedNode { manager, machine }))
}
