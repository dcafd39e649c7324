// SPDX-License-Identifier: Apache-2.0

//! Recognises an etcd that runs on the nodes without pods, from the nodes' role labels.

use etcd_api::Endpoint;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt as _;
use model::Distribution;

use crate::model::objects::node_label;
use crate::model::{ApiObjects, EtcdDeployment, Placement, host_addresses};

/// Finds the nodes with the etcd role. RKE1 runs etcd there in a container, and k3s in its own process.
pub(crate) fn find(objects: &ApiObjects) -> Option<EtcdDeployment> {
    let nodes = Vec::from_iter(objects.nodes.iter().filter(|node| has_etcd_role(node)));
    if nodes.is_empty() {
        return None;
    }
    let is_rke1 = |node: &&Node| node.annotations().contains_key("rke.cattle.io/internal-ip");
    let (distribution, form) = if objects.any_version_contains("+k3s") {
        (Some(Distribution::K3s), "embedded in k3s")
    } else if nodes.iter().any(is_rke1) {
        (Some(Distribution::Rke1), "RKE1 containers")
    } else {
        (None, "services")
    };
    let what = format!("{form} on the nodes with the etcd role");
    let mut deployment = EtcdDeployment::without_pods(what, Placement::Nodes);
    deployment.distribution = distribution;
    deployment.endpoints = default_endpoints(&nodes);
    Some(deployment)
}

pub(crate) fn has_etcd_role(node: &Node) -> bool {
    node_label(node, "node-role.kubernetes.io/etcd").is_some_and(|value| value != "false")
}

/// Returns the nodes with a control-plane role.
pub(crate) fn control_plane_nodes(objects: &ApiObjects) -> Vec<&Node> {
    const ROLES: [&str; 3] = ["control-plane", "master", "controlplane"];
    let has_role = |node: &&Node| {
        ROLES.iter().any(|role| {
            node_label(node, &format!("node-role.kubernetes.io/{role}"))
                .is_some_and(|value| value != "false")
        })
    };
    objects.nodes.iter().filter(has_role).collect()
}

/// Returns an endpoint with etcd's default client port for each node.
pub(crate) fn default_endpoints(nodes: &[&Node]) -> Vec<Endpoint> {
    nodes
        .iter()
        .filter_map(|node| host_addresses(node).into_iter().next())
        .map(|host| Endpoint {
            tls: true,
            host,
            port: 2379,
        })
        .collect()
}
