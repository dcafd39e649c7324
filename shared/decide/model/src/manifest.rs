// SPDX-License-Identifier: Apache-2.0

//! The etcd manifests in a node's static pod directory.

use serde::{Deserialize, Serialize};

use super::{EtcdConfig, ProcessObservation, WalIdentity};

pub const ACTIVE_MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";
/// Where the plugins keep the manifest of a stopped member. The kubelet does not run it from there.
pub const STOPPED_MANIFEST: &str = "/etc/kubernetes/kubectl-etcd/etcd.yaml.stopped";

/// The kubelet's static pod directory, as it was read on the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestFolder {
    /// The node's name, where it is known.
    pub node: Option<String>,
    /// The directory's path on the node.
    pub path: String,
    /// The files that define an etcd pod, and those that are named after etcd but are not valid pods.
    pub files: Vec<ManifestFile>,
}

/// A file in the static pod directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestFile {
    pub name: String,
    /// etcd's settings, if the file is a valid pod.
    pub config: Option<EtcdConfig>,
    /// The node's path of the data directory, if the pod mounts one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<String>,
    /// Why the file is not a valid pod.
    pub problem: Option<String>,
}

/// An etcd manifest that the operator moved or copied out of the kubelet's directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedManifest {
    pub path: String,
    pub image: Option<String>,
    /// The node's path of the data directory that it mounts.
    pub data_dir: Option<String>,
    /// The member whose log is in that directory.
    pub identity: Option<WalIdentity>,
}

impl MovedManifest {
    /// Returns the only candidate, if its data directory holds a member. Otherwise, the operator has to choose.
    pub fn unambiguous(candidates: &[Self]) -> Option<&Self> {
        match candidates {
            [only] if only.identity.is_some() => Some(only),
            _ => None,
        }
    }
}

impl ProcessObservation {
    pub fn moved_manifests(&self) -> &[MovedManifest] {
        self.host.as_ref().map_or(&[], |host| &host.moved_manifests)
    }

    /// Whether the manifest is only in a place from which the kubelet does not run it.
    pub fn has_stopped_manifest(&self) -> bool {
        (self.has_file(STOPPED_MANIFEST) || !self.moved_manifests().is_empty())
            && !self.has_file(ACTIVE_MANIFEST)
    }

    pub fn has_kubeadm_manifest(&self) -> bool {
        self.has_stopped_manifest() || self.has_file(ACTIVE_MANIFEST)
    }

    fn has_file(&self, path: &str) -> bool {
        let mut files = self.host.iter().flat_map(|host| &host.settings_files);
        files.any(|file| file == path)
    }
}
