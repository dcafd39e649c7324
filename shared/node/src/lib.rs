// SPDX-License-Identifier: Apache-2.0

//! Work on a node. A transport runs the node helper there; a member manager stops, configures and
//! starts etcd; `data` handles the member's files for every combination of the two.

mod command_line;
mod data;
mod docker;
mod error;
mod fatal_line;
mod kind;
mod kinds;
mod manager;
pub mod quota;
mod runtime;
mod service;
mod settings_text;
mod static_pod;
mod transport;
mod unsupported;
pub mod view;

pub use data::Places;
pub use data::names::{LOCK_FILE, RECORD_FILE};
pub use error::NodeError;
pub use fatal_line::{fatal_line, log_message};
pub use kind::{NodeKind, NodeRequest};
pub use kinds::{KINDS, Opened, open};
pub use manager::{DataAccess, MemberData, MemberManager, NewStart, NodeStep};
pub use static_pod::{leads_to_node, server_in};
pub use transport::docker::cleanup::remove_all as remove_helper_containers;
pub use transport::docker::names::LABEL as CONTAINER_LABEL;
pub use view::{
    Leftover, LeftoverKind, MemberDefinition, RECOVERY_DIRECTORY, RESCUE_AFTER, RESCUE_BEFORE,
    RunRecord, Watch,
};
