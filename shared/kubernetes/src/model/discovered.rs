// SPDX-License-Identifier: Apache-2.0

use diagnosis::model::Distribution;
use etcd_api::Endpoint;

use super::EtcdPod;

/// etcd as one source found it.
#[derive(Clone, Debug, PartialEq)]
pub struct EtcdDeployment {
    /// What it is, for a sentence: "kubeadm static pods".
    pub what: String,
    pub distribution: Option<Distribution>,
    /// How it runs.
    pub placement: Placement,
    /// Its pods.
    pub pods: Vec<EtcdPod>,
    /// Client endpoints to ask first.
    pub endpoints: Vec<Endpoint>,
    /// Things that deserve a word.
    pub notes: Vec<String>,
}

/// How etcd runs, as far as it decides the ways in and what can be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// Static pods of the control-plane nodes.
    StaticPods,
    /// Pods that a controller made (a StatefulSet, an operator).
    Pods,
    /// Services or containers of nodes, which the API does not show.
    Nodes,
    /// Machines that are no nodes of this cluster.
    External,
    /// Nowhere that this API server shows.
    Nowhere,
}

impl EtcdDeployment {
    /// One without pods.
    pub(crate) fn without_pods(what: impl Into<String>, placement: Placement) -> Self {
        Self {
            what: what.into(),
            distribution: None,
            placement,
            pods: Vec::new(),
            endpoints: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// One of these pods, each told by its own flags or, without them, by its address.
    pub(crate) fn from_pods(
        what: impl Into<String>,
        placement: Placement,
        pods: Vec<EtcdPod>,
        port: u16,
    ) -> Self {
        let mut endpoints: Vec<Endpoint> = Vec::new();
        for pod in &pods {
            let pod_endpoints = pod.endpoints(port);
            for endpoint in pod_endpoints {
                if !endpoints.contains(&endpoint) {
                    endpoints.push(endpoint);
                }
            }
        }
        Self {
            what: what.into(),
            distribution: None,
            placement,
            pods,
            endpoints,
            notes: Vec::new(),
        }
    }

    /// The same with a word.
    pub(crate) fn with_note(mut self, note: impl Into<String>) -> Self {
        self.notes.push(note.into());
        self
    }
}
