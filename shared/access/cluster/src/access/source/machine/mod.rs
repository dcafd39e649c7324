// SPDX-License-Identifier: Apache-2.0

//! Finds etcd on a machine by its files, processes and logs. `--via local` and `--ssh` share it.

mod definition;
mod disk_usage;
mod distributions;
mod host;
mod kubelet;
pub mod logs;
pub mod manifest_folder;
mod moved_manifests;
mod open_database;
mod process;
mod process_state;
mod raft_state;
pub(crate) mod start;
mod storage;
mod survey;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;

pub(crate) use definition::read_definition;
pub use distributions::{InstallationSearch, find_installation, read_ahead};
pub(crate) use host::addresses;
pub use process::{RunningServer, running_servers};
pub use raft_state::leader_has_entry;
pub(crate) use raft_state::listed_member;
pub use start::kubelet_break;
pub(crate) use start::recognize;
pub use storage::{attach_open_storage, attach_storage, read_storage};
pub use survey::{Survey, survey};
