// SPDX-License-Identifier: Apache-2.0

//! Turns flags, the environment and files into a way to reach etcd.
//!
//! Each directory uses only those before it: `args`, `nodes`, `settings`, `source`, `api`, `open`.

pub mod api;
pub mod args;
pub(crate) mod nodes;
mod open;
mod settings;
pub(crate) mod source;

pub use args::parse_duration;
pub use nodes::silent_hosts::SilentHosts;
pub use nodes::{DiscoveredNode, DiscoveredNodes, Installation, SourceResult};
pub use open::{Access, CacheKeys, ExpectedCluster, Relay, Topology, TopologyCache, open};
pub(crate) use settings::named::NamedNode;
pub use settings::{
    ContextFile, DisposableCluster, Environment, Login, NamedTargets, Origin, Settings,
    kube_options, prompt_for_password, settings, settings_for_change, targets_kube_context,
};
pub use source::docker::container::{config_from_file, process_from_inspect};
pub use source::docker::definition::{container_paths, mount_request};
pub use source::docker::targets as engine_targets;
pub use source::machine::logs::{PodLog, file_tail, pod_logs};
pub use source::machine::{RunningServer, kubelet_break, read_storage, running_servers};
pub(crate) use source::machine::{
    attach_open_storage, attach_storage, leader_has_entry, read_definition,
};
pub(crate) use source::talos::add_details;
pub use source::talos::{TalosRelay, next_settings, read_reset, read_service};
