// SPDX-License-Identifier: Apache-2.0

//! Finds what the lab needs on this machine and fetches what is missing, saying so before it does.

mod again;
mod apt_sources;
mod cache;
mod cargo_tools;
mod conda;
mod cross;
mod debian;
mod docker;
mod etcd;
mod kubernetes;
mod packages;
mod pypi;
mod releases;
mod say;

pub use cache::root as cache_root;
pub use cargo_tools::{cargo_deny, cargo_nextest};
pub use conda::{conda_packages, talosctl};
pub use cross::{qemu_arm64, require_rust_target};
pub use debian::{promtool, unpacked as debian_packages};
pub use docker::{DockerEngine, docker_client, docker_engine};
pub use etcd::{EtcdBinaries, EtcdRelease};
pub use kubernetes::{KubernetesBinary, kubectl, kubernetes};
pub(crate) use packages::ensure_node_tools;
pub use packages::{Tool, check_privileges, ensure_mingw, ensure_tools};
pub use releases::released_plugin;
pub use say::say;
