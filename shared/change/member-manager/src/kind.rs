// SPDX-License-Identifier: Apache-2.0

//! The interface that selects and opens a [`MemberManager`] for the target, which is the member that
//! an operation works on.

use std::sync::Arc;

use async_trait::async_trait;
use base::error::ShownError;
use cluster::access::{DiscoveredNode, Settings, kube_options};
use diagnosis::rules::member_health;
use diagnosis::view::Target;
use etcd_api::Endpoint;
use kubernetes::KubeTarget;
use model::{ListedMember, MemberObservation, Observation, ProcessObservation};
use planner::Refusal;

use super::MemberManager;

/// A way of running etcd, such as a Docker container.
///
/// To add one, implement this trait and [`MemberManager`], and list it in [`KINDS`](super::KINDS).
#[async_trait(?Send)]
pub trait NodeKind: Sync {
    /// Whether the target is on a node of this kind.
    fn matches(&self, request: &NodeRequest<'_>) -> bool;

    /// Creates the manager without inspecting the node. Called only if [`Self::matches`] is true.
    async fn open(&self, request: &NodeRequest<'_>) -> Result<Box<dyn MemberManager>, ShownError>;

    /// Explains why the target has no process where this kind expects one. Called if no kind matches.
    fn missing_process_refusal(&self, _: &NodeRequest<'_>) -> Option<Refusal> {
        None
    }
}

/// The input for opening a member's node.
pub struct NodeRequest<'a> {
    pub settings: &'a Settings,
    pub observation: &'a Observation,
    pub target: &'a Target,
    /// The name that the user gave for the target.
    pub target_name: &'a str,
    /// The target's process, if an engine or the API reports one.
    pub process: Option<&'a ProcessObservation>,
    /// `--aside-dir`: a directory on another file system of the node, to which the old data is moved.
    pub aside_dir: Option<&'a str>,
    pub run_id: &'a str,
}

pub(crate) fn url_host(url: &str) -> Option<String> {
    Some(Endpoint::parse(url, /* default_tls */ true).ok()?.host)
}

impl NodeRequest<'_> {
    /// Finds the target's node among those of `--ssh` or `--via local`. Returns `None` if no node
    /// matches, or if several reachable nodes do.
    pub fn discovered_node(&self) -> Option<DiscoveredNode> {
        let peers = self.target.peer_urls.iter();
        let mut peer_hosts: Vec<String> = peers.filter_map(|url| url_host(url)).collect();
        let mut nodes = self.settings.nodes.all();
        // Midway through a replacement the target has no member entry or process, and so no peer URL.
        if peer_hosts.is_empty() {
            peer_hosts.push(self.target_name.to_owned());
        }
        // `machine` is an error for a node that could not be reached. Its etcd settings were not read, so
        // its peer host may be unknown, and the name that the user gave also counts as a match.
        nodes.retain(|node| {
            let is_unreached_target = node.machine.is_err() && node.has_name(self.target_name);
            is_unreached_target || peer_hosts.iter().any(|host| node.has_name(host))
        });
        // Prefer a node that was reached. Those sort last.
        nodes.sort_by_key(|node| node.machine.is_ok());
        let best = nodes.pop()?;
        let is_ambiguous = nodes.iter().any(|other| other.machine.is_ok());
        (!is_ambiguous).then_some(best)
    }

    /// Logs in to the API server through which the members were found.
    pub(crate) async fn kubernetes_api(&self) -> Result<Arc<KubeTarget>, ShownError> {
        let api = KubeTarget::load(&kube_options(self.settings)).await?;
        let observed = self.observation.kubernetes.as_ref();
        if let Some(observed) = observed.filter(|observed| observed.server != api.server) {
            // Two clusters can have the same node names and addresses.
            return Err(ShownError::failed(format!(
                "the members were checked through {}, and the kubeconfig leads to {} now",
                observed.server, api.server
            ))
            .with_hint("someone has changed its current context: name the one that you mean with `--context`"));
        }
        Ok(Arc::new(api))
    }

    pub fn listed_member(&self) -> Option<(&ListedMember, &MemberObservation)> {
        let is_target_url = |url: &String| self.target.peer_urls.contains(url);
        let mut listed = self.observation.listed();
        listed.find(|(listed, _)| listed.peer_urls.iter().any(is_target_url))
    }

    /// Whether the target is in the member list and healthy.
    pub fn is_healthy(&self) -> bool {
        let entry = self.listed_member();
        entry.is_some_and(|(_, observed)| member_health(self.observation, observed).is_healthy())
    }

    /// Whether the health check would also consider that the target's machine no longer exists.
    pub fn may_be_gone(&self) -> bool {
        let view = diagnosis::view::ClusterView::new(self.observation);
        let member = self
            .listed_member()
            .and_then(|(listed, _)| view.member(listed.id));
        member.is_some_and(|member| view.may_be_gone(member))
    }

    /// The command that removes the member. `None` if it is healthy, or if the removal would be refused.
    pub fn remove_command(&self) -> Option<String> {
        let view = diagnosis::view::ClusterView::new(self.observation);
        view.remove_command(view.member(self.listed_member()?.0.id)?)
            .filter(|_| !self.is_healthy())
            .map(String::from)
    }
}
