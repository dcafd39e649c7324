// SPDX-License-Identifier: Apache-2.0

use serde::{Deserialize, Serialize};

/// What installed etcd and manages its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Distribution {
    Kubeadm,
    Kubespray,
    Rke1,
    Rke2,
    K3s,
    K0s,
    Canonical,
    Etcdadm,
    OpenShift,
    Kops,
    Talos,
    /// An operator or a StatefulSet.
    Operator,
}

impl Distribution {
    /// The name to show.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kubeadm => "kubeadm",
            Self::Kubespray => "kubespray",
            Self::Rke1 => "RKE1",
            Self::Rke2 => "RKE2",
            Self::K3s => "k3s",
            Self::OpenShift => "OpenShift",
            Self::K0s => "k0s",
            Self::Canonical => "Canonical Kubernetes",
            Self::Etcdadm => "etcdadm",
            Self::Kops => "kops",
            Self::Talos => "Talos",
            Self::Operator => "an operator or StatefulSet",
        }
    }
}
