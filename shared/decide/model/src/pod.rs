// SPDX-License-Identifier: Apache-2.0

//! The status and events of a pod that runs etcd.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The details that only a pod has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodFacts {
    /// Phase, such as "Running", "Pending", "Failed".
    pub phase: String,
    /// Why the pod has failed, such as "Evicted" or "OutOfephemeral-storage".
    pub reason: Option<String>,
    /// The kubelet's explanation of `reason`.
    pub message: Option<String>,
    /// Whether the etcd container is ready by its probes.
    pub ready: Option<bool>,
    /// Whether this is the mirror of a static pod, which the kubelet creates from a file on the node.
    pub mirror: bool,
    pub deleting: bool,
    /// How the last run of the container ended.
    pub last_termination: Option<Termination>,
    /// The pod's recent events, the newest last.
    #[serde(default)]
    pub events: Vec<PodEvent>,
    /// The settings whose values could not be resolved. They are missing from the process's configuration.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown_settings: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica: Option<crate::ReplicaFacts>,
}

/// The end of a container's run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Termination {
    pub exit_code: i64,
    /// The signal that ended the container, if any.
    pub signal: Option<i64>,
    /// Reason, such as "OOMKilled", "Error", "Completed".
    pub reason: Option<String>,
    /// The contents of the container's termination log.
    pub message: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Timestamp>,
    pub finished_at: Option<Timestamp>,
}

/// A Kubernetes event about a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodEvent {
    /// Reason, such as "Unhealthy" or "BackOff".
    pub reason: String,
    pub message: String,
    pub count: i64,
    pub last_at: Option<Timestamp>,
}
