// SPDX-License-Identifier: Apache-2.0

//! Matches etcd processes to the member list, and tells which cluster each belongs to. The *target* is the
//! member that an operation replaces or removes. *Listed* means in the observed cluster's member list.

use model::{EtcdConfig, ListedMember, ProcessObservation};
use serde::{Deserialize, Serialize};

use super::health::is_split_off;
use super::{ClusterView, MemberView, cluster_id, parse_initial_cluster};

/// The name and URLs under which a member will be added again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub name: String,
    pub peer_urls: Vec<String>,
    pub client_urls: Vec<String>,
}

impl Target {
    /// Takes each value from the process's configuration, or else from the member list entry.
    pub fn new(listed: Option<&ListedMember>, process: Option<&ProcessObservation>) -> Self {
        let listed = listed.cloned().unwrap_or_default();
        let config = process.map(|p| p.config.clone()).unwrap_or_default();
        let urls = |flag| Some(config.urls(flag)).filter(|urls| !urls.is_empty());
        Self {
            name: config.get("name").map_or(listed.name, str::to_owned),
            peer_urls: urls("initial-advertise-peer-urls").unwrap_or(listed.peer_urls),
            client_urls: urls("advertise-client-urls").unwrap_or(listed.client_urls),
        }
    }

    pub fn has_any_peer_url(&self, peer_urls: &[String]) -> bool {
        peer_urls.iter().any(|url| self.peer_urls.contains(url))
    }
}

/// The cluster, if any, that answers at a target's client URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Responder {
    Nobody,
    ThisCluster,
    OtherCluster,
}

/// The other members that a process names in its `--initial-cluster`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InitialPeers {
    NoPeers,
    SomeAreMembers,
    /// Holds the first peer's URL.
    NoneAreMembers(String),
}

