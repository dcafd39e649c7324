// SPDX-License-Identifier: Apache-2.0

//! Tries each source in turn. A source is a function that recognises one kind of etcd deployment.

use k8s_openapi::api::core::v1::Node;
use model::{Distribution, NodeObservation};

use super::source::node_service::{control_plane_nodes, has_etcd_role};
use super::source::{
    external, kops, kubeadm, node_service, none, openshift, other_pods, rke2, talos,
};
use crate::model::{ApiObjects, EtcdDeployment, host_addresses, node_observation};

/// Recognises one kind of deployment.
type Finder = fn(&ApiObjects) -> Option<EtcdDeployment>;

/// Each source's name, default distribution and finder, in the order in which they are tried.
/// The last one, "none", is the fallback for a cluster without a visible etcd, and always matches.
pub const SOURCES: &[(&str, Option<Distribution>, Finder)] = &[
    ("rke2", Some(Distribution::Rke2), rke2::find),
    ("kubeadm", Some(Distribution::Kubeadm), kubeadm::find),
    ("openshift", Some(Distribution::OpenShift), openshift::find),
    ("kops", Some(Distribution::Kops), kops::find),
    ("talos", Some(Distribution::Talos), talos::find),
    ("external", None, external::find),
    ("node-role", None, node_service::find),
    ("pods", Some(Distribution::Operator), other_pods::find),
    ("none", None, none::find),
];

#[derive(Clone, Debug, PartialEq)]
pub struct Discovery {
    /// The name of the source that matched.
    pub source: &'static str,
    pub deployment: EtcdDeployment,
    /// The nodes that run etcd or are expected to.
    pub nodes: Vec<NodeObservation>,
}

/// Returns the result of the first source that matches.
pub fn discover(objects: &ApiObjects) -> Option<Discovery> {
    for &(source, default_distribution, find) in SOURCES {
        // If the user named a namespace, the etcd on the nodes is not the target.
        let has_replicas = || {
            objects
                .pods
                .iter()
                .any(|pod| crate::etcd_pod(pod).is_some_and(|it| it.process.replica().is_some()))
        };
        if objects.of_one_namespace
            && (matches!(source, "talos" | "node-role") || source != "pods" && has_replicas())
        {
            continue;
        }
        let Some(mut deployment) = find(objects) else {
            continue;
        };
        deployment.distribution = deployment.distribution.or(default_distribution);
        if deployment.distribution.is_none() && source == "none" {
            // The etcd of these distributions does not appear in the API at all.
            if objects.any_version_contains("+k0s") {
                deployment.distribution = Some(Distribution::K0s);
            } else if objects.any_node_has_label("k8sd.io/role") {
                deployment.distribution = Some(Distribution::Canonical);
            }
        }
        return Some(Discovery {
            source,
            nodes: etcd_nodes(objects, &deployment),
            deployment,
        });
    }
    None
}

/// Returns the nodes that have the etcd role, an etcd pod or an endpoint. If no node has the role,
/// every control-plane node counts too, because it may have lost its etcd pod.
fn etcd_nodes(objects: &ApiObjects, deployment: &EtcdDeployment) -> Vec<NodeObservation> {
    let has_pod = |name: &str| {
        let mut pods = deployment.pods.iter();
        pods.any(|pod| pod.node.as_deref() == Some(name))
    };
    let control_plane_names: Vec<&str> = control_plane_nodes(objects)
        .into_iter()
        .filter_map(|node| node.metadata.name.as_deref())
        .collect();
    let any_has_etcd_role = objects.nodes.iter().any(has_etcd_role);
    // With two control-plane nodes, kubespray puts the third member on a worker.
    let has_endpoint = |node: &Node| {
        let addresses = host_addresses(node);
        let mut endpoints = deployment.endpoints.iter();
        endpoints.any(|endpoint| addresses.contains(&endpoint.host))
    };
    let nodes = objects.nodes.iter().filter(|node| {
        let name = node.metadata.name.as_deref().unwrap_or_default();
        let is_assumed = !any_has_etcd_role && control_plane_names.contains(&name);
        has_etcd_role(node) || has_pod(name) || is_assumed || has_endpoint(node)
    });
    nodes.map(node_observation).collect()
}
