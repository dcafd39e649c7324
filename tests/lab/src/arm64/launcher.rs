// SPDX-License-Identifier: Apache-2.0

//! A program that runs the arm64 helper under qemu with its own arguments.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

fn main() -> io::Result<ExitCode> {
    let (Some(qemu), Some(helper)) = (option_env!("LAB_QEMU"), option_env!("LAB_ARM64_HELPER"))
    else {
        return Err(io::Error::other("it was built without its paths"));
    };
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_default();
    if name.as_encoded_bytes().starts_with(b"/") {
        return Err(Command::new(qemu).arg(helper).args(arguments).exec());
    }
    // A lock holder is found by its name and arguments, and qemu's command line differs. This
    // process stays to show them, and takes qemu with it when it is killed.
    let status = Command::new("/usr/bin/setpriv")
        .args(["--pdeathsig", "KILL", qemu, helper])
        .args(arguments)
        .status()?;
    Ok(ExitCode::from(status.code().map_or(1, |code| code as u8)))
}