impl<'a> ClusterView<'a> {
    /// Finds the target among the listed members by its peer URL, which etcd keeps unique, and then by
    /// its name. If neither matches, returns the unlisted process at its client URL.
    pub fn member_of(&self, target: &Target) -> Option<&MemberView<'a>> {
        let by_url = self
            .listed()
            .find(|(entry, _)| target.has_any_peer_url(&entry.peer_urls));
        let by_name = self
            .listed()
            .find(|(entry, _)| entry.is_started() && entry.name == target.name);
        if let Some((_, member)) = by_url.or(by_name) {
            return Some(member);
        }
        let urls = Vec::from_iter(target.client_urls.iter().map(|it| it.trim_end_matches('/')));
        let mut unlisted = self.members.iter().filter(|it| it.listed().is_none());
        unlisted.find(|member| urls.contains(&member.endpoint()))
    }

    /// Returns which cluster answers for the target. A member that runs alone under this cluster's id has
    /// *split off*, and counts as another cluster.
    pub fn responder(&self, target: &Target) -> Responder {
        let Some(member) = self.member_of(target) else {
            return Responder::Nobody;
        };
        let Some(header) = member.observed.header() else {
            return Responder::Nobody;
        };
        let port = |url: &str| {
            let url = url.trim_end_matches('/');
            url.rsplit(':').next().map(str::to_owned)
        };
        let mut urls = target.client_urls.iter();
        let has_target_port = urls.any(|url| port(url) == port(member.endpoint()));
        if is_split_off(self.observation, member.observed) {
            Responder::OtherCluster
        } else if Some(header.cluster_id) == self.observation.cluster_id {
            Responder::ThisCluster
        } else if target.client_urls.is_empty() || has_target_port {
            Responder::OtherCluster
        } else {
            // A second cluster on the same host answered, not the target.
            Responder::Nobody
        }
    }

    pub fn initial_peers(&self, config: &EtcdConfig) -> InitialPeers {
        let own_urls = config.urls("initial-advertise-peer-urls");
        let mut members = parse_initial_cluster(config.get("initial-cluster").unwrap_or_default());
        members.remove(config.get("name").unwrap_or_default());
        let mut peers: Vec<String> = members.into_values().flatten().collect();
        peers.retain(|url| !own_urls.contains(url));
        let mut listed = self.listed().flat_map(|(entry, _)| &entry.peer_urls);
        match peers.first() {
            None => InitialPeers::NoPeers,
            Some(_) if listed.any(|url| peers.contains(url)) => InitialPeers::SomeAreMembers,
            Some(url) => InitialPeers::NoneAreMembers(url.clone()),
        }
    }

    /// Whether an unlisted process was a member of this cluster, by its answer, its log or its configuration.
    pub(crate) fn is_former_member(&self, member: &MemberView<'_>) -> bool {
        if member.listed().is_some() {
            return false;
        }
        if let Some(header) = member.observed.header() {
            return Some(header.cluster_id) == self.observation.cluster_id;
        }
        let logged_cluster = member.logged_cluster();
        if logged_cluster.is_some() && logged_cluster == self.observation.cluster_id {
            return true;
        }
        let process = member.observed.process.as_ref();
        process.is_some_and(|it| self.initial_peers(&it.config) == InitialPeers::SomeAreMembers)
    }

    /// The only voter, if it is also the member that bootstrapped the cluster alone. Such a cluster
    /// looks the same whether it was scaled down or this member lost its data and started over.
    pub(crate) fn sole_bootstrap_member(&self) -> Option<&MemberView<'a>> {
        // Exclude a recovered cluster. A recovery also starts with one member, but it keeps the data.
        if self.is_recovered() || self.quorum.voters != 1 {
            return None;
        }
        let voter = self.voters().next()?;
        // etcd derives the cluster id from the ids of the founding members.
        (Some(cluster_id([voter.id()])) == self.observation.cluster_id).then_some(voter)
    }

    /// The healthy member on another machine whose id is in this member's files.
    pub fn copied_peer(&self, member: &MemberView<'_>) -> Option<&MemberView<'a>> {
        let id = member.storage()?.identity?.member;
        self.member(id)
            .filter(|owner| owner.works_apart_from(member))
    }

    /// The member with whose id this one runs, while that member's own process runs too. The two take each other's
    /// connections, so neither one's health says anything.
    pub(crate) fn duplicated_peer(&self, member: &MemberView<'_>) -> Option<&MemberView<'a>> {
        let owner = self.member(member.storage()?.identity?.member)?;
        let own = member.observed.process.as_ref()?;
        let other = owner.observed.process.as_ref()?;
        let are_active = [own, other].iter().all(|it| {
            matches!(
                it.state,
                model::ProcessState::Running | model::ProcessState::Restarting
            )
        });
        let has_its_files = owner.storage().is_none_or(|files| {
            files.identity.is_some_and(|it| it.member == owner.id())
                && files.raft.as_ref().is_some_and(|it| it.is_database_read)
        });
        // After a swap of addresses, the names would not match.
        let is_other = |entry: &model::ListedMember| {
            owner.id() != entry.id && member.target().name == entry.name
        };
        (member.listed().is_none_or(is_other)
            && own.seen_on != other.seen_on
            && are_active
            && has_its_files)
            .then_some(owner)
    }

    /// The highest revision among this cluster's members.
    pub fn revision(&self) -> Option<i64> {
        let answering = self.members.iter().filter(|m| m.answers_as_listed);
        answering.filter_map(MemberView::revision).max()
    }
}

impl MemberView<'_> {
    pub fn revision(&self) -> Option<i64> {
        Some(self.observed.header()?.revision)
    }

    /// Whether this member is healthy, and cannot be using the directory or the address of `other`.
    pub fn works_apart_from(&self, other: &MemberView<'_>) -> bool {
        let processes = self
            .observed
            .process
            .as_ref()
            .zip(other.observed.process.as_ref());
        self.health.is_healthy()
            && !other.health.is_healthy()
            && self.endpoint() != other.endpoint()
            && !other
                .target()
                .client_urls
                .iter()
                .any(|url| url == self.endpoint())
            && processes.is_some_and(|(own, other)| own.seen_on != other.seen_on)
    }

    /// Whether the member's log shows that the cluster removed it.
    pub(crate) fn has_logged_removal(&self) -> bool {
        let cause = self.log().and_then(|log| log.diagnosis.cause.as_ref());
        cause.is_some_and(|cause| cause.id == super::log_reading::MEMBER_REMOVED)
    }
}
