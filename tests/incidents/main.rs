// SPDX-License-Identifier: Apache-2.0
//! The simulated runner. The plugins run unchanged, over real files. `docs/development/incidents.md` describes its use.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::exit
)]

use std::process::ExitCode;

#[cfg(target_os = "linux")]
mod simulation;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    simulation::command::run()
}

#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    eprintln!("the simulated nodes need Linux");
    ExitCode::FAILURE
}
