// SPDX-License-Identifier: Apache-2.0

//! Finds etcd containers through Docker engines.

pub mod container;
pub mod definition;
mod engines;
mod selection;

pub use engines::{
    ContainerConfig, DiscoveryOptions, EngineTarget, collect_endpoints, spawn, targets,
};
pub use selection::{OTHER_CLUSTER, SEVERAL_CLUSTERS};
