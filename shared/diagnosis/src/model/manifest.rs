// SPDX-License-Identifier: Apache-2.0

//! The etcd manifests in a node's static pod directory.

use serde::{Deserialize, Serialize};

use super::EtcdConfig;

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
    /// Why the file is not a valid pod.
    pub problem: Option<String>,
}
