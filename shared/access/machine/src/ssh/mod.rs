// SPDX-License-Identifier: Apache-2.0

//! Logs in to a node with the user's own `ssh` and starts the node helper there as root.

mod destination;
mod error;
#[cfg_attr(not(unix), path = "job_non_unix.rs")]
mod job;
mod jump_host;
mod login;
mod options;

pub use destination::Destination;
pub use login::{announce_wait, log_in};
