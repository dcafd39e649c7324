// SPDX-License-Identifier: Apache-2.0

//! A member in a static pod, which is controlled by moving its manifest on the node.

mod changed;
mod control_plane;
mod kind;
mod look;
mod machine_watch;
mod manager;
mod manifest;
mod names;
mod node;
mod own_api_server;
mod pod_watch;
mod script;
mod seen;
#[cfg(test)]
mod tests;

pub use kind::StaticPod;
