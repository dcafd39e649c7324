// SPDX-License-Identifier: Apache-2.0

//! The access flags that both plugins share. `docs/guides/access.md` describes them.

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
