// SPDX-License-Identifier: Apache-2.0

use async_trait::async_trait;
use base::error::ShownError;
use cluster::access::{DiscoveredNode, Settings};
use cluster::etcd::Endpoint;
use diagnosis::model::{ListedMember, MemberObservation, Observation, ProcessObservation, Refusal};
use diagnosis::rules::member_health;
use diagnosis::view::Target;

use super::MemberManager;

/// A kind of node: what runs etcd there, and how that is worked on.
///
/// A new kind is its own folder with this and a [`MemberManager`], and one line of
/// [`KINDS`](super::KINDS).
#[async_trait(?Send)]
pub trait NodeKind: Sync {
    /// Whether the target is on a node of this kind.
    fn is_for(&self, request: &NodeRequest<'_>) -> bool;

    /// Opens it; nothing is looked at yet. Called only where [`is_for`](Self::is_for) holds.
    async fn open(&self, request: &NodeRequest<'_>) -> Result<Box<dyn MemberManager>, ShownError>;

    /// Why there is no process to be seen although the kind knows where it should be; asked where
    /// no kind has one.
    fn missing(&self, _: &NodeRequest<'_>) -> Option<Refusal> {
        None
    }
}

/// What a node is opened with.
pub struct NodeRequest<'a> {
    /// Access settings in use: engines, kubeconfig.
    pub settings: &'a Settings,
    /// The first look at everything.
    pub observation: &'a Observation,
    /// Who is meant.
    pub target: &'a Target,
    /// What the user called it.
    pub named: &'a str,
    /// Its process, where an engine or the API shows one.
    pub process: Option<&'a ProcessObservation>,
    /// The folder of `--aside-dir`.
    pub aside_dir: Option<&'a str>,
    /// Run id.
    pub run: &'a str,
}

impl NodeRequest<'_> {
    /// The target's node among those of `--ssh` or `--via local`. `None` if two machines claim to be it.
    pub fn discovered_node(&self) -> Option<DiscoveredNode> {
        let peers = self.target.peer_urls.iter();
        let mut names: Vec<String> = peers
            .filter_map(|url| Some(Endpoint::parse(url, true).ok()?.host))
            .collect();
        let mut nodes = self.settings.nodes.all();
        // Midway through a replacement it has neither a member entry nor a process.
        if names.is_empty() {
            names.push(self.named.to_owned());
        }
        nodes.retain(|node| {
            names.iter().any(|name| node.is_called(name))
                || node.machine.is_err() && node.is_called(self.named)
        });
        nodes.sort_by_key(|node| node.machine.is_ok());
        nodes
            .pop()
            .filter(|_| nodes.iter().all(|other| other.machine.is_err()))
    }

    /// The target's entry in the member list, where it has one.
    pub fn entry(&self) -> Option<(&ListedMember, &MemberObservation)> {
        let is_targets = |url: &String| self.target.peer_urls.contains(url);
        let mut listed = self.observation.listed();
        listed.find(|(listed, _)| listed.peer_urls.iter().any(is_targets))
    }

    /// Whether it does its work, wherever it runs.
    pub fn is_healthy(&self) -> bool {
        let entry = self.entry();
        entry.is_some_and(|(_, seen)| member_health(self.observation, seen).is_healthy())
    }

    /// The command that removes the member's entry, unless that would be refused.
    pub fn removal(&self) -> Option<String> {
        let view = diagnosis::view::ClusterView::new(self.observation);
        view.remove_command(view.member(self.entry()?.0.id)?)
            .filter(|_| !self.is_healthy())
    }
}
