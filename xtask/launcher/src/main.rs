// SPDX-License-Identifier: Apache-2.0

//! What `cargo xtask` runs first. xtask links the whole product, so this builds it in the profile that the
//! command needs anyway. The product is then compiled once instead of twice.

#[path = "../../delivery/src/cargo.rs"]
mod cargo;

use std::process::{Command, ExitCode};
use std::{env, io};

fn main() -> io::Result<ExitCode> {
    let mut xtask = cargo::cargo();
    let name = env::args_os().nth(1).unwrap_or_default();
    if matches!(name.to_str(), Some("test" | "deny")) {
        xtask.args([
            "build",
            "--profile=test",
            "--workspace",
            "--features=lab",
            "--bins",
        ]);
        // With any test in the build, the dependencies get the features that they have in all tests.
        if !xtask.arg("--test=stored_formats").status()?.success() {
            return Ok(ExitCode::FAILURE);
        }
        xtask = cargo::tool(env::current_exe()?.with_file_name("../debug/xtask"));
    } else if matches!(name.to_str(), Some("install" | "dist" | "check-targets")) {
        xtask.args(["run", "--profile=xtask", "--package=delivery", "--"]);
    } else {
        xtask.args(["run", "--profile=xtask", "--package=xtask", "--"]);
    }
    execute(xtask.args(env::args_os().skip(1)))
}

/// Replaces this process, so that signals reach xtask.
#[cfg(unix)]
fn execute(command: &mut Command) -> io::Result<ExitCode> {
    Err(std::os::unix::process::CommandExt::exec(command))
}

#[cfg(not(unix))]
fn execute(command: &mut Command) -> io::Result<ExitCode> {
    Ok(ExitCode::from(u8::from(!command.status()?.success())))
}
