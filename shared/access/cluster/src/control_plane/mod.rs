// SPDX-License-Identifier: Apache-2.0

//! The API servers on etcd's nodes.

mod connection;
mod rancher;
mod settings;

pub(crate) use connection::MachineStreams;
pub use connection::connect_from_node;
pub use settings::{ApiServers, EtcdNode, parse_encryption_config};
