// SPDX-License-Identifier: Apache-2.0

//! etcd on the machine that the tool runs on: one file per distribution, one list.

mod docker_files;
mod evidence;
mod found;
mod journal;
mod k3s;
mod kubeadm;
mod kubespray;
mod log_file;
mod manifest;
pub mod manifest_folder;
mod pod_log;
mod process;
mod rke1;
mod rke2;

use std::path::Path;

use diagnosis::model::EtcdConfig;

pub use evidence::processes;
pub use found::LocalEtcd;

/// Looks below `root` (normally `/`) for one distribution's files.
type Finder = fn(root: &Path) -> Option<LocalEtcd>;

/// Every distribution, in the order in which they are tried.
pub const DISTRIBUTIONS: &[Finder] = &[
    kubeadm::find,
    rke2::find,
    k3s::find,
    kubespray::find,
    rke1::find,
];

/// etcd's settings by the files of this machine.
pub fn local_config() -> Option<EtcdConfig> {
    LocalEtcd::find(Path::new("/")).map(|found| found.config)
}
