// SPDX-License-Identifier: Apache-2.0

//! Access to a machine's files, processes, commands and sockets, locally or over ssh. The `systemd` and
//! `cri` modules use it to query the machine's units and containers.

mod agent;
pub mod container;
pub mod cri;
mod download;
mod files;
mod inspect;
pub mod inspectors;
mod interface;
mod inventory;
#[cfg(target_os = "linux")]
mod local;
mod read_plan;
mod remote;
pub mod ssh;
mod stand_in;
pub mod systemd;
pub mod talos;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;
mod version;

use std::sync::Arc;

pub use download::Download;
pub use etcd_inspector as queries;
pub use files::{Link, Metadata, NodeFiles};
pub use interface::{CommandOutput, HELPER_NAME, Machine, Socket, Space};
#[cfg(target_os = "linux")]
pub use local::LocalMachine;
use node_helper::HelperSource;
pub use read_plan::ReadPlan;
pub use remote::{RemoteMachine, connect_to_agent};
pub use stand_in::{StandIn, install_stand_in, runtime};
pub use version::long_version;

/// Returns this machine, if it runs Linux and can therefore be an etcd node.
pub fn local(helper: &HelperSource) -> Option<Arc<dyn Machine>> {
    #[cfg(target_os = "linux")]
    return Some(Arc::new(LocalMachine::new(helper.clone())));
    #[cfg(not(target_os = "linux"))]
    {
        let _ = helper;
        None
    }
}
