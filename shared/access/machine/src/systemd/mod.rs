// SPDX-License-Identifier: Apache-2.0

//! Reads systemd units that run etcd, directly or through RKE2 or k3s. Nothing here changes a node.

mod command;
mod etcd_service;
mod journal;
mod last_start;
mod limits;
mod pending;
mod rancher;
mod rancher_inputs;
mod rancher_join;
mod rancher_reset;
mod shell_syntax;
mod state_directory;
mod syntax;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;
mod unit;
mod wrapper;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod wrapper_tests;

pub use etcd_service::EtcdService;
pub use journal::journal_tail;
pub use last_start::LastStart;
pub use pending::inherited_etcd_variable;
pub use rancher::{RancherServer, SettingSource};
pub use rancher_inputs::{Input, StoredToken};
pub use rancher_join::Mismatch;
pub use rancher_reset::ResetCommand;
pub use state_directory::{PRIVATE_STATE, PrivatePath};
pub use syntax::parse_environment_file;
pub use unit::{GUARD_DROP_IN, Unit, UnitError};
pub use wrapper::Wrapper;
