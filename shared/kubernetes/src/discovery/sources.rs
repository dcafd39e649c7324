// SPDX-License-Identifier: Apache-2.0

use diagnosis::model::{Distribution, NodeObservation};
use k8s_openapi::api::core::v1::Node;

use super::source::node_service::{control_plane, has_etcd_role};
use super::source::{
    external, kops, kubeadm, node_service, none, openshift, other_pods, rke2, talos,
};
use crate::model::objects::node_label;
use crate::model::{ApiObjects, EtcdDeployment, node_observation};

/// Looks at the objects for one kind of place.
type Finder = fn(&ApiObjects) -> Option<EtcdDeployment>;

/// Every source, in the order in which they are asked; the last one always has an answer.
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

/// What was discovered.
#[derive(Clone, Debug, PartialEq)]
pub struct Discovery {
    /// Which source found it.
    pub source: &'static str,
    /// What it found.
    pub found: EtcdDeployment,
    /// The nodes that carry etcd, or would.
    pub nodes: Vec<NodeObservation>,
}

/// Finds etcd: the first source that knows it.
pub fn discover(objects: &ApiObjects) -> Option<Discovery> {
    // Whoever names a namespace means the etcd in it, whatever the nodes carry.
    let is_of_nodes = |name: &str| matches!(name, "talos" | "node-role");
    let mut sources = SOURCES
        .iter()
        .filter(|(name, ..)| !objects.of_one_namespace || !is_of_nodes(name));
    let (source, found) = sources.find_map(|(name, distribution, find)| {
        let mut found = find(objects)?;
        found.distribution = found
            .distribution
            .or(*distribution)
            .or_else(|| marked_on_nodes(objects).filter(|_| *name == "none"));
        Some((*name, found))
    })?;
    let nodes = etcd_nodes(objects, &found);
    Some(Discovery {
        source,
        found,
        nodes,
    })
}

/// The distributions whose etcd does not appear in the API at all.
fn marked_on_nodes(objects: &ApiObjects) -> Option<Distribution> {
    if objects.any_version_contains("+k0s") {
        return Some(Distribution::K0s);
    }
    let is_canonical = |node| node_label(node, "k8sd.io/role").is_some();
    objects
        .nodes
        .iter()
        .any(is_canonical)
        .then_some(Distribution::Canonical)
}

/// The nodes that carry etcd: those labelled so, and those with an etcd pod; else the control plane.
/// A control-plane node that has lost its pod is among them.
fn etcd_nodes(objects: &ApiObjects, found: &EtcdDeployment) -> Vec<NodeObservation> {
    let has_pod = |name: &str| {
        found
            .pods
            .iter()
            .any(|pod| pod.node.as_deref() == Some(name))
    };
    let planes: Vec<&str> = control_plane(objects)
        .into_iter()
        .filter_map(|node| node.metadata.name.as_deref())
        .collect();
    let any_labelled = objects.nodes.iter().any(has_etcd_role);
    // kubespray puts a third member on a worker where there are two control planes.
    let has_endpoint = |node: &Node| {
        let facts = node_observation(node);
        let mut endpoints = found.endpoints.iter();
        endpoints.any(|endpoint| facts.addresses.contains(&endpoint.host))
    };
    let belongs = |name: &str, labelled: bool| {
        labelled || has_pod(name) || (!any_labelled && planes.contains(&name))
    };
    objects
        .nodes
        .iter()
        .filter(|node| {
            let name = node.metadata.name.as_deref().unwrap_or_default();
            belongs(name, has_etcd_role(node)) || has_endpoint(node)
        })
        .map(node_observation)
        .collect()
}
