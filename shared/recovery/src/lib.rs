// SPDX-License-Identifier: Apache-2.0

//! Restores a cluster that has lost its quorum.
//!
//! A [`Recovery`] reads every member's files and asks `diagnosis::recovery` what to restore. It
//! then stops the members, replays the best log on a copy, restores the result as a new cluster of
//! one member, and joins the others with the steps of a replacement.

mod checks;
mod distributions;
mod evidence;
mod fence;
mod files;
mod join;
mod lost_member;
mod member;
mod plan;
mod programs;
mod record;
mod restore;
mod rollback;
mod run;
mod session;
mod workspace;

pub use plan::Plan;
pub use record::{Choices, is_recovery};
pub use run::Report;
pub use session::Recovery;
