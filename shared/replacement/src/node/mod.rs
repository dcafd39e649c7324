// SPDX-License-Identifier: Apache-2.0

//! Node access: one small interface, one folder per kind of node.

mod access;
mod data;
mod docker;
mod error;
mod hands;
mod helper_source;
mod kind;
mod kinds;
mod last_words;
mod not_ours;
mod runtime;
mod settings_text;
mod static_pod;
mod words;

pub use crate::node_view::{RunRecord, Saved};
pub use access::{Leftover, LeftoverKind, MemberManager, NewStart, NodeStep, Watch};
pub use data::Places;
pub use data::names::{LOCK_FILE, RECORD_FILE};
pub use docker::{LABEL as CONTAINER_LABEL, remove_all as remove_helper_containers};
pub use error::NodeError;
pub use hands::HelperHands;
pub use helper_source::HelperSource;
pub use kind::{NodeKind, Opening};
pub use kinds::{KINDS, Opened, open};
pub use last_words::fatal_words;
