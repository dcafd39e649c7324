// SPDX-License-Identifier: Apache-2.0

//! Reads systemd units that run etcd, directly or through RKE2 or k3s. Nothing here changes a node.

mod command;
mod etcd_service;
mod limits;
mod pending;
mod rancher;
mod rancher_join;
mod rancher_reset;
mod syntax;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;
mod unit;

pub use etcd_service::EtcdService;
pub use pending::inherited_etcd_variable;
pub use rancher::{RancherServer, SettingSource};
pub use rancher_join::Mismatch;
pub use rancher_reset::ResetCommand;
pub use syntax::parse_environment_file;
pub use unit::{GUARD_DROP_IN, Unit, UnitError};
