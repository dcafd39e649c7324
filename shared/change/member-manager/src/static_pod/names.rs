// SPDX-License-Identifier: Apache-2.0

//! The paths of the kubelet's manifests, and of those that the tool keeps.

use crate::data::names::is_stamp;

/// The kubelet's `staticPodPath` as kubeadm sets it.
pub const MANIFEST_DIR: &str = "/etc/kubernetes/manifests";

/// kubeadm's configuration directory. It holds the cluster's CA key, so no helper pod mounts it.
pub(crate) const KUBERNETES_DIR: &str = "/etc/kubernetes";

/// Where the tool keeps manifests. It is outside the kubelet's directory, because the kubelet runs every
/// file there.
pub const BACKUP_DIR: &str = "/etc/kubernetes/kubectl-etcd";

/// The kubelet's kubeconfig (kubernetes cmd/kubeadm/app/constants/constants.go).
pub(crate) const KUBELET_CONFIG: &str = "/etc/kubernetes/kubelet.conf";

/// The kubelet gives a copy of this file to each pod on the host network.
pub(crate) const HOSTS_FILE: &str = "/etc/hosts";

/// The file that kubeadm writes.
pub const MANIFEST_FILE: &str = "etcd.yaml";

/// The path of a manifest in the kubelet's directory.
pub(crate) fn active_manifest_path(file: &str) -> String {
    format!("{MANIFEST_DIR}/{file}")
}

/// The manifest while the member is stopped.
pub fn stopped_manifest_path() -> String {
    model::STOPPED_MANIFEST.to_owned()
}

/// The new manifest before it is moved to the kubelet's directory.
pub fn staged_manifest_path() -> String {
    format!("{BACKUP_DIR}/{MANIFEST_FILE}.new")
}

/// The backup of the old manifest. `stamp` is a timestamp such as `20261122T101530Z`.
pub fn backup_manifest_path(stamp: &str) -> String {
    format!("{BACKUP_DIR}/{MANIFEST_FILE}.before-{stamp}")
}

pub fn is_backup_manifest_path(path: &str) -> bool {
    path.strip_prefix(&format!("{BACKUP_DIR}/{MANIFEST_FILE}.before-"))
        .is_some_and(is_stamp)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_path_needs_a_valid_stamp() {
        assert!(is_backup_manifest_path(&backup_manifest_path(
            "20261122T101530Z"
        )));
        assert!(!is_backup_manifest_path(&stopped_manifest_path()));
        assert!(!is_backup_manifest_path(
            "/etc/kubernetes/kubectl-etcd/etcd.yaml.before-upgrade"
        ));
    }
}
