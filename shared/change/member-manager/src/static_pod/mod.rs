// SPDX-License-Identifier: Apache-2.0

//! A member in a static pod, which is controlled by moving its manifest on the node.

mod control_plane;
mod inspect;
mod kind;
mod machine_watch;
mod manager;
mod manifest;
mod manifest_edit;
mod manifest_files;
mod moved;
mod names;
mod node;
mod own_api_server;
mod pod_watch;
mod quota;
mod script;
#[cfg(test)]
mod tests;

pub use kind::StaticPod;
pub use own_api_server::{kubeconfig_server, leads_to_node};
