// SPDX-License-Identifier: Apache-2.0

//! Groups the running members by *history*, the sequence of writes that produced their data.
//!
//! A cluster has several histories after members were restored, wiped or started with `--force-new-cluster`
//! without the others. The *observed cluster* is the one whose member list the observation uses. A member is
//! *listed* if it is in that list, and `answers_as_listed` if it also responds as part of that cluster.

use std::cmp::Reverse;

use model::url::{hosts, is_loopback, list_matches_nodes};
use model::{ClusterId, EMPTY_REVISION, HashKv, ListedMember, ProbeErrorKind, REVISION_BUMP};

use super::health::lists_only_itself;
use super::{ClusterView, MemberView, Target, bootstrap_ids, labels};

/// One or more running members whose data is not known to differ. They are sorted by descending revision.
#[derive(Clone, Debug)]
pub struct History<'v> {
    members: Vec<&'v MemberView<'v>>,
}

impl<'v> History<'v> {
    pub fn members(&self) -> &[&'v MemberView<'v>] {
        &self.members
    }

    pub(crate) fn most_advanced(&self) -> &'v MemberView<'v> {
        self.members[0]
    }

    pub fn revision(&self) -> i64 {
        self.most_advanced().revision().unwrap_or(0)
    }

    pub(crate) fn names(&self) -> String {
        let mut members = self.members.clone();
        members.sort_by_key(|member| member.label());
        labels(members)
    }

    pub(crate) fn has_member(&self, member: &MemberView<'_>) -> bool {
        self.members
            .iter()
            .any(|ours| std::ptr::eq(ours.observed, member.observed))
    }

    /// Whether this history has every write of `other`: both have the same hash at the revision of `other`.
    pub fn has_all_writes_of(&self, other: &History<'_>) -> bool {
        let revision = other.revision();
        let (Some(ours), Some(theirs)) = (self.hash_at(revision), other.hash_at(revision)) else {
            return false;
        };
        // `other` must have a quorum. Without one, its log can hold acknowledged writes that it has not
        // applied, and the hash does not cover those.
        let quorum_read = &other.most_advanced().observed.linearizable_read;
        let has_quorum = quorum_read.value().is_some();
        let is_equal = ours.hash == theirs.hash && ours.compact_revision == theirs.compact_revision;
        let has_no_later_write = theirs.header.revision == revision;
        has_quorum && is_equal && has_no_later_write
    }

    fn hash_at(&self, revision: i64) -> Option<HashKv> {
        let hashes = &self.most_advanced().observed.history_hashes;
        hashes.iter().find(|it| it.revision == revision).copied()
    }
}

impl<'a> ClusterView<'a> {
    /// Whether the member is *related*: it is listed, or its settings or its files have a listed member as a peer.
    pub(crate) fn is_related(&self, member: &MemberView<'_>) -> bool {
        let mut listed = self.listed();
        member.listed().is_some()
            || listed.any(|(_, m)| self.are_configured_as_peers(member, m))
            || self.has_stored_a_listed_peer(member)
    }

    /// The settings of the first members of a grown cluster omit those that joined later, but their files do not.
    pub(crate) fn has_stored_a_listed_peer(&self, member: &MemberView<'_>) -> bool {
        let stored = member.storage().and_then(|it| it.raft.as_ref());
        let mut peers = stored.iter().flat_map(|raft| &raft.members);
        peers.any(|peer| {
            self.listed()
                .any(|(entry, _)| entry.peer_urls == peer.peer_urls)
        })
    }

