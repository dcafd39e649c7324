// SPDX-License-Identifier: Apache-2.0

//! Opens the node of the target member with the matching [`NodeKind`], or explains why none matches.

use base::error::{Kind, ShownError};
use diagnosis::model::{Refusal, RefusalId};

use super::docker::Docker;
use super::service::SystemdService;
use super::static_pod::StaticPod;
use super::{MemberManager, NodeKind, NodeRequest, unsupported};

/// Every kind of node, in the order in which they are tried.
pub const KINDS: &[&dyn NodeKind] = &[&Docker, &StaticPod, &SystemdService];

pub enum OpenOutcome {
    Ready(Box<dyn MemberManager>),
    Refused(Refusal),
}

/// Opens the target's node with the first kind that matches. Fails if it cannot connect.
pub async fn open(
    request: &NodeRequest<'_>,
    health_command: &str,
) -> Result<OpenOutcome, ShownError> {
    for kind in KINDS {
        if kind.matches(request) {
            return Ok(OpenOutcome::Ready(kind.open(request).await?));
        }
    }
    // Report a login error that the user can correct. The refusals below may advise removing the member.
    if let Some(Err(error)) = request.discovered_node().map(|node| node.machine)
        && error.kind() == Kind::Usage
    {
        return Err(error);
    }
    let missing = KINDS
        .iter()
        .find_map(|kind| kind.missing_process_refusal(request));
    let refusal = missing.or_else(|| unsupported::refusal(request));
    Ok(OpenOutcome::Refused(refusal.unwrap_or_else(|| {
        unreachable_refusal(request, health_command)
    })))
}

fn unreachable_refusal(request: &NodeRequest<'_>, health_command: &str) -> Refusal {
    let (named, access) = (request.target_name, &request.observation.access);

    let notes = access.notes.join("; ");
    let mut why = if notes.is_empty() {
        String::new()
    } else {
        format!(": {notes}")
    };
    let unmatched_processes = unmatched_processes(request);
    if !unmatched_processes.is_empty() {
        why.push_str(&format!(
            "; these processes match no member's name or URL: {}",
            unmatched_processes.join(", ")
        ));
    }
    // Never advise a removal based on a member list that no quorum has confirmed.
    let has_current_list = request.observation.has_current_list();
    let removal_advice = if request.is_healthy() {
        "The member itself is healthy, so there is nothing to replace."
    } else if has_current_list {
        "Only if the machine is gone for good, remove the member and join a new node with your \
         installer, for example with `rke up` or `kubeadm join --control-plane`."
    } else {
        "Do not remove, replace or wipe anything until a majority of the members responds."
    };
    let rbac_command = notes.contains("403 Forbidden").then(|| {
        // This prints the required roles, which the user can pass on to an administrator.
        "kubectl etcd-health --rbac".to_owned()
    });
    let removal = request.remove_command();
    Refusal::new(
        RefusalId::NodeUnreachable,
        format!("cannot find the etcd process of \"{named}\", which may still run{why}"),
        format!("{ACCESS_METHODS}\n{removal_advice}"),
    )
    .with_commands(
        std::iter::once(health_command.to_owned())
            .chain(rbac_command)
            .chain(removal),
    )
}

/// Processes that look like etcd but match no member, such as backup jobs and exporters.
fn unmatched_processes(request: &NodeRequest<'_>) -> Vec<String> {
    let members = request.observation.members.iter();
    members
        .filter(|member| member.listed.is_none())
        .filter_map(|member| member.process.as_ref())
        .map(|process| {
            let (name, state, place) = (&process.name, &process.state_text, &process.seen_on);
            format!("\"{name}\" ({state}) on {place}")
        })
        .collect()
}

const ACCESS_METHODS: &str = "Reach the node in another way:\n\
                    - Log in to it with `--ssh USER@ADDRESS`.\n\
                    - Run this command on the node with `--via local`.\n\
                    - If etcd is a Docker container, name its engine with `--docker-host`.\n\
                    - If this API server is down, point the kubeconfig at another one.";
