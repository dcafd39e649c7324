// SPDX-License-Identifier: Apache-2.0

//! Extracts the addresses, roles and conditions of a Node.

use k8s_openapi::api::core::v1::Node;
use model::{ClusterApiMachine, NodeCondition, NodeObservation};

/// Converts a Node for the diagnosis. `ready` is `None` if that condition is Unknown or missing.
pub(crate) fn node_observation(node: &Node) -> NodeObservation {
    let status = node.status.as_ref();
    let conditions = status
        .and_then(|s| s.conditions.as_deref())
        .unwrap_or_default();
    let ready = conditions
        .iter()
        .find(|condition| condition.type_ == "Ready")
        .and_then(|condition| match condition.status.as_str() {
            "True" => Some(true),
            "False" => Some(false),
            _ => None,
        });
    // Other conditions can be True on a healthy node, such as RKE2's EtcdIsVoter.
    let pressures = conditions
        .iter()
        .filter(|condition| condition.type_.ends_with("Pressure") && condition.status == "True");
    // A role is written as `node-role.kubernetes.io/ROLE` or as `kubernetes.io/role=ROLE`.
    let labels = node.metadata.labels.iter().flatten();
    let roles = labels.filter_map(|(label, value)| {
        label
            .strip_prefix("node-role.kubernetes.io/")
            .map(str::to_owned)
            .or_else(|| (label == "kubernetes.io/role").then(|| value.clone()))
            .filter(|_| value != "false")
    });
    let annotation = |name: &str| node.metadata.annotations.as_ref()?.get(name).cloned();
    NodeObservation {
        machine: annotation("cluster.x-k8s.io/machine").map(|name| ClusterApiMachine {
            namespace: annotation("cluster.x-k8s.io/cluster-namespace")
                .unwrap_or_else(|| "default".to_owned()),
            name,
        }),
        name: node.metadata.name.clone().unwrap_or_default(),
        addresses: host_addresses(node),
        roles: roles.collect(),
        etcd_condition: conditions
            .iter()
            .find(|it| it.type_ == "EtcdIsVoter")
            .map(|it| {
                format!(
                    "{}: {}",
                    it.status,
                    it.message.as_deref().unwrap_or_default()
                )
            }),
        ready,
        pressures: pressures
            .map(|condition| NodeCondition {
                kind: condition.type_.clone(),
                message: condition.message.clone().unwrap_or_default(),
                since: condition
                    .last_transition_time
                    .as_ref()
                    .and_then(|time| super::timestamp(time.0)),
            })
            .collect(),
        unschedulable: node.spec.as_ref().and_then(|spec| spec.unschedulable) == Some(true),
    }
}

/// Returns the addresses of a node, InternalIP first.
pub(crate) fn host_addresses(node: &Node) -> Vec<String> {
    let list = node.status.as_ref().and_then(|s| s.addresses.as_deref());
    let mut sorted = Vec::from_iter(list.unwrap_or_default());
    sorted.sort_by_key(|a| match a.type_.as_str() {
        "InternalIP" => 0,
        "ExternalIP" => 1,
        _ => 2,
    });
    sorted.iter().map(|a| a.address.clone()).collect()
}
