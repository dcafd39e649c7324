// SPDX-License-Identifier: Apache-2.0

//! The input of `Procedures`, which prints a distribution's manual steps. A `RepairContext` describes a
//! member that is still in the member list, and a `RemovalContext` one that has been removed.

use base::shell::quote;
use model::url::{bracket_ipv6, host};
use model::{ListedMember, MemberObservation};
use planner::script::step;
use planner::{Effect, Need, Remedy};

use crate::commands::Commands;
use crate::distributions::HasProcedures as _;
use crate::view::{ClusterView, MemberView, Target};

/// A member and the machine that runs it.
pub struct MemberLocation<'a> {
    pub(super) entry: &'a ListedMember,
    /// The name of its Kubernetes Node, or else the member's name.
    pub(super) node: &'a str,
    pub(super) address: &'a str,
    pub(super) observed: &'a MemberObservation,
    pub(super) commands: Commands<'a>,
}

impl<'a> MemberLocation<'a> {
    fn new(view: &ClusterView<'a>, member: &MemberView<'a>) -> Option<Self> {
        let entry = member.listed()?;
        let node = member.observed.node.as_ref();
        let node = node.map_or(&entry.name, |node| &node.name);
        Some(Self {
            entry,
            node,
            observed: member.observed,
            commands: view.commands(),
            address: host(entry.peer_urls.first()?)?,
        })
    }

    /// Wraps a command so that it runs as root on the member's node.
    pub(super) fn ssh(&self, command: &str) -> String {
        self.commands
            .on_member_at(self.observed, self.address, command)
    }
}

/// The `broken` member to replace or remove, and a healthy `peer` through which the member list is changed.
pub struct RepairContext<'a> {
    pub(super) view: &'a ClusterView<'a>,
    pub(super) broken: MemberLocation<'a>,
    pub(super) peer: MemberLocation<'a>,
    /// The suffix for the names of backups and of files that are set aside: `before-` and a timestamp.
    pub(super) suffix: String,
}

impl<'a> RepairContext<'a> {
    pub(crate) fn new(
        view: &'a ClusterView<'a>,
        broken: &MemberView<'a>,
        peer: &MemberView<'a>,
    ) -> Option<Self> {
        Some(Self {
            view,
            broken: MemberLocation::new(view, broken)?,
            peer: MemberLocation::new(view, peer)?,
            suffix: view.now().strftime("before-%Y%m%dT%H%M%SZ").to_string(),
        })
    }

    pub(super) fn etcdctl(&self, arguments: &str) -> String {
        let commands = self.view.commands();
        commands.etcdctl_command(self.peer.observed, arguments)
    }
}

/// A cluster from which a member was removed. The *old* machine is the one that ran that member.
pub struct RemovalContext<'a> {
    pub(super) view: &'a ClusterView<'a>,
    healthy_peer: Option<MemberLocation<'a>>,
    /// The command that adds a new machine.
    pub(super) join_command: String,
    /// False if the member never started, or if a current member has taken over its name.
    pub(super) has_old_machine: bool,
    pub(super) old_address: Option<&'a str>,
    /// The old machine's Kubernetes Node, if its name is certain.
    pub(super) old_node: Option<&'a str>,
}

impl<'a> RemovalContext<'a> {
    /// `node` is a guess at the name of the old machine's Node. It is empty if the member never started.
    pub(crate) fn new(
        view: &'a ClusterView<'a>,
        removed: &'a Target,
        node: &'a str,
        healthy_peer: Option<&'a MemberView<'a>>,
        join_command: String,
    ) -> Self {
        let is_name_reused = view.listed().any(|(entry, _)| entry.name == removed.name);
        let has_old_machine = !node.is_empty() && !is_name_reused;
        let old_address = removed.peer_urls.first().and_then(|url| host(url));
        // If no Node was found, the guess can be the member's own name, such as kubespray's `etcd1`. An
        // unrelated Node could have that name, so in that case the address must confirm it.
        let is_node_certain = view.observation.procedures().names_members_after_nodes()
            || node != removed.name
            || old_address.is_some_and(|address| node_has_address(view, node, address));
        Self {
            view,
            healthy_peer: healthy_peer.and_then(|peer| MemberLocation::new(view, peer)),
            join_command,
            has_old_machine,
            old_address,
            old_node: (has_old_machine && is_node_certain).then_some(node),
        }
    }

    /// Returns a healthy member's host, formatted for a URL.
    pub(super) fn peer_address(&self) -> String {
        match &self.healthy_peer {
            Some(peer) => bracket_ipv6(peer.address),
            None => "ADDRESS".to_owned(),
        }
    }

    pub(super) fn on_peer(&self, command: &str) -> String {
        match &self.healthy_peer {
            Some(peer) => peer.ssh(command),
            None => format!("sudo {command}"),
        }
    }

    /// Puts the deletion of the old Node before `steps`.
    pub(super) fn after_deleting_node(
        &self,
        steps: impl IntoIterator<Item = String>,
    ) -> Vec<String> {
        let mut steps = Vec::from_iter(steps);
        if let Some(node) = self.old_node {
            let delete = format!("delete node --ignore-not-found {}", quote(node));
            let command = self.view.commands().kubectl_change(&delete);
            steps.insert(0, step("Delete the old Node:", [command]));
        }
        steps
    }
}

fn node_has_address(view: &ClusterView<'_>, name: &str, address: &str) -> bool {
    let mut nodes = view.observation.kubernetes.iter().flat_map(|it| &it.nodes);
    nodes.any(|node| node.name == name && node.addresses.iter().any(|it| it == address))
}

impl RepairContext<'_> {
    pub(super) fn replacement(
        &self,
        text: impl Into<String>,
        lines: impl IntoIterator<Item = String>,
    ) -> Remedy {
        let effects = self
            .view
            .member(self.broken.entry.id)
            .map(|member| self.view.replacement_effects(member));
        Remedy::with_lines(Need::NewData, effects.unwrap_or_default(), text, lines)
    }

    pub(super) fn removal(&self, text: &str, lines: impl IntoIterator<Item = String>) -> Remedy {
        let effects = self
            .view
            .effects(Effect::Stop, self.view.member(self.broken.entry.id));
        Remedy::with_lines(Need::Attention, effects, text, lines)
    }
}
