// SPDX-License-Identifier: Apache-2.0

//! Starts stopped members, and restarts running ones one at a time. `defrag --quota` shares the checks and waits.

mod checks;
mod files;
mod last_writes;
mod operation;
mod steps;
mod wait;

pub(crate) use checks::{Comparison, check_return, check_start};
pub(crate) use files::add_node_facts;
pub(crate) use operation::close;
pub use operation::{Record, Restart};
pub(crate) use wait::{ApiServerBefore, CrashWatch, wait_for_api_server};
