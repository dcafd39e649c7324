// SPDX-License-Identifier: Apache-2.0

//! Whether each node runs a cluster of its own, as it does after `etcdutl snapshot restore` without
//! the full `--initial-cluster`.

use model::{Distribution, EMPTY_REVISION, ListedMember, ProcessObservation};

use super::health::lists_only_itself;
use super::{ClusterView, MemberView, parse_initial_cluster};

impl<'a> ClusterView<'a> {
    /// The members that are configured as one cluster, but each list only themselves.
    pub(crate) fn separately_restored(&self) -> Vec<&MemberView<'a>> {
        let members = self.members.iter();
        let mut lists = members.filter_map(|m| m.observed.member_list.value());
        if lists.any(|list| list.len() > 1) {
            return Vec::new();
        }
        let alone = self.members.iter().filter(|member| {
            lists_only_itself(member.observed) && member.revision() > Some(EMPTY_REVISION)
        });
        let has_partner = |member: &&MemberView<'_>| {
            alone
                .clone()
                .any(|other| self.are_configured_as_peers(member, other))
        };
        let mut restored: Vec<_> = alone.clone().filter(has_partner).collect();
        restored.sort_by_key(|member| member.label());
        restored
    }

    /// Lists the separately restored members and their configured peers. A recovery makes them one cluster.
    pub fn members_to_reunite(&self) -> Vec<ListedMember> {
        let restored = self.separately_restored();
        let related = self.members.iter().filter(|member| {
            let mut restored = restored.iter();
            restored.any(|other| self.are_configured_as_peers(member, other))
        });
        let configs = related.filter_map(|member| Some(&member.observed.process.as_ref()?.config));
        let mut entries: Vec<_> = configs
            .clone()
            .map(|config| ListedMember {
                name: config.get("name").unwrap_or_default().to_owned(),
                peer_urls: config.urls("initial-advertise-peer-urls"),
                client_urls: config.urls("advertise-client-urls"),
                ..ListedMember::default()
            })
            .collect();
        // Add the members whose processes were not seen, but which an `--initial-cluster` names.
        let initial_clusters = configs.filter_map(|config| config.get("initial-cluster"));
        for (name, peer_urls) in initial_clusters.flat_map(parse_initial_cluster) {
            let is_same = |it: &ListedMember| it.name == name || it.peer_urls == peer_urls;
            if !entries.iter().any(is_same) {
                entries.push(ListedMember {
                    name,
                    peer_urls,
                    ..ListedMember::default()
                });
            }
        }
        entries
    }

    /// The nodes that are configured for this cluster but not listed in it, and `source` if it could join.
    pub fn unlisted_related_members(&self, source: Option<&str>) -> Vec<ListedMember> {
        let is_source = |m: &MemberView<'_>| {
            Some(m.target().name.as_str()) == source && self.reason_to_join(m).is_some()
        };
        let unlisted = self.members.iter().filter(|m| {
            m.listed().is_none()
                && (self.is_related(m) || is_source(m))
                && !self.serves_unrelated_cluster(m)
        });
        unlisted
            .map(MemberView::target)
            .map(|target| ListedMember {
                name: target.name,
                peer_urls: target.peer_urls,
                client_urls: target.client_urls,
                ..ListedMember::default()
            })
            .collect()
    }

    /// Whether two processes are configured as one cluster: one lists the other as a peer, or both
    /// are kubeadm nodes that accept the same client certificate.
    pub(super) fn are_configured_as_peers(
        &self,
        one: &MemberView<'_>,
        other: &MemberView<'_>,
    ) -> bool {
        let (Some(a), Some(b)) = (&one.observed.process, &other.observed.process) else {
            return false;
        };
        // If both answered this tool's requests, both accept its client certificate.
        let is_kubeadm = self.observation.owner(Distribution::has_kubeadm_files)
            && [one, other].iter().all(|member| member.observed.answered())
            && [a, b].iter().all(|process| process.is_kubelet_managed());
        peer_urls(a) != peer_urls(b) && (is_kubeadm || lists_as_peer(a, b) || lists_as_peer(b, a))
    }
}

fn peer_urls(process: &ProcessObservation) -> Vec<String> {
    process.config.urls("initial-advertise-peer-urls")
}

/// Whether the `--initial-cluster` of `one` has the peer URL of `other`.
fn lists_as_peer(one: &ProcessObservation, other: &ProcessObservation) -> bool {
    let members = parse_initial_cluster(one.config.get("initial-cluster").unwrap_or_default());
    let mut urls = members.into_values().flatten();
    urls.any(|url| peer_urls(other).contains(&url))
}
