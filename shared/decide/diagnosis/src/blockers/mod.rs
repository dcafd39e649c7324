// SPDX-License-Identifier: Apache-2.0

//! Finds the blockers of a replacement: the reasons in the observation to refuse it.
//!
//! `etcd-health` advises a replacement only if there are none. `etcd-replace` adds only the reasons
//! that it finds on the node. The *target* is the member to replace, and the *survivors* are the
//! healthy voters that stay.

mod cause;
#[cfg(test)]
mod cause_tests;
mod cluster;
mod membership;
mod promotion;
pub(crate) mod quorum;
#[cfg(test)]
mod quorum_tests;
mod removal;
#[cfg(test)]
mod removal_tests;
mod restart;
mod stateful_set;
mod target;

pub use cause::would_fail;
pub use membership::{CLUSTER_API_DIRECTORY, CLUSTER_API_WARNING, cluster_api_refusal};
pub use removal::MachineAccess;

use model::releases::UNSAFE_LEARNERS;
use model::{ListedMember, MemberId, ProbeErrorKind, ProcessState, Version};
use planner::{Command, Refusal};

use crate::report::MemberHealth;
use crate::view::{ClusterView, HashComparison, MemberView, Target};

/// A proposed replacement, removal or promotion of one member. An *entry* is an item of etcd's member list.
#[derive(Clone, Debug)]
pub struct Candidate<'a> {
    pub view: ClusterView<'a>,
    pub target: Target,
    /// The state of the target's etcd process.
    pub process: ProcessState,
    /// The id of the target's old entry, which has to be removed. `None` if that entry is already gone, if
    /// its member never started, or if the listed entry is the one that this run added.
    pub removes: Option<MemberId>,
    /// Whether the target's entry was added by this replacement.
    pub is_new_member: bool,
    /// Whether the replacement has already begun.
    pub is_resumed: bool,
    /// Whether the target's node holds this cluster's data for a member id that is not in the member list,
    /// although nothing shows that this member was removed.
    pub has_unlisted_data: bool,
    /// Whether the target runs on files from which it could not start again.
    pub has_damaged_files: bool,
    /// The names or ids in `--also-remove`: other failed members to remove with the target.
    pub also_remove: Vec<String>,
    /// Whether `--no-learner` asks to add the new member as a voter at once.
    pub no_learner: bool,
    /// Whether `--even-if-unsafe-learner` accepts a learner on a release with promotion bugs.
    pub unsafe_learner: bool,
}

