// SPDX-License-Identifier: Apache-2.0

//! Finds the control-plane nodes of a Talos cluster, and asks them about etcd.

mod nodes;
mod relay;
mod service;

pub(crate) use nodes::worker_error;
pub use nodes::{ControlPlane, TalosCluster};
pub use relay::TalosRelay;
pub(crate) use service::{PendingProcess, add_details, read_processes};
pub use service::{next_settings, read_reset, read_service};
