// SPDX-License-Identifier: Apache-2.0

//! Interprets an etcd server's configuration: its file, endpoints, certificates and cluster.

mod certificates;
mod endpoints;
mod file;
mod same_cluster;

pub use certificates::certificate_paths;
pub use endpoints::{endpoints_from_config, endpoints_or_loopback};
pub use file::parse_config_file;
pub use same_cluster::{in_target_cluster, may_share_cluster};
