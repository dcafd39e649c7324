// SPDX-License-Identifier: Apache-2.0

//! Checks that the leader has what each stopped member had committed. It does not if the running
//! members went back to older data.

use std::time::Duration;

use diagnosis::model::{MemberObservation, Observation, ProcessObservation, StoredRaftState};
use futures_util::future::join_all;

use crate::access::leader_has_entry;
use crate::access::nodes::DiscoveredNodes;

/// A comparison takes about fifteen small reads, one after another.
const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn compare(observation: &mut Observation, nodes: &DiscoveredNodes) {
    let Some(leader) = &leader_process(observation).cloned() else {
        return;
    };
    let mut comparisons = Vec::new();
    for raft in observation.members.iter_mut().filter_map(stored_state) {
        let Some(entry) = raft.last_committed else {
            continue;
        };
        comparisons.push(async move {
            let found = tokio::time::timeout(TIMEOUT, leader_has_entry(nodes, leader, entry));
            raft.is_in_leader_log = found.await.unwrap_or_default();
        });
    }
    join_all(comparisons).await;
}

/// Returns `None` if several members report that they lead, as after a forced start.
fn leader_process(observation: &Observation) -> Option<&ProcessObservation> {
    let mut leaders = observation.members.iter().filter(|member| {
        member.status.value().is_some_and(|status| {
            Some(status.header.cluster_id) == observation.cluster_id
                && status.leader == status.header.member_id
        })
    });
    match (leaders.next(), leaders.next()) {
        (Some(only_leader), None) => only_leader.process.as_ref(),
        _ => None,
    }
}

fn stored_state(member: &mut MemberObservation) -> Option<&mut StoredRaftState> {
    let host = member.process.as_mut()?.host.as_mut()?;
    host.storage.as_mut()?.raft.as_mut()
}
