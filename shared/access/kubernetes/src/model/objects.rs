// SPDX-License-Identifier: Apache-2.0

//! The nodes and pods that the discovery searches, with accessors for their labels and versions.

use k8s_openapi::api::core::v1::{Node, Pod};
use serde::Deserialize;

/// The API objects in which the discovery looks for etcd.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ApiObjects {
    /// The API server's version, such as "v1.28.4+k3s1".
    pub version: String,
    pub nodes: Vec<Node>,
    /// The pods that may run etcd or an API server.
    pub pods: Vec<Pod>,
    /// Whether the pods come from a namespace that the user named.
    pub of_one_namespace: bool,
    #[serde(skip)]
    pub references: super::References,
}

impl ApiObjects {
    /// Returns the pods in a namespace that have a label.
    pub fn pods_with_label<'a>(
        &'a self,
        namespace: &'a str,
        label: &'a str,
        value: &'a str,
    ) -> impl Iterator<Item = &'a Pod> {
        self.pods.iter().filter(move |pod| {
            pod.metadata.namespace.as_deref() == Some(namespace) && has_label(pod, label, value)
        })
    }

    pub fn api_servers(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| is_api_server(pod))
    }

    pub(crate) fn any_node_has_label(&self, label: &str) -> bool {
        self.nodes.iter().any(|n| node_label(n, label).is_some())
    }

    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes
            .iter()
            .find(|node| node.metadata.name.as_deref() == Some(name))
    }

    /// Whether the version of the API server or of any kubelet contains `part`, such as "+k3s".
    pub(crate) fn any_version_contains(&self, part: &str) -> bool {
        let mut versions = self.nodes.iter().map(kubelet_version);
        versions.any(|version| version.contains(part)) || self.version.contains(part)
    }
}

/// kubeadm and RKE2 use the label `component`, kops and Talos `k8s-app`.
pub(crate) fn is_api_server(pod: &Pod) -> bool {
    has_label(pod, "component", "kube-apiserver") || has_label(pod, "k8s-app", "kube-apiserver")
}

pub(crate) fn has_label(pod: &Pod, label: &str, value: &str) -> bool {
    let labels = pod.metadata.labels.as_ref();
    labels.is_some_and(|labels| labels.get(label).is_some_and(|found| found == value))
}

pub(crate) fn node_label<'a>(node: &'a Node, label: &str) -> Option<&'a str> {
    let labels = node.metadata.labels.as_ref()?;
    labels.get(label).map(String::as_str)
}

pub(crate) fn kubelet_version(node: &Node) -> &str {
    let info = node.status.as_ref().and_then(|s| s.node_info.as_ref());
    info.map_or("", |info| info.kubelet_version.as_str())
}

pub(crate) fn os_image(node: &Node) -> &str {
    let info = node.status.as_ref().and_then(|s| s.node_info.as_ref());
    info.map_or("", |info| info.os_image.as_str())
}