    /// The histories that hold any data, the highest revision first.
    pub fn histories(&self) -> Vec<History<'_>> {
        let mut members: Vec<_> = (self.members.iter())
            .filter(|m| (m.answers_as_listed && m.is_voter()) || self.runs_separate_cluster(m))
            .filter(|m| m.revision() > Some(EMPTY_REVISION))
            .collect();
        members.sort_by_key(|m| (Reverse(m.revision()), m.label()));
        let mut histories: Vec<History<'_>> = Vec::new();
        for member in members {
            let is_shared = |it: &&mut History<'_>| {
                it.members.iter().all(|m| self.may_share_history(m, member))
            };
            match histories.iter_mut().find(is_shared) {
                Some(history) => history.members.push(member),
                None => histories.push(History {
                    members: vec![member],
                }),
            }
        }
        histories
    }

    /// Whether hashes show that the observed cluster has every write of `target`, the member to replace.
    pub fn has_writes_of(&self, target: &Target) -> bool {
        let Some(member) = self.member_of(target) else {
            return false;
        };
        match (self.cluster_history(), self.history_of(member)) {
            (Some(of_cluster), Some(of_target)) => of_cluster.has_all_writes_of(&of_target),
            _ => false,
        }
    }

    /// The observed cluster's history with the highest revision.
    pub(crate) fn cluster_history(&self) -> Option<History<'_>> {
        let mut histories = self.histories().into_iter();
        histories.find(|history| history.most_advanced().answers_as_listed)
    }

    pub(crate) fn history_of(&self, member: &MemberView<'_>) -> Option<History<'_>> {
        let mut histories = self.histories().into_iter();
        histories.find(|history| history.has_member(member))
    }

    /// Whether both members are in the same cluster, observed or not, and their data is not known to differ.
    fn may_share_history(&self, a: &MemberView<'_>, b: &MemberView<'_>) -> bool {
        let is_either_alone = lists_only_itself(a.observed) || lists_only_itself(b.observed);
        let is_one_cluster = match (a.answers_as_listed, b.answers_as_listed) {
            (true, true) => true,
            // Separately restored members can have the same cluster id.
            (false, false) => {
                a.reported_cluster_id() == b.reported_cluster_id() && !is_either_alone
            }
            _ => false,
        };
        is_one_cluster && !self.data_differs(a, b)
    }

    /// Whether a member that `is_related` answers for a second cluster that formed on the same nodes.
    pub(crate) fn runs_separate_cluster(&self, member: &MemberView<'_>) -> bool {
        let is_separate = member.reported_cluster_id() != self.observation.cluster_id
            || lists_only_itself(member.observed)
            || self.has_own_quorum(member);
        member.observed.answered()
            && !member.answers_as_listed
            && is_separate
            && self.is_related(member)
            && !self.serves_unrelated_cluster(member)
    }

    /// Whether the member has a quorum, and its own member list shares no id with the observed cluster's. A
    /// member that was just added or removed does not count, because its list still has the other members.
    pub(crate) fn has_own_quorum(&self, member: &MemberView<'_>) -> bool {
        let Some(list) = member.observed.member_list.value() else {
            return false;
        };
        let has_quorum = member.observed.linearizable_read.value().is_some();
        let shares_an_id = list.iter().any(|entry| self.member(entry.id).is_some());
        has_quorum && !list.is_empty() && !shares_an_id
    }

    /// Whether the member answers with the member list of a cluster on other nodes.
    pub(crate) fn serves_unrelated_cluster(&self, member: &MemberView<'_>) -> bool {
        let list = member.observed.member_list.value();
        member.reported_cluster_id() != self.observation.cluster_id
            && list.is_some_and(|list| !self.is_list_of_these_nodes(list, &member.target()))
    }

    /// Whether `list`, which was found on the target's node, was made for this cluster's nodes.
    pub fn is_list_of_these_nodes(&self, list: &[ListedMember], target: &Target) -> bool {
        let related = self.members.iter().filter(|m| self.is_related(m));
        let mut others: Vec<_> = related.flat_map(|m| m.target().peer_urls).collect();
        others.retain(|url| !target.peer_urls.contains(url));
        list_matches_nodes(list, &target.peer_urls, &others)
    }

    /// Whether a member has data that may have been restored on purpose. After a restore with another
    /// `--initial-cluster-token`, the member never answers, so the cluster id in its log is used.
    pub(crate) fn may_be_restored(&self, member: &MemberView<'_>) -> bool {
        if member.observed.answered() {
            return self.runs_separate_cluster(member) && member.revision() > Some(EMPTY_REVISION);
        }
        if member.storage().is_some_and(|storage| storage.is_empty) {
            return false;
        }
        let process = member.observed.process.as_ref();
        let id_from_flags = process.and_then(|it| Some(bootstrap_ids(&it.config)?.cluster));
        // A member that starts without data derives its cluster id from its flags. The logged id therefore
        // shows a restore only if it differs from both that id and the observed cluster's.
        let logged = member.logged_cluster();
        logged.is_some() && logged != self.observation.cluster_id && logged != id_from_flags
    }

    /// Whether the cluster seems to have been recovered, because its revision has reached `REVISION_BUMP`.
    pub(crate) fn is_recovered(&self) -> bool {
        self.revision() >= Some(REVISION_BUMP)
    }

    /// Whether the log on the member's node shows that it is not running as a member of this cluster.
    pub(crate) fn logs_another_cluster(&self, member: &MemberView<'_>) -> bool {
        let ids = member.logged_cluster().zip(self.observation.cluster_id);
        (member.is_seen_on_node() || member.replica().is_some())
            && ids.is_some_and(|(logged, cluster)| logged != cluster)
    }

    /// Whether the operator must choose which data to keep. Either no healthy majority shares any of several
    /// histories, or the only visible history belongs to a member that was restored alone.
    pub fn has_diverged(&self) -> bool {
        let histories = self.histories();
        let is_majority = |history: &History<'_>| {
            let healthy = history.members.iter().filter(|m| m.health.is_healthy());
            // A member that lists only itself is its own quorum, so at least two must agree.
            healthy.count() >= self.quorum.quorum.max(2)
        };
        match &histories[..] {
            [] => false,
            [only] => self.is_restored_alone(only.most_advanced()),
            _ => !histories.iter().any(is_majority),
        }
    }

    /// Whether the member seems to have been restored without its peers: it runs alone, a related member does
    /// not answer, and its listed peer URL is a loopback URL although its flags give another. A restore
    /// writes a loopback URL by default, and no peer can join through it.
    fn is_restored_alone(&self, member: &MemberView<'_>) -> bool {
        let are_loopback = |urls: &[String]| hosts(urls).iter().all(|host| is_loopback(host));
        lists_only_itself(member.observed)
            && member
                .listed()
                .is_some_and(|it| are_loopback(&it.peer_urls))
            && !are_loopback(&member.target().peer_urls)
            && self.silent_related_members().next().is_some()
    }

    /// The related members that did not answer. Only their files can show which data they have.
    pub(crate) fn silent_related_members(&self) -> impl Iterator<Item = &MemberView<'a>> {
        self.members
            .iter()
            .filter(|m| !m.observed.answered() && self.is_related(m))
    }

    /// The HashKV requests, as (endpoint, revision), that `History::has_all_writes_of` needs for every pair.
    pub fn hashes_to_request(&self) -> Vec<(String, i64)> {
        let mut histories = self.histories();
        // Skip members whose hash has timed out: etcd keeps computing it, and delays writes meanwhile.
        histories.retain(|history| {
            let error = history.most_advanced().observed.hash_kv.error();
            error.is_none_or(|error| error.kind != ProbeErrorKind::NoAnswer)
        });
        let mut requests = Vec::new();
        for (position, newer) in histories.iter().enumerate() {
            for older in &histories[position + 1..] {
                let endpoints = [newer, older].map(|it| it.most_advanced().endpoint().to_owned());
                requests.extend(endpoints.map(|endpoint| (endpoint, older.revision())));
            }
        }
        requests.sort();
        requests.dedup();
        requests
    }
}

impl MemberView<'_> {
    fn reported_cluster_id(&self) -> Option<ClusterId> {
        Some(self.observed.header()?.cluster_id)
    }

    pub(crate) fn logged_cluster(&self) -> Option<ClusterId> {
        let identity = &self.log()?.diagnosis.identity;
        identity.cluster_id.as_ref()?.parse().ok()
    }

    /// Returns the name and URLs with which the member is started.
    pub fn target(&self) -> Target {
        Target::new(self.listed(), self.observed.process.as_ref())
    }
}
