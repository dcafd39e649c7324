// SPDX-License-Identifier: Apache-2.0

//! Chooses how to control the *target*, the member that an operation works on.
//!
//! Each [`NodeKind`] is one way of running etcd, and provides a [`MemberManager`] that stops, configures
//! and starts it. If no kind matches, the user gets a *refusal*: the reason, and what to do instead.

use base::error::{Kind, ShownError};
use base::plugin::Plugin;
use diagnosis::procedures::static_pod::moved_manifest_hint;
use model::Distribution;
use planner::{Refusal, RefusalId};

use super::docker::Docker;
use super::service::SystemdService;
use super::static_pod::StaticPod;
use super::{MemberManager, NodeKind, NodeRequest, unsupported};
use crate::stateful_set::StatefulSet;

/// Every kind of node, in the order in which they are tried.
pub const KINDS: &[&dyn NodeKind] = &[
    &crate::talos::Talos,
    &StatefulSet,
    &Docker,
    &StaticPod,
    &SystemdService,
];

const ACCESS_METHODS: &str = "Reach the node in another way: `--ssh USER@ADDRESS`, `--via local` on the \
    node, `--docker-host` for a Docker container, or another API server if this one is down.";

pub enum OpenOutcome {
    Ready(Box<dyn MemberManager>),
    Refused(Refusal),
}

/// Opens the target's node with the first kind that matches. Fails if it cannot connect.
/// `health_command` is the `kubectl etcd-health` command line that a refusal suggests.
pub async fn open(
    request: &NodeRequest<'_>,
    health_command: &str,
) -> Result<OpenOutcome, ShownError> {
    for kind in KINDS {
        if kind.matches(request) {
            return Ok(OpenOutcome::Ready(kind.open(request).await?));
        }
    }
    // A login error that the user can correct does not mean that the node is gone. Report it,
    // because the refusals below may advise removing the member.
    if let Some(Err(error)) = request.discovered_node().map(|node| node.machine)
        && error.kind() == Kind::Usage
    {
        return Err(error);
    }
    // Use the most specific explanation.
    let refusal = KINDS
        .iter()
        .find_map(|kind| kind.missing_process_refusal(request))
        .or_else(|| unsupported::refusal(request))
        .unwrap_or_else(|| unreachable_refusal(request, health_command));
    Ok(OpenOutcome::Refused(refusal))
}

/// Explains that the target's process was not found, and how else to reach its node.
fn unreachable_refusal(request: &NodeRequest<'_>, health_command: &str) -> Refusal {
    let name = request.target_name;
    let mut sentence = format!("cannot find the etcd process of \"{name}\", which may still run");
    let access_notes = request.observation.access.notes.join("; ");
    if !access_notes.is_empty() {
        sentence += &format!(": {access_notes}");
    }
    // Processes that look like etcd but match no member, such as backup jobs and exporters.
    let mut unmatched = Vec::new();
    for member in &request.observation.members {
        if let (None, Some(process)) = (&member.listed, &member.process) {
            let (name, state, seen_on) = (&process.name, &process.state_text, &process.seen_on);
            unmatched.push(format!("\"{name}\" ({state}) on {seen_on}"));
        }
    }
    let unmatched = unmatched.join(", ");
    if !unmatched.is_empty() {
        sentence += &format!("; these processes match no member's name or URL: {unmatched}");
    }

    // Never advise a removal based on a member list that no quorum has confirmed.
    let is_list_confirmed = request.observation.has_current_list();
    let may_be_gone = request.may_be_gone();
    let removal_advice = if request.is_healthy() {
        "The member itself is healthy, so there is nothing to replace."
    } else if is_list_confirmed && !may_be_gone {
        "Nothing shows that its machine is gone, so do not remove the member."
    } else if is_list_confirmed {
        "Only if the machine is gone for good, remove the member and join a new node with your \
         installer, for example with `rke up` or `kubeadm join --control-plane`."
    } else {
        "Do not remove, replace or wipe anything until a majority of the members responds."
    };
    let remedy = format!("{ACCESS_METHODS} {removal_advice}");
    let mut refusal = Refusal::new(RefusalId::NodeUnreachable, sentence, remedy);
    if request.observation.distribution() == Some(Distribution::Kubeadm) && !request.is_healthy() {
        refusal.steps.push(moved_manifest_hint());
    }

    let mut commands = vec![health_command.to_owned()];
    if access_notes.contains("403 Forbidden") {
        // The Kubernetes API denied a request. This prints the roles to ask an administrator for.
        commands.push(Plugin::Health.line("--rbac"));
    }
    commands.extend(request.remove_command().filter(|_| may_be_gone));
    refusal.with_commands(commands)
}
