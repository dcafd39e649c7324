// SPDX-License-Identifier: Apache-2.0

//! The StatefulSet that runs a cluster, and what is special about its pods.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Observation, ProcessObservation, Via};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StatefulSetFacts {
    pub namespace: String,
    pub name: String,
    pub replicas: u64,
    /// Whether the controller restarts more pods as soon as all are ready.
    pub is_rolling_out: bool,
    /// Whether a pod is only created once the earlier ones are ready.
    pub starts_pods_in_order: bool,
    /// The headless Service, if it gives a pod no DNS name until the pod is ready.
    pub unpublished_service: Option<String>,
    /// The pods that should exist and do not.
    pub missing_pods: Vec<String>,
    /// The pods that the controller would create again at once, and unchanged.
    #[serde(skip)]
    pub recreatable_pods: Vec<String>,
    pub exclusion: Option<Exclusion>,
    /// The tool that applies its objects again and again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reconciler: Option<Reconciler>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reconciler {
    FluxKustomization,
    FluxHelmRelease,
    ArgoCd,
}

/// The size of the volume that holds a member's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "source", rename_all = "kebab-case")]
pub enum VolumeSpace {
    /// The kubelet's measurement.
    Kubelet { total_bytes: u64, free_bytes: u64 },
    /// Only the capacity of the claim is known.
    Claim { total_bytes: u64 },
}

/// Why the plugins do not change a StatefulSet's pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reason", content = "detail", rename_all = "kebab-case")]
pub enum Exclusion {
    /// It was found without `--namespace`, so the user may have meant the control plane.
    Unnamed,
    /// With the API server's error.
    Unreadable(String),
    /// With the kind and name of the owner.
    Owned(String),
    /// With the variable or the container that would do it.
    RestoresItself(String),
    /// With a clause that says what is not supported.
    Unsupported(String),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicaFacts {
    pub control: PodControl,
    /// When the kubelet next starts the container, if it is in a back-off.
    pub starts_at: Option<Timestamp>,
    /// Why the scheduler has found no node.
    pub unscheduled: Option<String>,
    /// The claim that holds the data directory.
    pub claim: Option<String>,
    /// The phase of that claim, if the pod is Pending and the claim is not bound.
    pub unbound_phase: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeSpace>,
}

/// What an operation has done to a pod's etcd container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PodControl {
    #[default]
    Unchanged,
    /// Its image name was made invalid, so the kubelet cannot start it.
    Stopped,
    /// It has its image back, and the kubelet has yet to start it.
    Starting,
}

impl ProcessObservation {
    /// `None` unless this is a pod of a StatefulSet.
    pub fn replica(&self) -> Option<&ReplicaFacts> {
        self.pod.as_ref()?.replica.as_ref()
    }
}

impl Observation {
    /// The StatefulSet through whose pods the members were found.
    pub fn stateful_set(&self) -> Option<&StatefulSetFacts> {
        let uses_pods = matches!(
            self.access.via,
            Via::Api | Via::ApiPortforward | Via::ApiExec | Via::ApiHelper
        );
        self.kubernetes
            .as_ref()?
            .etcd
            .as_ref()?
            .stateful_set
            .as_ref()
            .filter(|_| uses_pods)
    }
}
