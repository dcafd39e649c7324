// SPDX-License-Identifier: Apache-2.0

//! The facts from which a distribution's printed repair and removal commands are built.

use base::shell::quote;

use crate::commands::Commands;
use crate::model::{ListedMember, MemberObservation};
use crate::script::{bracket_ipv6, step};
use crate::view::{ClusterView, MemberView, Target, host};

pub struct MemberLocation<'a> {
    pub(super) entry: &'a ListedMember,
    pub(super) node: &'a str,
    pub(super) address: &'a str,
    member_observation: &'a MemberObservation,
    commands: Commands<'a>,
}

impl<'a> MemberLocation<'a> {
    fn new(view: &ClusterView<'a>, member: &MemberView<'a>) -> Option<Self> {
        let entry = member.listed()?;
        let node = member.observed.node.as_ref();
        let node = node.map_or(&entry.name, |node| &node.name);
        Some(Self {
            entry,
            node,
            member_observation: member.observed,
            commands: Commands(view.observation),
            address: host(entry.peer_urls.first()?)?,
        })
    }

    /// Wraps a command so that it runs as root on the member's node.
    pub(super) fn ssh(&self, command: &str) -> String {
        self.commands
            .on_member_at(self.member_observation, self.address, command)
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
        self.view
            .commands()
            .etcdctl_command(self.peer.member_observation, arguments)
    }
}

/// A cluster after `target` was removed. `peer` is a healthy member, and `join_command` adds a new machine.
pub struct RemovalContext<'a> {
    pub(super) view: &'a ClusterView<'a>,
    target: &'a Target,
    peer: Option<&'a MemberView<'a>>,
    pub(super) join_command: String,
    /// The name of the removed member's Kubernetes Node. `None` if the member never started, or if a member
    /// that is listed now has the same member name.
    pub(super) old_node: Option<&'a str>,
}

impl<'a> RemovalContext<'a> {
    pub(crate) fn new(
        view: &'a ClusterView<'a>,
        target: &'a Target,
        node: &'a str,
        peer: Option<&'a MemberView<'a>>,
        join_command: String,
    ) -> Self {
        let is_name_reused = view.listed().any(|(entry, _)| entry.name == target.name);
        Self {
            view,
            target,
            peer,
            join_command,
            old_node: (!node.is_empty() && !is_name_reused).then_some(node),
        }
    }

    fn peer(&self) -> Option<MemberLocation<'a>> {
        MemberLocation::new(self.view, self.peer?)
    }

    /// Returns a healthy member's host, formatted for a URL.
    pub(super) fn peer_address(&self) -> String {
        bracket_ipv6(self.peer().map_or("ADDRESS", |peer| peer.address))
    }

    pub(super) fn on_peer(&self, command: &str) -> String {
        self.peer()
            .map_or_else(|| format!("sudo {command}"), |peer| peer.ssh(command))
    }

    pub(super) fn old_address(&self) -> Option<&str> {
        host(self.target.peer_urls.first()?)
    }

    /// Returns `old_node` only if it is known to name the removed member's Node.
    ///
    /// If no Node was found for the member, `old_node` can be the member's own name, such as kubespray's
    /// `etcd1`. An unrelated Node could have that name. `old_node` is therefore trusted only if the
    /// distribution names members after their nodes, if `old_node` differs from the member's name, or if the
    /// Node of that name has the member's address.
    pub(super) fn known_old_node(&self) -> Option<&'a str> {
        let observation = self.view.observation;
        let mut nodes = observation.kubernetes.iter().flat_map(|it| &it.nodes);
        let is_old = |address: &String| Some(address.as_str()) == self.old_address();
        self.old_node.filter(|name| {
            observation.procedures().names_members_after_nodes()
                || *name != self.target.name
                || nodes.any(|node| node.name == *name && node.addresses.iter().any(is_old))
        })
    }

    /// Puts the deletion of the old Node before `steps`.
    pub(super) fn after_deleting_node(
        &self,
        steps: impl IntoIterator<Item = String>,
    ) -> Vec<String> {
        let delete = self.known_old_node().map(|node| {
            let delete = format!("delete node --ignore-not-found {}", quote(node));
            let command = self.view.commands().kubectl(&delete);
            step("Delete the old Node:", [command])
        });
        delete.into_iter().chain(steps).collect()
    }
}
