// SPDX-License-Identifier: Apache-2.0
//! Code that every binary needs: terminal output, shell completion and operating system access.

#[cfg(target_env = "musl")]
mod allocator;
pub mod completion;
mod help;
pub mod invocation;
mod main_thread;
mod misplaced;
pub mod output;
mod panics;
mod parse;
pub mod system;
mod verbose;

pub use help::{HEALTH_TASKS, Help, REPLACE_TASKS};
pub use main_thread::{STACK_BYTES, run_main};
pub use panics::report_panics;
pub use parse::parse;
