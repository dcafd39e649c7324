// SPDX-License-Identifier: Apache-2.0

//! The facts from which a procedure builds its commands.

use base::shell::quote;

use crate::blockers::Candidate;
use crate::commands::Commands;
use crate::model::{ListedMember, MemberObservation};
use crate::script::{bracketed, step};
use crate::view::{MemberView, host};

/// A member, as the commands refer to it.
pub struct Names<'a> {
    pub(super) entry: &'a ListedMember,
    pub(super) node: &'a str,
    pub(super) address: &'a str,
    seen: &'a MemberObservation,
    commands: Commands<'a>,
}

impl<'a> Names<'a> {
    fn of(candidate: &Candidate<'a>, member: &MemberView<'a>) -> Option<Self> {
        let entry = member.listed()?;
        let node = member
            .seen
            .node
            .as_ref()
            .map_or(&entry.name, |node| &node.name);
        Some(Self {
            entry,
            node,
            seen: member.seen,
            commands: Commands(candidate.view.observation),
            address: host(entry.peer_urls.first()?)?,
        })
    }

    /// Runs a command as root on the member's node.
    pub(super) fn ssh(&self, command: &str) -> String {
        self.commands.on_member_at(self.seen, self.address, command)
    }
}

/// A member that has to be replaced or removed, and a healthy one.
pub struct Repair<'a> {
    pub(super) candidate: &'a Candidate<'a>,
    pub(super) broken: Names<'a>,
    pub(super) peer: Names<'a>,
    /// The end of the names of files that are set aside.
    pub(super) suffix: String,
}

impl<'a> Repair<'a> {
    pub(crate) fn of(candidate: &'a Candidate<'a>, member: &MemberView<'a>) -> Option<Self> {
        Some(Self {
            candidate,
            broken: Names::of(candidate, member)?,
            peer: Names::of(candidate, candidate.most_advanced()?)?,
            suffix: candidate
                .view
                .now()
                .strftime("before-%Y%m%dT%H%M%SZ")
                .to_string(),
        })
    }
}

/// A cluster from which a member was removed.
pub struct Vacancy<'a> {
    pub(super) candidate: &'a Candidate<'a>,
    /// `None` if the member never started, or if a successor already uses its name.
    pub(super) old_node: Option<&'a str>,
}

impl<'a> Vacancy<'a> {
    pub(crate) fn of(candidate: &'a Candidate<'a>, node: &'a str) -> Self {
        let is_taken = candidate
            .view
            .listed()
            .any(|(entry, _)| entry.name == candidate.target.name);
        Self {
            candidate,
            old_node: (!node.is_empty() && !is_taken).then_some(node),
        }
    }

    fn peer(&self) -> Option<Names<'a>> {
        Names::of(self.candidate, self.candidate.most_advanced()?)
    }

    /// Returns a healthy member's host, formatted for a URL.
    pub(super) fn peer_address(&self) -> String {
        bracketed(self.peer().map_or("ADDRESS", |peer| peer.address))
    }

    pub(super) fn on_peer(&self, command: &str) -> String {
        self.peer()
            .map_or_else(|| format!("sudo {command}"), |peer| peer.ssh(command))
    }

    pub(super) fn old_address(&self) -> Option<&str> {
        host(self.candidate.target.peer_urls.first()?)
    }

    /// Returns the old node's name, unless it is only the member's name and could be another host's.
    pub(super) fn known_old_node(&self) -> Option<&'a str> {
        let observation = self.candidate.view.observation;
        let mut nodes = observation.kubernetes.iter().flat_map(|it| &it.nodes);
        let is_old = |address: &String| Some(address.as_str()) == self.old_address();
        self.old_node.filter(|name| {
            observation.procedures().names_members_after_nodes()
                || *name != self.candidate.target.name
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
            step(
                "Delete the old Node:",
                [self.candidate.view.commands().kubectl(&delete)],
            )
        });
        delete.into_iter().chain(steps).collect()
    }
}
