// SPDX-License-Identifier: Apache-2.0

use model::Distribution;

use crate::quota::FLAG;
use crate::view::ClusterView;

impl ClusterView<'_> {
    /// Says what would undo the new quota, and how to prevent that.
    pub fn quota_persistence_note(&self, bytes: u64) -> String {
        let (undoer, setting) = match self.observation.distribution() {
            Some(Distribution::Kubeadm) => (
                "An upgrade with kubeadm",
                format!(
                    "set `{FLAG}` to \"{bytes}\" in `etcd.local.extraArgs` of the ConfigMap kube-system/kubeadm-config"
                ),
            ),
            Some(Distribution::Kubespray) => (
                "The next run of kubespray",
                format!("set `etcd_quota_backend_bytes: \"{bytes}\"` in the inventory"),
            ),
            Some(Distribution::Rke1) => (
                "The next run of rke",
                format!("set `services.etcd.extra_args.{FLAG}: {bytes}` in cluster.yml"),
            ),
            _ => (
                "An upgrade or a new installation",
                format!(
                    "set `{FLAG}` to {bytes} in the configuration from which the nodes are installed"
                ),
            ),
        };
        format!("{undoer} can undo the new quota. To make it permanent, {setting}.")
    }
}
