// SPDX-License-Identifier: Apache-2.0

//! Tells apart the endpoints of etcd clusters that share nodes, so that an operation talks only to its own.

use diagnosis::view::ClusterView;
use etcd_api::Endpoint;
use model::{ClusterId, Observation};

/// The endpoints at which members of `cluster` respond.
pub fn of_cluster(observation: &Observation, cluster: ClusterId) -> Vec<Endpoint> {
    let members = observation.members.iter();
    let members = members.filter(|m| m.header().is_some_and(|h| h.cluster_id == cluster));
    let endpoints = members.filter_map(|member| member.endpoint.as_deref());
    endpoints
        .filter_map(|endpoint| Endpoint::parse(endpoint, /* default_tls */ true).ok())
        .collect()
}

/// The endpoints of other clusters. They are not asked again, because they could be taken for this
/// cluster while it elects a leader.
pub fn of_other_clusters(observation: &Observation) -> Vec<Endpoint> {
    ClusterView::new(observation)
        .other_clusters()
        .flat_map(|cluster| of_cluster(observation, cluster))
        .collect()
}
