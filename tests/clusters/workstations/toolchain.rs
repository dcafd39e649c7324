// SPDX-License-Identifier: Apache-2.0

//! Compiles for other systems.

use std::path::{Path, PathBuf};
use std::process::Command;

const WINDOWS: &str = "x86_64-pc-windows-gnu";

fn target_dir() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("workstations")
}

pub fn cargo(arguments: &str, target: &str) -> Command {
    lab::setup::require_rust_target(target).unwrap();
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .args(arguments.split(' '))
        .args(["--target", target])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .env("CARGO_TARGET_DIR", target_dir());
    cargo
}

#[track_caller]
pub fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?}");
}

/// Builds the three binaries, and returns their directory. A debug build needs the most stack.
pub fn build_for_windows() -> PathBuf {
    lab::setup::ensure_mingw().unwrap();
    run(&mut cargo(
        "build --locked -p kubectl-etcd-health -p kubectl-etcd-replace -p docker-inspect-run",
        WINDOWS,
    ));
    target_dir().join(WINDOWS).join("debug")
}
