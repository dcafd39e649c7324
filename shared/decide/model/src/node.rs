// SPDX-License-Identifier: Apache-2.0

//! The information that the Kubernetes API provides about etcd and its nodes.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Distribution;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct KubernetesObservation {
    pub server: String,
    pub context: Option<String>,
    /// Version of the API server, such as "v1.20.2".
    pub version: Option<String>,
    /// Whether the API server answers; the reason if not.
    pub reachable: Option<Result<(), String>>,
    /// How etcd is deployed, according to the API's objects.
    pub etcd: Option<EtcdDeploymentSummary>,
    /// Control-plane and etcd nodes.
    pub nodes: Vec<NodeObservation>,
    /// The API servers that run as pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub api_servers: Vec<ApiServer>,
    /// Remarks for the report, such as "no etcd pods: the control plane is managed".
    pub notes: Vec<String>,
}

/// Where a cluster runs etcd, according to one discovery source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdDeploymentSummary {
    /// The source's name, such as "kubeadm", "rke2", "external".
    pub source: String,
    /// A description, such as "static pods made by kubeadm".
    pub what: String,
    /// Whether etcd runs in static pods of the nodes.
    pub static_pods: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distribution: Option<Distribution>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stateful_set: Option<crate::StatefulSetFacts>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeObservation {
    pub name: String,
    /// The node's addresses (InternalIP, ExternalIP, Hostname).
    pub addresses: Vec<String>,
    /// Roles from `node-role.kubernetes.io/…` labels.
    pub roles: Vec<String>,
    /// Whether the node is ready; `None` where the condition is missing or Unknown.
    pub ready: Option<bool>,
    /// Conditions other than Ready that are true, such as DiskPressure.
    pub pressures: Vec<NodeCondition>,
    pub unschedulable: bool,
    /// The Cluster API object that manages this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<ClusterApiMachine>,
    /// The status and message of the condition `EtcdIsVoter`, which RKE2 and k3s set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_condition: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeCondition {
    /// The condition's type, such as "DiskPressure".
    pub kind: String,
    pub message: String,
    pub since: Option<Timestamp>,
}

/// A Machine in a Cluster API management cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterApiMachine {
    pub namespace: String,
    pub name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiServer {
    pub node: String,
    /// The URLs in the API server's `--etcd-servers`.
    pub etcd_servers: Vec<String>,
}
