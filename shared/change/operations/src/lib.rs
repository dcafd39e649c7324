// SPDX-License-Identifier: Apache-2.0

//! The operations that change a cluster. Each is a list of steps that runs on the `engine`.
//!
//! `diagnosis` decides what is safe. An operation adds only the refusals that need facts from a node.

mod abandon;
pub mod backup;
mod calls;
pub mod data_choice;
pub mod defrag;
pub mod member;
mod member_files;
pub mod move_leader;
mod nodes;
pub mod recover;
mod registry;
pub mod remove;
pub mod repair;
pub mod replace;
pub mod restart;
mod restart_policy;
mod rotation;
mod steps;
pub mod stop;
pub mod undelete;
mod way_back;

pub use abandon::abandon;
pub use engine::command::Continuation;
pub use member_files::losses::describe_old_data;
pub use registry::{Decisions, Unfinished};
