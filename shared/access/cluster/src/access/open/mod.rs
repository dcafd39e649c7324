// SPDX-License-Identifier: Apache-2.0

//! Chooses an access method, and uses it to find etcd's endpoints and certificates.

mod access;
mod choose;
mod direct;
mod dispatch;
mod early_visits;
mod kube_api;
mod kube_task;
mod machines;
mod opener;
mod relay;
mod talos;
mod topology_cache;

pub use access::{Access, ExpectedCluster};
pub use dispatch::open;
pub use relay::Relay;
pub use topology_cache::{CacheKeys, Topology, TopologyCache};
