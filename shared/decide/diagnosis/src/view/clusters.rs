// SPDX-License-Identifier: Apache-2.0

//! Several clusters on the same nodes. kubespray runs etcd-events beside etcd, with other ports and
//! perhaps the same member names. An observation describes one cluster and prefers the healthier,
//! so the broken member that the user wants to replace (the target) often belongs to the other one.

use model::{ClusterId, ListSource, MemberObservation};

use super::{ClusterView, Target};

impl ClusterView<'_> {
    /// The observed cluster, if one of its members answered.
    pub fn answering_cluster(&self) -> Option<ClusterId> {
        match self.observation.list_source {
            ListSource::Linearizable { .. } | ListSource::Serializable { .. } => {
                self.observation.cluster_id
            }
            ListSource::Configuration
            | ListSource::Files
            | ListSource::Cache
            | ListSource::None => None,
        }
    }

    /// The cluster that lists the target, if that is not the observed one. The target's own list does
    /// not count, because it may have formed a cluster by mistake.
    pub fn other_cluster_of(&self, target: &Target) -> Option<ClusterId> {
        let mut listed = self.listed();
        if listed.any(|(entry, _)| target.has_any_peer_url(&entry.peer_urls)) {
            return None;
        }
        let lists_target = |member: &&MemberObservation| {
            let own_id = member.header().map(|header| header.member_id);
            let mut entries = member.member_list.value().into_iter().flatten();
            entries
                .any(|entry| Some(entry.id) != own_id && target.has_any_peer_url(&entry.peer_urls))
        };
        let peer = self.observation.members.iter().find(lists_target)?;
        let cluster = peer.header()?.cluster_id;
        (Some(cluster) != self.observation.cluster_id).then_some(cluster)
    }

    /// Other clusters with several members. A single member has usually split off from this cluster.
    pub fn other_clusters(&self) -> impl Iterator<Item = ClusterId> {
        let members = self.observation.members.iter();
        members
            .filter(|it| it.member_list.value().is_some_and(|list| list.len() > 1))
            .filter_map(|member| Some(member.header()?.cluster_id))
            .filter(|cluster| Some(*cluster) != self.observation.cluster_id)
    }
}
