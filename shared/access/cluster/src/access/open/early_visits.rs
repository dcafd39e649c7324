// SPDX-License-Identifier: Apache-2.0

//! Saves time for `--ssh` while a slow API server is still listing the nodes, by visiting the nodes that an
//! earlier command cached. A *visit* is an ssh login followed by a search for etcd on the node.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{ProcessState, quorum_size};
use net::TlsMaterial;

use super::opener::Opener;
use crate::access::source::ssh::{NodeVisit, SshDiscovery};

/// The wait before using the cache, which may list a removed node. Most API servers answer sooner.
const API_SERVER_WAIT: Duration = Duration::from_millis(300);
/// The shortened wait for an API server whose etcd has no quorum, and which thus cannot list the nodes.
const WAIT_WITHOUT_QUORUM: Duration = Duration::from_secs(1);

pub(super) struct EarlyVisits {
    /// The name and address of each node.
    nodes: Vec<(String, String)>,
    visits: Vec<NodeVisit>,
}

impl EarlyVisits {
    /// Returns the visits if they were to exactly these nodes.
    pub fn into_visits_for(self, nodes: &[(String, String)]) -> Option<Vec<NodeVisit>> {
        (BTreeSet::from_iter(&self.nodes) == BTreeSet::from_iter(nodes)).then_some(self.visits)
    }
}

impl Opener {
    /// Logs in to the cached nodes if the API server is slow, and otherwise returns `None`. If too
    /// few members are running for a quorum, this also shortens the wait for the API server.
    pub(super) async fn visit_cached_nodes(
        &mut self,
        discovery: &SshDiscovery<'_>,
    ) -> Option<EarlyVisits> {
        let settings = discovery.settings;
        // A repair and `--request-timeout` both ask for the full wait. The list of nodes is only needed to
        // expand a pattern such as `--ssh {address}`.
        if settings.is_repair
            || !settings.has_ssh_pattern()
            || settings.kube.request_timeout.is_some()
        {
            return None;
        }
        // No endpoint or CA is known yet, so the kubeconfig context is the only cache key.
        let cached = self.cached_topology(&self.cache_keys(&[], &TlsMaterial::default()))?;
        let task = self.kube_task.as_mut()?;
        if !task.takes_longer_than(API_SERVER_WAIT).await {
            return None;
        }
        let nodes = cached.node_addresses();
        let visits = discovery.run(&nodes).await.ok()?;
        let stopped_count = visits.iter().filter(|visit| is_etcd_down(visit)).count();
        let voters = cached.members.iter().filter(|member| !member.is_learner);
        let max_running_count = cached.members.len().saturating_sub(stopped_count);
        if max_running_count < quorum_size(voters.count()) {
            task.max_wait = WAIT_WITHOUT_QUORUM;
        }
        Some(EarlyVisits { nodes, visits })
    }
}

/// Whether etcd was found on the node, and all of its processes have exited or are restarting.
fn is_etcd_down(visit: &NodeVisit) -> bool {
    use ProcessState::{Exited, Restarting};
    visit.survey.as_ref().is_some_and(|survey| {
        let mut states = survey.processes.iter().map(|process| process.state);
        !survey.processes.is_empty() && states.all(|state| matches!(state, Exited | Restarting))
    })
}
