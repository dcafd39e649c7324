// SPDX-License-Identifier: Apache-2.0

//! A member in a static pod of a kubelet: what runs is what its manifest says, and the manifest is
//! a file of the node.

mod changed;
mod effects;
mod holders;
mod interface;
mod kind;
#[cfg_attr(not(target_os = "linux"), path = "local_elsewhere.rs")]
mod local;
#[cfg(target_os = "linux")]
mod local_hands;
#[cfg(target_os = "linux")]
mod local_runtime;
#[cfg(target_os = "linux")]
mod local_watch;
mod look;
mod manifest;
mod names;
mod node;
mod own_api_server;
mod pod_hands;
mod pod_watch;
mod script;
mod seen;
#[cfg(test)]
mod tests;

pub use kind::StaticPod;
