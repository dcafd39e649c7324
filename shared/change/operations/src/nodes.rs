// SPDX-License-Identifier: Apache-2.0

//! Opens the node of a member.

use std::rc::Rc;
use std::sync::Arc;

use base::error::ShownError;
use cluster::data::StoredData;
use cluster::target::ResolvedTarget;
use diagnosis::blockers::Candidate;
use diagnosis::view::{ClusterView, MemberView, Target};
use engine::{Context, Failure, Kind};
use futures_util::future::join_all;
use machine::Machine;
use member_manager::view::Obstacle;
use member_manager::{MemberManager, NodeRequest};
use model::Observation;
use planner::{Refusal, RefusalId};

use crate::abandon::lock_file_refusal;

pub struct ReachedNode {
    pub manager: Rc<dyn MemberManager>,
    /// The machine, if it was reached over ssh or is this one.
    pub machine: Option<Arc<dyn Machine>>,
}

pub fn obstacle_refusal(obstacle: &Obstacle) -> Refusal {
    Refusal::new(obstacle.refusal, &obstacle.sentence, &obstacle.remedy)
}

pub fn named_member<'v, 'a>(
    view: &'v ClusterView<'a>,
    name: &str,
) -> Result<&'v MemberView<'a>, ShownError> {
    let target = cluster::target::find(view.observation, name, /* is_node */ false)?.target;
    view.member_of(&target).ok_or_else(|| {
        let hint = format!("List the members:\n  {}", view.commands().health_command());
        ShownError::usage(format!("\"{name}\" is not a member of this cluster")).with_hint(hint)
    })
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

/// Like [`Context::try_open_node`], with the machine.
pub async fn try_open(
    context: &Context,
    request: &NodeRequest<'_>,
    may_use_pod: bool,
) -> Result<Option<ReachedNode>, ShownError> {
    let machine = request.discovered_node().and_then(|node| node.machine.ok());
    let manager = context.try_open_node(request, may_use_pod).await?;
    Ok(manager.map(|manager| ReachedNode { manager, machine }))
}

/// The files of a running member, if its node is reached.
pub async fn files_of(
    context: &Context,
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    may_use_pod: bool,
) -> Option<StoredData> {
    let resolved = resolve_member(member);
    let request = open_request(context, view.observation, &resolved);
    let node = try_open(context, &request, may_use_pod).await.ok()??;
    let name = format!("the running cluster ({})", member.label());
    node.manager.stored_data(&name).await.ok()?
}

/// Like [`try_open`] without a privileged pod, but refuses if the node is not reached.
pub async fn open(
    context: &Context,
    view: &ClusterView<'_>,
    target: &Target,
) -> Result<ReachedNode, Failure> {
    let process = view
        .member_of(target)
        .and_then(|it| it.observed.process.clone());
    if view.observation.access.talos.is_some() {
        let sentence = format!(
            "Talos lets nobody stop, start or configure the etcd of {}",
            target.name
        );
        let remedy = "A reboot starts it again with the present machine configuration. This check says whether one is safe.";
        let check = base::plugin::Plugin::Health.line_with(
            &format!("preflight {}", base::shell::quote(&target.name)),
            &view.observation.access.flags,
        );
        return engine::refuse(
            Refusal::new(RefusalId::NotOursToChange, sentence, remedy).with_commands([check]),
        );
    }
    let resolved = ResolvedTarget {
        target: target.clone(),
        process,
    };
    let request = open_request(context, view.observation, &resolved);
    let may_use_pod = view.observation.stateful_set().is_some();
    if let Some(node) = try_open(context, &request, may_use_pod).await? {
        return Ok(node);
    }
    if let Some(refusal) = member_manager::KINDS
        .iter()
        .filter(|_| may_use_pod)
        .find_map(|it| it.missing_process_refusal(&request))
    {
        return engine::refuse(refusal);
    }
    let sentence = format!(
        "no Docker container, kubeadm pod or systemd service of {} was reached",
        target.name
    );
    let remedy = "Reach its node with `--ssh USER@ADDRESS` or `--docker-host URL`. If a distribution manages etcd, use its tools.";
    engine::refuse(
        Refusal::new(RefusalId::NodeUnreachable, sentence, remedy)
            .with_commands([view.commands().health_command()]),
    )
}

/// Excludes other runs with lock files, if an alarm has prevented the lock in etcd. Each run writes its own files
/// before it looks for others, so at least one of two concurrent runs finds the other. A run that takes a vote away
/// must be able to do that on the node of every healthy voter.
pub async fn check_other_locks(
    context: &Context,
    candidate: &Candidate<'_>,
) -> Result<(), Failure> {
    if context.has_etcd_lock() {
        return Ok(());
    }
    let (view, own) = (&candidate.view, candidate.member());
    let has_vote = |it: &MemberView<'_>| it.health.is_healthy() && !it.observed.is_learner();
    let mut others = Vec::from_iter(&view.members);
    others.retain(|it| !own.is_some_and(|own| std::ptr::eq(own.observed, it.observed)));
    // All runs lock in the same order, so that one of them gets every node.
    others.sort_by_key(|it| it.observed.id());
    let nodes = join_all(
        others
            .iter()
            .map(|it| context.node_of(view.observation, it)),
    )
    .await;
    let mut written = Ok(());
    for (member, node) in others.iter().zip(&nodes) {
        if let Some(node) = node
            .as_ref()
            .filter(|_| written.is_ok() && context.interrupts_members && has_vote(member))
        {
            written = context.lock_node(node).await;
        }
    }
    let reads = nodes.iter().map(async |node| {
        let node = node.as_ref()?;
        node.clear_cache();
        node.observe().await.ok()
    });
    let mut unlocked = Vec::new();
    for (member, node) in others.iter().zip(join_all(reads).await) {
        if let Some(node) = &node
            && let Some(holder) = node
                .lock
                .as_ref()
                .filter(|it| it.run != context.lock_holder.run)
        {
            return engine::refuse(lock_file_refusal(holder, node, &context.options));
        }
        if has_vote(member) && node.is_none_or(|it| context.interrupts_members && it.lock.is_none())
        {
            unlocked.push(member.label().to_owned());
        }
    }
    // If another run was faster, the refusal above has said more.
    written?;
    let takes_vote = context.interrupts_members
        || own.is_some_and(has_vote)
            && (context.run().operation == Kind::Remove
                || context.options.overrides(RefusalId::TargetHealthy));
    // With fewer than three voters, one interruption already costs the quorum.
    if takes_vote
        && view.quorum.voters >= 3
        && !unlocked.is_empty()
        && !context.options.overrides(RefusalId::NoLock)
    {
        return engine::refuse(engine::no_lock_refusal(&unlocked));
    }
    Ok(())
}
