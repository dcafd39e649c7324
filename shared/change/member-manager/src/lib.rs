// SPDX-License-Identifier: Apache-2.0

//! Operates on the node of an etcd member. A transport runs the node helper there, a member manager
//! stops, configures and starts etcd, and `data` handles the member's files for every combination of
//! the two.
//!
//! Terms used throughout this crate:
//!
//! - The *node helper* is the static binary in `shared/on-node/helper`, which performs file operations.
//! - A *run* is one operation, such as a replacement. Another process can resume it.
//! - A *stamp* is a UTC time such as `20261122T101530Z`, which is used in names.
//! - To *set aside* a path is to rename it to `PATH.before-STAMP` instead of deleting it.
//! - A member's *definition* is the container, manifest or unit that runs it.
//! - An *obstacle* is a condition on the node that makes the tool refuse an operation.
//! - A `member_label` or `place` names the member in messages, such as `etcd.service on this machine`.

mod command_line;
mod data;
mod docker;
mod error;
mod kind;
mod kinds;
mod manager;
mod paths;
pub mod quota;
mod runtime;
mod service;
mod settings_text;
mod stateful_set;
mod static_pod;
mod talos;
mod transport;
mod unsupported;
pub mod view;

pub use data::DataPaths;
pub use data::names::{LOCK_FILE, RECORD_FILE};
pub use error::NodeError;
pub use etcd_logs::{fatal_line, log_message};
pub use kind::{NodeKind, NodeRequest};
pub use kinds::{KINDS, OpenOutcome, open};
pub use machine::container::cleanup::remove_all as remove_helper_containers;
pub use machine::container::names::LABEL as CONTAINER_LABEL;
pub use manager::{DataAccess, JoinSettings, MemberData, MemberManager, NodeStep, WaitFor};
pub use static_pod::{kubeconfig_server, leads_to_node};
pub use view::{
    Leftover, LeftoverKind, MemberDefinition, ProgressCallback, RECOVERY_DIRECTORY, RESCUE_AFTER,
    RESCUE_BEFORE, RunRecord,
};
