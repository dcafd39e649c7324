// SPDX-License-Identifier: Apache-2.0

//! Runs the plugins as a user would. Every function fails the test by panicking.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod output;
mod report;
mod running;
mod user;

pub use output::{Output, assert_contains};
pub use report::{advised, advised_replacement, is_healthy, is_problem, printed_commands};
pub use running::Running;
pub use user::{User, health_binary, user_command};
