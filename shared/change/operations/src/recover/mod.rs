// SPDX-License-Identifier: Apache-2.0

//! `recover`: restores a cluster that has lost its quorum.
//!
//! A [`Recovery`] reads every member's files and asks `diagnosis::recovery` what to restore. It
//! then stops the members, replays the best log on a copy, restores the result as a new cluster of
//! one member, and joins the others with the steps of a replacement.

mod backups;
mod checks;
mod comparison;
mod distributions;
mod evidence;
mod fence;
mod histories;
mod join;
mod lost_member;
mod member;
mod open;
mod operation;
mod other_run;
mod plan;
mod programs;
mod rancher;
mod record;
mod replay;
mod report;
mod restore;
mod rollback;
mod salvaging;
mod steps;
mod takeover;

pub(crate) use open::reach_nodes_of;
pub use operation::Recovery;
pub use programs::{etcd_download, parse_version_output};
pub use record::Choices;
