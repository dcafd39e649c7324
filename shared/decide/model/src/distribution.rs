// SPDX-License-Identifier: Apache-2.0

//! The Kubernetes distributions and installers that the plugins recognize.

use serde::{Deserialize, Serialize};

/// The tool that installed etcd and manages its configuration.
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
    /// An operator, or a StatefulSet that the plugins do not change.
    Operator,
    /// Released versions report every StatefulSet as `operator`.
    #[serde(rename = "operator", skip_deserializing)]
    StatefulSet,
}

// Each property lists every distribution, so that a new one inherits none by accident.
#[allow(clippy::use_self)]
impl Distribution {
    /// Whether a server without data adds itself to the cluster, as a learner and under a new name.
    pub fn joins_automatically(self) -> bool {
        use Distribution::*;
        match self {
            Rke2 | K3s => true,
            Kubeadm | Kubespray | Rke1 | K0s | Canonical | Etcdadm | OpenShift | Kops | Talos => {
                false
            }
            Operator | StatefulSet => false,
        }
    }

    /// Whether Rancher's server program runs etcd. It outlives its etcd, and has all settings on the node.
    pub fn has_rancher_server(self) -> bool {
        use Distribution::*;
        match self {
            Rke2 | K3s => true,
            Kubeadm | Kubespray | Rke1 | K0s | Canonical | Etcdadm | OpenShift | Kops | Talos => {
                false
            }
            Operator | StatefulSet => false,
        }
    }

    /// Whether a start issues certificates that are due, or that lack the node's address.
    pub fn renews_certificates_at_start(self) -> bool {
        use Distribution::*;
        match self {
            Rke2 | K3s => true,
            Kubeadm | Kubespray | Rke1 | K0s | Canonical | Etcdadm | OpenShift | Kops | Talos => {
                false
            }
            Operator | StatefulSet => false,
        }
    }

    /// Whether it sets the API server's `--etcd-servers` itself.
    pub fn sets_etcd_servers(self) -> bool {
        use Distribution::*;
        match self {
            Rke2 | K3s => true,
            Kubeadm | Kubespray | Rke1 | K0s | Canonical | Etcdadm | OpenShift | Kops | Talos => {
                false
            }
            Operator | StatefulSet => false,
        }
    }

    /// Whether a server must write keys to start, which it cannot do during an alarm.
    pub fn writes_to_start(self) -> bool {
        use Distribution::*;
        match self {
            Rke2 | K3s => true,
            Kubeadm | Kubespray | Rke1 | K0s | Canonical | Etcdadm | OpenShift | Kops | Talos => {
                false
            }
            Operator | StatefulSet => false,
        }
    }

    /// Whether two member names can belong to one node. RKE2 and k3s name a member after its node,
    /// followed by a dash and eight hexadecimal digits that change at each join.
    pub fn is_same_node(self, one: &str, other: &str) -> bool {
        fn node(name: &str) -> Option<&str> {
            let (node, suffix) = name.rsplit_once('-')?;
            (suffix.len() == 8 && suffix.bytes().all(|c| c.is_ascii_hexdigit())).then_some(node)
        }
        self.joins_automatically()
            && node(one).is_some_and(|name| name == other || Some(name) == node(other))
    }

    /// What a plan must say about the tests of its steps.
    pub fn test_note(self) -> Option<&'static str> {
        match self {
            Self::Rke2 => {
                Some("Repairing RKE2 is experimental. It was tested against stand-ins only.")
            }
            Self::K3s => Some(
                "Repairing k3s is experimental. It was tested on k3s 1.22 without agents, and on stand-ins.",
            ),
            _ => None,
        }
    }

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
            Self::StatefulSet => "a StatefulSet",
            Self::Operator => "an operator or StatefulSet",
        }
    }

    /// Recognizes the default data directories that only one distribution uses.
    pub fn from_data_directory(path: &str) -> Option<Self> {
        let known = [
            ("/k3s/server/db", Self::K3s),
            ("/rke2/server/db", Self::Rke2),
            ("/k0s/etcd", Self::K0s),
        ];
        known
            .into_iter()
            .find_map(|(part, owner)| path.contains(part).then_some(owner))
    }
}
