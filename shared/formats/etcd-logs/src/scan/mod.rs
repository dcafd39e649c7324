// SPDX-License-Identifier: Apache-2.0

//! Collects the signatures and events of each run of the process, in one pass and in bounded memory.

mod crash_site;
mod event;
mod join;
mod matches;
mod raft;
mod restarts;
mod run;
mod scanner;
mod signatures;
mod start_error;
mod tally;
mod types;
mod unknown_errors;

pub(crate) use crash_site::crash_site;
pub(crate) use join::JITTER_SECONDS;
pub(crate) use raft::election_order;
pub(crate) use scanner::{OtherMember, Scanner};
pub use start_error::{StartError, match_start_error};
pub(crate) use types::Line;
pub use types::{
    Evidence, ExitReporter, Failure, Hit, Identity, LogStats, PanicTrace, RunSummary, Scan,
};
pub(crate) use unknown_errors::UNLISTED_ERROR;
