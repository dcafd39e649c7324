// SPDX-License-Identifier: Apache-2.0

//! The one group of access flags that all plugins share. docs/guides/access.md has the table.

mod docker;
mod duration;
mod etcd;
mod group;
mod kube;
mod ssh;

pub use docker::{DockerArgs, DockerHostArg};
pub use duration::parse_duration;
pub use etcd::EtcdArgs;
pub use group::{AccessArgs, ViaArg};
pub use kube::KubeArgs;
pub use ssh::SshArg;
