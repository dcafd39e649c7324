// SPDX-License-Identifier: Apache-2.0

//! Completes an observation with what the member manager shows, because a health check reads files only over ssh.

use std::sync::Arc;

use cluster::access::read_storage;
use diagnosis::view::{ClusterView, Target};

use machine::Machine;
use member_manager::view::NodeView;
use model::{MemberObservation, Observation, ProcessKind, ProcessObservation, ProcessState};

use crate::nodes::ReachedNode;

/// Adds the target's files and its next settings to `observation`, and returns its position there.
pub(crate) async fn add_node_facts(
    observation: &mut Observation,
    target: &Target,
    node: &ReachedNode,
    node_view: &NodeView,
    shares_history: bool,
) -> usize {
    let view = ClusterView::new(observation);
    let observed = view.member_of(target).map(|it| it.observed);
    let position = observation
        .members
        .iter()
        .position(|it| observed.is_some_and(|own| std::ptr::eq(own, it)));
    let mut member = observed.cloned().unwrap_or_else(|| MemberObservation {
        label: target.name.clone(),
        ..MemberObservation::default()
    });
    let needs_files = !member.answered();
    let host = member
        .process
        // An interrupted run may have renamed the container, so that no observation shows it.
        .get_or_insert_with(|| ProcessObservation {
            state_text: node_view.runtime_text.clone(),
            config: node_view.settings.clone(),
            ..ProcessObservation::new(
                ProcessKind::DockerContainer,
                node_view.place.clone(),
                ProcessState::Exited,
            )
        })
        .host
        .get_or_insert_default();
    if node_view.settings.is_true("force-new-cluster") {
        host.unit_forces_new_cluster = Some(true);
    }
    if needs_files
        && host.storage.as_ref().is_none_or(|it| it.raft.is_none())
        && let Some(machine) = machine_with_data(node, node_view).await
    {
        let (data_dir, wal_dir) = (node_view.paths().etcd_dir(), node_view.data.wal_dir.clone());
        host.storage = Some(read_storage(machine.as_ref(), data_dir, wal_dir).await);
    }
    if let Some(raft) = host.storage.as_mut().and_then(|it| it.raft.as_mut())
        && shares_history
    {
        raft.is_in_leader_log.get_or_insert(true);
    }

    match position {
        Some(position) => observation.members[position] = member,
        None => observation.members.push(member),
    }
    position.unwrap_or(observation.members.len() - 1)
}

/// Returns the machine on which the paths in `node_view` lead to the member's files.
async fn machine_with_data(node: &ReachedNode, node_view: &NodeView) -> Option<Arc<dyn Machine>> {
    // The directory is empty if its place on the node is unknown.
    if node_view.data.in_container_layer || node_view.data.data_dir.is_empty() {
        return None;
    }
    node.manager
        .helper_container()
        .await
        .ok()?
        .or_else(|| node.machine.clone())
}
