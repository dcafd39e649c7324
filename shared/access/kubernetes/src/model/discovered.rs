// SPDX-License-Identifier: Apache-2.0

//! Describes the etcd deployment that the discovery found.

use base::list::add_new;
use etcd_api::Endpoint;
use model::Distribution;

use super::EtcdPod;

const DEFAULT_CLIENT_PORT: u16 = 2379;

/// An etcd cluster as the Kubernetes API shows it.
#[derive(Clone, Debug, PartialEq)]
pub struct EtcdDeployment {
    /// A description for messages, such as "kubeadm static pods".
    pub description: String,
    pub distribution: Option<Distribution>,
    pub placement: Placement,
    pub pods: Vec<EtcdPod>,
    /// The client endpoints to probe first.
    pub endpoints: Vec<Endpoint>,
    pub notes: Vec<String>,
}

/// Where etcd runs, which decides how it can be reached and repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// Static pods of the control-plane nodes.
    StaticPods,
    /// Pods that a StatefulSet or an operator manages.
    Pods,
    /// Services or containers on the nodes, which the API does not show.
    Nodes,
    /// Machines outside this Kubernetes cluster.
    External,
    /// The API shows no etcd.
    Nowhere,
}

impl EtcdDeployment {
    pub(crate) fn without_pods(description: impl Into<String>, placement: Placement) -> Self {
        Self {
            description: description.into(),
            distribution: None,
            placement,
            pods: Vec::new(),
            endpoints: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Takes the endpoints from each pod's flags, or else from its address and the default port.
    pub(crate) fn from_pods(
        description: impl Into<String>,
        placement: Placement,
        pods: Vec<EtcdPod>,
    ) -> Self {
        let mut endpoints: Vec<Endpoint> = Vec::new();
        // A Service that every pod advertises leads to any of them.
        let is_service = |endpoint: &Endpoint| {
            placement == Placement::Pods
                && pods.len() > 1
                && pods.iter().all(|pod| pod.hosts().contains(&endpoint.host))
        };
        let all = Vec::from_iter(pods.iter().flat_map(|p| p.endpoints(DEFAULT_CLIENT_PORT)));
        let has_others = !all.iter().all(is_service);
        let wanted = all.into_iter().filter(|it| !has_others || !is_service(it));
        add_new(&mut endpoints, wanted);
        Self {
            pods,
            endpoints,
            ..Self::without_pods(description, placement)
        }
    }

    pub(crate) fn with_note(mut self, note: impl Into<String>) -> Self {
        self.notes.push(note.into());
        self
    }
}
