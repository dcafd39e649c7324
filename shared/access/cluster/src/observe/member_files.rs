// SPDX-License-Identifier: Apache-2.0

//! Examines the files of the members that did not respond.

use std::time::Duration;

use futures_util::future::join_all;
use model::{
    Distribution, MemberObservation, Observation, ProcessObservation, ProcessState, StoredRaftState,
};

use crate::access::nodes::DiscoveredNodes;
use crate::access::{attach_open_storage, attach_storage, leader_has_entry};

/// A comparison takes about fifteen small reads, one after another.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Reads the files of the running members that did not respond. Such a member may have been forced or
/// restored, and the repair of its address or certificate would reconnect it to its peers.
pub(super) async fn read_unresponsive(observation: &mut Observation, nodes: &DiscoveredNodes) {
    let mut reads = Vec::new();
    let has_other_id = |it: &MemberObservation| {
        it.header()
            .zip(it.listed.as_ref())
            .is_some_and(|(header, entry)| {
                header.member_id != entry.id && Some(header.cluster_id) == observation.cluster_id
            })
    };
    for member in observation
        .members
        .iter_mut()
        .filter(|it| !it.answered() || has_other_id(it))
    {
        if let Some(process) = &mut member.process
            && process.state == ProcessState::Running
            // If its database was moved or deleted, the directory does not show what the process serves.
            && process.host.as_ref().is_none_or(|it| it.displaced_database.is_none())
            && let Some(machine) = nodes.machine(&process.seen_on)
&& machine.as_talos().is_none()
        {
            let installation = nodes.installation(&process.seen_on);
            reads.push(async move {
                // k3s has no separate etcd process.
                if installation
                    .as_ref()
                    .is_some_and(|it| it.distribution == Some(Distribution::K3s))
                {
                    let seen = process.clone();
                    let definition =
                        crate::access::read_definition(&machine, installation.as_ref(), &seen);
                    attach_storage(&machine, definition, process, TIMEOUT).await;
                } else {
                    // After a failure, the advice says that the files were not checked.
                    let _ = tokio::time::timeout(
                        machine.link().deadline(TIMEOUT),
                        attach_open_storage(&machine, process),
                    )
                    .await;
                }
            });
        }
    }
    join_all(reads).await;
}

/// Each call to Talos starts a program, so a member that serves is not asked about its service or its files.
pub(super) async fn read_talos_details(
    observation: &mut Observation,
    nodes: &DiscoveredNodes,
    is_repeated: bool,
) {
    let reads = observation.members.iter_mut().map(async |member| {
        let has_answered = member.answered();
        let is_serving = member.status.value().is_some_and(|it| it.leader.0 != 0);
        let process = member.process.as_mut()?;
        let machine = nodes.machine(&process.seen_on)?;
        match machine.as_talos()? {
            node if has_answered || is_repeated => node.observed(is_serving).await,
            _ => crate::access::add_details(&machine, process).await,
        }
        Some(())
    });
    join_all(reads).await;
}

/// Checks that the leader has what each stopped member had committed. It does not if the running
/// members went back to older data.
pub(super) async fn compare(observation: &mut Observation, nodes: &DiscoveredNodes) {
    let Some((ref leader, leadership)) = leader_process(observation) else {
        return;
    };
    let mut comparisons = Vec::new();
    for raft in observation.members.iter_mut().filter_map(stored_state) {
        // An operation observes the same files again. A leader never discards an entry during its term.
        let Some(entry) = raft
            .last_committed
            .filter(|_| raft.confirmed_by != Some(leadership))
        else {
            continue;
        };
        comparisons.push(async move {
            let limit = TIMEOUT
                + nodes
                    .machine(&leader.seen_on)
                    .map_or_default(|it| it.link().deadline(Duration::ZERO));
            if let Some(machine) = nodes.machine(&leader.seen_on)
                && let Some(node) = machine.as_talos()
            {
                let _ = node.copy_files().await;
            }
            let found = tokio::time::timeout(limit, leader_has_entry(nodes, leader, entry));
            raft.is_in_leader_log = found.await.unwrap_or_default();
            raft.confirmed_by = (raft.is_in_leader_log == Some(true)).then_some(leadership);
        });
    }
    join_all(comparisons).await;
}

/// Returns `None` if several members report that they lead, as after a forced start.
fn leader_process(
    observation: &Observation,
) -> Option<(ProcessObservation, (model::MemberId, u64))> {
    let mut leaders = observation.members.iter().filter(|member| {
        member.status.value().is_some_and(|status| {
            Some(status.header.cluster_id) == observation.cluster_id
                && status.leader == status.header.member_id
        })
    });
    match (leaders.next(), leaders.next()) {
        (Some(only_leader), None) => only_leader.process.clone().zip(
            only_leader
                .status
                .value()
                .map(|it| (it.leader, it.raft_term)),
        ),
        _ => None,
    }
}

fn stored_state(member: &mut MemberObservation) -> Option<&mut StoredRaftState> {
    let host = member.process.as_mut()?.host.as_mut()?;
    host.storage.as_mut()?.raft.as_mut()
}
