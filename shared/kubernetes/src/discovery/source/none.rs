// SPDX-License-Identifier: Apache-2.0

//! Handles clusters in which no other source finds etcd, such as those with a managed control plane.

use super::node_service::{control_plane_nodes, default_endpoints};
use crate::model::objects::node_label;
use crate::model::{ApiObjects, EtcdDeployment, Placement};

/// How to recognise the providers that manage the control plane and give no access to etcd.
const MANAGED: &[(Marker, &str)] = &[
    (Marker::Version("-eks-"), "Amazon EKS"),
    (Marker::Version("-gke."), "Google GKE"),
    (Marker::Label("kubernetes.azure.com/cluster"), "Azure AKS"),
    (
        Marker::Label("doks.digitalocean.com/node-id"),
        "DigitalOcean",
    ),
    (
        Marker::Label("ibm-cloud.kubernetes.io/worker-id"),
        "IBM Cloud",
    ),
    (Marker::Label("k8s.scaleway.com/pool"), "Scaleway Kapsule"),
    (
        Marker::Label("oci.oraclecloud.com/fault-domain"),
        "Oracle OKE",
    ),
    (Marker::Label("lke.linode.com/pool-id"), "Linode LKE"),
];

/// A part of the Kubernetes version, or a node label, that identifies a provider.
#[derive(Clone, Copy)]
enum Marker {
    Version(&'static str),
    Label(&'static str),
}

/// Returns the cloud provider that runs this cluster's control plane, if there is one.
pub(crate) fn managed_by(objects: &ApiObjects) -> Option<&'static str> {
    let (_, provider) = MANAGED.iter().find(|(marker, _)| match marker {
        Marker::Version(part) => objects.any_version_contains(part),
        Marker::Label(label) => objects
            .nodes
            .iter()
            .any(|node| node_label(node, label).is_some()),
    })?;
    // A cluster with control-plane nodes runs its own control plane, even if it has a marker.
    control_plane_nodes(objects).is_empty().then_some(provider)
}

/// The fallback. Explains why no etcd is visible, or else assumes that it runs on the default port of
/// the control-plane nodes.
pub(crate) fn find(objects: &ApiObjects) -> Option<EtcdDeployment> {
    let has_label = |label: &str| objects.nodes.iter().any(|n| node_label(n, label).is_some());
    let no_etcd = |what: String, note: String| {
        Some(EtcdDeployment::without_pods(what, Placement::Nowhere).with_note(note))
    };
    if objects.of_one_namespace {
        return no_etcd(
            "not in that namespace".to_owned(),
            "no pod in the specified namespace runs etcd".to_owned(),
        );
    }
    if let Some(provider) = managed_by(objects) {
        return no_etcd(
            format!("managed by {provider}"),
            format!("this cluster is managed by {provider}, which does not give access to etcd"),
        );
    }
    if has_label("microk8s.io/cluster") {
        return no_etcd(
            "MicroK8s with dqlite".to_owned(),
            "this is MicroK8s, whose datastore is dqlite, not etcd".to_owned(),
        );
    }
    if objects.any_version_contains("+k3s") {
        // With embedded etcd the nodes would have the etcd role.
        return no_etcd(
            "k3s without embedded etcd".to_owned(),
            "this is k3s without the etcd role on any node: it uses sqlite, or the external \
             datastore in --datastore-endpoint"
                .to_owned(),
        );
    }
    if objects.any_version_contains("+k0s") && control_plane_nodes(objects).is_empty() {
        return no_etcd(
            "on k0s controllers".to_owned(),
            "this is k0s, whose controllers run etcd and are not Kubernetes nodes: run this tool on a \
             controller, or specify the members with `--endpoints`"
                .to_owned(),
        );
    }
    let nodes = control_plane_nodes(objects);
    if nodes.is_empty() {
        let note = if objects.nodes.is_empty() {
            "the cluster has no nodes that could run etcd".to_owned()
        } else {
            "no node runs etcd or the control plane: either the cluster is managed \
             by a provider, or its datastore is not etcd (k3s with sqlite, MicroK8s \
             with dqlite)"
                .to_owned()
        };
        return no_etcd("not visible through the Kubernetes API".to_owned(), note);
    }
    let mut deployment = EtcdDeployment::without_pods(
        "assumed to be a service on the control plane nodes",
        Placement::Nodes,
    );
    deployment.endpoints = default_endpoints(&nodes);
    Some(deployment)
}
