// SPDX-License-Identifier: Apache-2.0

//! The ways to run the node helper on a node. None of them knows what manages etcd there.

mod connections;
pub mod docker;
pub mod ephemeral;
pub mod lock_holders;
mod machine;
pub mod pod;
mod runner;

pub use connections::Connections;
pub use machine::MachineRunner;
pub use runner::{HelperRunner, ensure_success};
