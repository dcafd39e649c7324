// SPDX-License-Identifier: Apache-2.0

//! The last step of the discovery, for clusters in which no etcd was recognised, such as managed ones.

use super::node_service::{control_plane_nodes, default_endpoints};
use crate::model::{ApiObjects, EtcdDeployment, Placement};

use Marker::{Label, Version};

/// How to recognise the providers that manage the control plane and give no access to etcd.
const MANAGED: &[(Marker, &str)] = &[
    (Version("-eks-"), "Amazon EKS"),
    (Version("-gke."), "Google GKE"),
    (Label("kubernetes.azure.com/cluster"), "Azure AKS"),
    (Label("doks.digitalocean.com/node-id"), "DigitalOcean"),
    (Label("ibm-cloud.kubernetes.io/worker-id"), "IBM Cloud"),
    (Label("k8s.scaleway.com/pool"), "Scaleway Kapsule"),
    (Label("oci.oraclecloud.com/fault-domain"), "Oracle OKE"),
    (Label("lke.linode.com/pool-id"), "Linode LKE"),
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
        Version(part) => objects.any_version_contains(part),
        Label(label) => objects.any_node_has_label(label),
    })?;
    // A cluster with control-plane nodes runs its own control plane, even if it has a marker.
    control_plane_nodes(objects).is_empty().then_some(provider)
}

/// The fallback. Explains why no etcd is visible, or else assumes that it runs on the default port of
/// the control-plane nodes.
pub(crate) fn find(objects: &ApiObjects) -> Option<EtcdDeployment> {
    let no_etcd = |what: &str, note: &str| {
        Some(EtcdDeployment::without_pods(what, Placement::Nowhere).with_note(note))
    };
    if objects.of_one_namespace {
        return no_etcd(
            "not in that namespace",
            "no pod in the specified namespace runs etcd",
        );
    }
    if let Some(provider) = managed_by(objects) {
        return no_etcd(
            &format!("managed by {provider}"),
            &format!("this cluster is managed by {provider}, which does not give access to etcd"),
        );
    }
    if objects.any_node_has_label("microk8s.io/cluster") {
        return no_etcd(
            "MicroK8s with dqlite",
            "this is MicroK8s, whose datastore is dqlite, not etcd",
        );
    }
    if objects.any_version_contains("+k3s") {
        // With embedded etcd the nodes would have the etcd role.
        return no_etcd(
            "k3s without embedded etcd",
            "this is k3s without the etcd role on any node: it uses sqlite, or the external \
             datastore in --datastore-endpoint",
        );
    }
    if objects.any_version_contains("+k0s") && control_plane_nodes(objects).is_empty() {
        return no_etcd(
            "on k0s controllers",
            "this is k0s, whose controllers run etcd and are not Kubernetes nodes: run this tool on a \
             controller, or specify the members with `--endpoints`",
        );
    }
    let nodes = control_plane_nodes(objects);
    if nodes.is_empty() {
        let note = if objects.nodes.is_empty() {
            "the cluster has no nodes that could run etcd"
        } else {
            "no node runs etcd or the control plane: either the cluster is managed \
             by a provider, or its datastore is not etcd (k3s with sqlite, MicroK8s \
             with dqlite)"
        };
        return no_etcd("not visible through the Kubernetes API", note);
    }
    let mut deployment = EtcdDeployment::without_pods(
        "assumed to be a service on the control plane nodes",
        Placement::Nodes,
    );
    deployment.endpoints = default_endpoints(&nodes);
    Some(deployment)
}