type Check = fn(&Candidate<'_>) -> Option<Refusal>;

impl<'a> Candidate<'a> {
    /// Describes a replacement that has not begun and has no command-line flags.
    pub fn new(view: ClusterView<'a>, target: Target) -> Self {
        let member = view.member_of(&target);
        let entry = member.and_then(MemberView::listed);
        Self {
            process: member.map_or(ProcessState::Unknown, MemberView::process_state),
            removes: entry
                .filter(|entry| entry.is_started())
                .map(|entry| entry.id),
            is_new_member: false,
            is_resumed: false,
            has_unlisted_data: entry.is_none() && !member.is_some_and(MemberView::has_no_data),
            has_damaged_files: member.is_some_and(MemberView::has_damaged_files),
            also_remove: Vec::new(),
            no_learner: false,
            unsafe_learner: false,
            view,
            target,
        }
    }

    /// Every blocker, the most fundamental first.
    pub fn blockers(&self) -> Vec<Refusal> {
        let checks = [
            quorum::CHECKS,
            target::CHECKS,
            cause::CHECKS,
            cluster::CHECKS,
            stateful_set::CHECKS,
        ]
        .concat();
        checks.iter().filter_map(|check| check(self)).collect()
    }

    /// Whether a blocker concerns the target itself, as opposed to the quorum or the other members.
    pub(crate) fn has_target_blocker(&self) -> bool {
        let mut checks = target::CHECKS.iter().chain(cause::CHECKS);
        checks.any(|check| check(self).is_some())
    }

    pub fn member(&self) -> Option<&MemberView<'a>> {
        self.view.member_of(&self.target)
    }

    pub fn entry(&self) -> Option<&'a ListedMember> {
        self.member()?.listed()
    }

    /// Whether the new member's entry has yet to be added to the list.
    fn will_add_member(&self) -> bool {
        self.removes.is_some() || self.entry().is_none()
    }

    fn members_except_target(&self) -> impl Iterator<Item = &MemberView<'a>> {
        let id = self.entry().map(|entry| entry.id);
        let members = self.view.listed().map(|(_, member)| member);
        members.filter(move |member| Some(member.id()) != id)
    }

    /// Whether `--also-remove` names the member. Always false once the new member's entry has been added.
    fn is_named_in_also_remove(&self, member: &MemberView<'_>) -> bool {
        let names = [member.cli_name(), member.id().to_string()];
        self.will_add_member() && names.iter().any(|name| self.also_remove.contains(name))
    }

    /// Whether `--also-remove` may remove the member: it is known to be down and has no newer data.
    fn is_removable(&self, member: &MemberView<'_>) -> bool {
        matches!(member.health, MemberHealth::Unhealthy { .. })
            && !member.answers_as_listed
            && member.process_state() != ProcessState::Paused
            && member.revision() <= self.view.revision()
    }

    pub fn also_removed(&self) -> impl Iterator<Item = &MemberView<'a>> {
        self.members_except_target()
            .filter(|m| self.is_named_in_also_remove(m) && self.is_removable(m))
    }

    /// The members, other than the target, that stay in the member list.
    pub fn remaining_members(&self) -> impl Iterator<Item = &MemberView<'a>> {
        self.members_except_target()
            .filter(|m| !(self.is_named_in_also_remove(m) && self.is_removable(m)))
    }

    pub fn other_voters(&self) -> impl Iterator<Item = &MemberView<'a>> {
        self.remaining_members().filter(|m| m.is_voter())
    }

    pub fn survivors(&self) -> impl Iterator<Item = &MemberView<'a>> {
        self.other_voters().filter(|m| m.health.is_healthy())
    }

    pub fn survivor_hashes(&self) -> HashComparison<'_> {
        self.view
            .compare_hashes(|m| self.survivors().any(|s| s.id() == m.id()))
    }

    /// Whether the survivors' data could not be compared and another attempt is worthwhile. A HashKV call
    /// that timed out is not repeated, because etcd keeps computing it and delays writes meanwhile.
    pub fn should_compare_again(&self) -> bool {
        let mut errors = self.survivors().filter_map(|m| m.observed.hash_kv.error());
        !self.survivor_hashes().missing.is_empty()
            && !errors.any(|error| error.kind == ProbeErrorKind::NoAnswer)
    }

    /// The other voters that are down. If no member responds, the network may be at fault, so only
    /// the voters that are known to be down are returned.
    pub fn voters_to_bring_back(&self) -> impl Iterator<Item = &MemberView<'a>> {
        let is_silent = |member: &MemberView<'_>| member.observed.status.value().is_none();
        let any_responds = !self.view.members.iter().all(is_silent);
        self.other_voters().filter(move |member| {
            member.listed().is_some_and(ListedMember::is_started)
                && is_silent(member)
                && (any_responds || !member.health.is_unknown())
        })
    }

    /// The survivor that has applied the most entries.
    pub fn most_advanced(&self) -> Option<&MemberView<'a>> {
        self.survivors().max_by_key(|member| {
            let status = member.observed.status.value();
            status.map(|status| (status.raft_applied_index, status.raft_index))
        })
    }

    pub fn leader(&self) -> Option<MemberId> {
        self.survivors().find_map(MemberView::leader)
    }

    pub fn survivor_versions(&self) -> impl Iterator<Item = Version> {
        self.survivors().filter_map(|m| m.observed.version())
    }

    /// Whether the new member joins as a learner. On RKE2 and k3s it always does. On a release with promotion
    /// bugs, it does only with `--even-if-unsafe-learner`, and only if a single voter remains.
    pub fn adds_learner(&self) -> bool {
        let versions = Vec::from_iter(self.survivor_versions());
        let is_safe =
            !versions.is_empty() && !versions.iter().any(|v| UNSAFE_LEARNERS.contains(*v));
        let is_already_learner =
            !self.will_add_member() && self.entry().is_some_and(|entry| entry.is_learner);
        let is_risk_accepted = self.unsafe_learner && self.other_voters().count() == 1;
        let distribution = self.view.observation.distribution();
        distribution.is_some_and(model::Distribution::joins_automatically)
            || (is_safe && !self.no_learner)
            || is_already_learner
            || is_risk_accepted
    }

    /// A complete etcdctl command for a survivor.
    pub fn etcdctl(&self, arguments: &str) -> String {
        let to = self.most_advanced().map(MemberView::id);
        self.view.commands().etcdctl(to, arguments)
    }

    /// The command that removes a member, unless that would be refused.
    pub fn remove_command(&self, id: MemberId) -> Option<Command> {
        self.view.remove_command(self.view.member(id)?)
    }

    fn health_command(&self) -> [Command; 1] {
        [self.view.commands().health_command()]
    }
}
