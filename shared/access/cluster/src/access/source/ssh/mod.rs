// SPDX-License-Identifier: Apache-2.0

//! Finds the members' nodes over ssh.

mod ca_keys;
mod discovery;
mod port_probe;

pub use ca_keys::rule_out_wrong_ca_keys;
pub use discovery::{NodeVisit, SshDiscovery, client_tls};
