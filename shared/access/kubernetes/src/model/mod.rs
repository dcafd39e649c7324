// SPDX-License-Identifier: Apache-2.0

//! Extracts the facts about etcd from Pod and Node objects, without I/O.

pub(crate) mod command_line;
mod definition;
mod discovered;
mod nodes;
pub(crate) mod objects;
pub(crate) mod pod;
mod pod_yaml;
pub(crate) mod references;
pub(crate) mod replica;

pub use definition::{Mount, container_paths, pod_definition};
pub use discovered::{EtcdDeployment, Placement};
pub(crate) use nodes::{host_addresses, node_observation};
pub(crate) use objects::ApiObjects;
pub use pod::{EtcdPod, etcd_pod};
pub use pod_yaml::pod_from_yaml;
pub use references::References;
pub use replica::Launcher;

/// k8s-openapi uses an earlier major release of jiff.
pub(crate) fn timestamp(time: k8s_openapi::jiff::Timestamp) -> Option<jiff::Timestamp> {
    jiff::Timestamp::new(time.as_second(), time.subsec_nanosecond()).ok()
}
