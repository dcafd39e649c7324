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
    /// The official operator, which they report in the same way.
    #[serde(rename = "operator", skip_deserializing)]
    EtcdOperator,
}

/// Each property lists every distribution, so that a new one does not compile until someone has decided.
macro_rules! properties {
    ($($(#[$doc:meta])* $name:ident: $($yes:ident)+, not: $($no:ident)+;)*) => {$(
        $(#[$doc])*
        pub fn $name(self) -> bool {
            match self {
                $(Self::$yes)|+ => true,
                $(Self::$no)|+ => false,
            }
        }
    )*};
}

impl Distribution {
    properties! {
        /// Whether a server without data adds itself to the cluster, as a learner and under a new name.
        joins_automatically: Rke2 K3s,
            not: Kubeadm Kubespray Rke1 K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether Rancher's server program runs etcd. It outlives its etcd, and has all settings on the node.
        has_rancher_server: Rke2 K3s,
            not: Kubeadm Kubespray Rke1 K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether a start issues certificates that are due, or that lack the node's address.
        renews_certificates_at_start: Rke2 K3s,
            not: Kubeadm Kubespray Rke1 K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether it sets the API server's `--etcd-servers` itself.
        sets_etcd_servers: Rke2 K3s,
            not: Kubeadm Kubespray Rke1 K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether a server must write keys to start, which it cannot do during an alarm.
        writes_to_start: Rke2 K3s,
            not: Kubeadm Kubespray Rke1 K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether a server exits if etcd pauses for longer than its lease lasts.
        exits_without_lease: K3s,
            not: Kubeadm Kubespray Rke1 Rke2 K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether the kubelet of a static pod is a child of the server, and has no unit.
        starts_kubelet_in_server: Rke2,
            not: Kubeadm Kubespray Rke1 K3s K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether a new machine runs `kubeadm join`.
        joins_with_kubeadm: Kubeadm,
            not: Kubespray Rke1 Rke2 K3s K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether the nodes have kubeadm's manifests, certificates and kubeconfigs.
        has_kubeadm_files: Kubeadm,
            not: Kubespray Rke1 Rke2 K3s K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether a file called etcd.yaml among the static pods must define etcd.
        has_one_etcd_manifest: Kubeadm Kubespray Rke1 Rke2 K3s K0s Canonical Etcdadm OpenShift Talos Operator EtcdOperator StatefulSet,
            not: Kops;
        /// Whether the settings of a node lack the members that joined after it.
        omits_later_peers: Kubeadm Rke2 K3s,
            not: Kubespray Rke1 K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether its systemd unit runs etcd itself.
        runs_etcd_as_unit: Etcdadm Kubespray,
            not: Kubeadm Rke1 Rke2 K3s K0s Canonical OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether the plugins stop and start a member through its pod's object.
        restarts_pods_in_place: StatefulSet,
            not: Kubeadm Kubespray Rke1 Rke2 K3s K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator;
        /// Whether a kubeconfig leads neither to a pod of etcd nor to its certificates.
        hides_etcd_from_api: K3s Talos,
            not: Kubeadm Kubespray Rke1 Rke2 K0s Canonical Etcdadm OpenShift Kops Operator EtcdOperator StatefulSet;
        /// Whether its nodes accept ssh logins and helper pods.
        has_shell: Kubeadm Kubespray Rke1 Rke2 K3s K0s Canonical Etcdadm OpenShift Kops Operator EtcdOperator StatefulSet,
            not: Talos;
        /// Whether etcd's container has the certificates and all endpoints in its environment.
        presets_etcdctl: OpenShift,
            not: Kubeadm Kubespray Rke1 Rke2 K3s K0s Canonical Etcdadm Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether an edit of etcd's settings outlasts a restart.
        keeps_edited_settings: Kubeadm Etcdadm Rke1 Kubespray,
            not: Rke2 K3s K0s Canonical OpenShift Kops Talos Operator EtcdOperator StatefulSet;
        /// Whether a service creates a Docker container anew at each start.
        recreates_containers: Kubespray,
            not: Kubeadm Rke1 Rke2 K3s K0s Canonical Etcdadm OpenShift Kops Talos Operator EtcdOperator StatefulSet;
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
            Self::Talos => Some(
                "Changing Talos is experimental. It was tested with the real talosctl and etcd, on a stand-in for the nodes.",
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
            Self::EtcdOperator => "etcd-operator",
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
