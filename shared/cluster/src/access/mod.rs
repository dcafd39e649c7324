// SPDX-License-Identifier: Apache-2.0

//! Access: from flags, environment and files to the ways into etcd.

pub mod api;
pub mod args;
mod choose;
mod client_certificate;
mod config_file;
mod container;
mod context_file;
mod disposable;
mod duration;
mod environment;
mod found;
mod kube_task;
pub(crate) mod mounts;
mod named;
mod nodes;
mod one_cluster;
mod open;
mod password;
mod settings;
mod silent_hosts;
mod source;
mod topology_cache;

pub use choose::{Circumstances, choose};
pub use config_file::parse_config_file;
pub use container::{
    client_certificate_paths, config_from_inspect, may_be_etcd, process_from_inspect,
};
pub use context_file::ContextFile;
pub use disposable::Disposable;
pub use duration::parse_duration;
pub use environment::Environment;
pub use found::{Access, Arrival, Earlier};
pub use named::Named;
pub(crate) use named::NamedNode;
pub use nodes::{DiscoveredNode, DiscoveredNodes};
pub(crate) use one_cluster::of_one_cluster;
pub use open::{open, settings};
pub use password::with_password;
pub use settings::{Login, Origin, Settings, follows_context};
pub use silent_hosts::SilentHosts;
pub use source::docker::{EngineTarget, endpoints_of, targets as engine_targets};
pub use source::kubernetes::selection as kubernetes_selection;
pub use source::machine::logs::{PodLog, file_tail, pod_logs};
pub use source::machine::{Installation, RunningServer, running_servers};
pub use topology_cache::{CacheKeys, Topology, TopologyCache};
