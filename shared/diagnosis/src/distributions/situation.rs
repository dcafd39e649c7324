// SPDX-License-Identifier: Apache-2.0

//! The facts from which a procedure builds its commands.

use base::shell::{join, quote};

use crate::blockers::Candidate;
use crate::model::ListedMember;
use crate::script::step;
use crate::view::{MemberView, host};

/// A member, as the commands refer to it.
pub struct Names<'a> {
    pub(super) entry: &'a ListedMember,
    pub(super) node: &'a str,
    pub(super) address: &'a str,
}

impl<'a> Names<'a> {
    fn of(member: &MemberView<'a>) -> Option<Self> {
        let entry = member.listed()?;
        let node = member
            .seen
            .node
            .as_ref()
            .map_or(&entry.name, |node| &node.name);
        Some(Self {
            entry,
            node,
            address: host(entry.peer_urls.first()?)?,
        })
    }

    /// ssh passes the command through a second shell.
    pub(super) fn ssh(&self, command: &str) -> String {
        join(["ssh", self.address, &format!("sudo {command}")])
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
            broken: Names::of(member)?,
            peer: Names::of(candidate.most_advanced()?)?,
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
        Names::of(self.candidate.most_advanced()?)
    }

    pub(super) fn peer_address(&self) -> &str {
        self.peer().map_or("ADDRESS", |peer| peer.address)
    }

    pub(super) fn on_peer(&self, command: &str) -> String {
        self.candidate
            .view
            .commands()
            .on_node(self.peer().map(|peer| peer.address), command)
    }

    /// Puts the deletion of the old Node before `steps`.
    pub(super) fn after_deleting_node(
        &self,
        steps: impl IntoIterator<Item = String>,
    ) -> Vec<String> {
        let delete = self.old_node.map(|node| {
            let delete = format!("delete node --ignore-not-found {}", quote(node));
            step(
                "Delete the old Node:",
                [self.candidate.view.commands().kubectl(&delete)],
            )
        });
        delete.into_iter().chain(steps).collect()
    }
}
