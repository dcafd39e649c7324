// SPDX-License-Identifier: Apache-2.0

//! Finds the members' nodes over ssh.

mod discovery;
mod port_probe;

pub use discovery::{SshDiscovery, client_tls};
