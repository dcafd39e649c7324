// SPDX-License-Identifier: Apache-2.0

//! Runs the plugins as a user would. Every function fails the test by panicking.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod directory;
mod output;
mod report;
mod running;
mod user;

pub use directory::{names_in, paths_in};
pub use output::{Output, assert_contains, assert_lacks};
pub use report::{
    advised, advised_replacement, is_healthy, is_problem, items, items_if_any, printed_commands,
};
pub use running::Running;
pub use user::{User, user_command};
