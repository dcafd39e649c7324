// SPDX-License-Identifier: Apache-2.0

//! Compiles for other systems without changing the developer's toolchain.

use std::path::{Path, PathBuf};
use std::process::Command;

const RUST: &str = "1.94.0";
const WINDOWS: &str = "x86_64-pc-windows-gnu";

fn rust() -> PathBuf {
    let specs =
        ["rust", "rust-src", "rust-std-aarch64-apple-darwin"].map(|name| format!("{name}=={RUST}"));
    lab::setup::conda_packages(&specs.each_ref().map(String::as_str)).unwrap()
}

fn target_dir() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("workstations")
}

pub fn cargo(arguments: &str) -> Command {
    let mut cargo = Command::new(rust().join("bin/cargo"));
    cargo
        .args(arguments.split(' '))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .env("RUSTC", rust().join("bin/rustc"))
        .env("CARGO_TARGET_DIR", target_dir())
        .env("CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER", "cc")
        .env_remove("CARGO");
    cargo
}

#[track_caller]
pub fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?}");
}

/// Builds the three binaries, and returns their directory. A debug build needs the most stack.
pub fn build_for_windows() -> PathBuf {
    lab::setup::ensure_mingw().unwrap();
    // conda-forge has no standard library for this target, and `-Zbuild-std` omits these two objects.
    let libraries = rust().join("lib/rustlib");
    let objects = libraries.join(WINDOWS).join("lib");
    std::fs::create_dir_all(&objects).unwrap();
    for name in ["rsbegin", "rsend"] {
        let object = objects.join(format!("{name}.o"));
        // A new file in the toolchain would cause a rebuild.
        if object.exists() {
            continue;
        }
        run(Command::new(rust().join("bin/rustc"))
            .env("RUSTC_BOOTSTRAP", "1")
            .args(["--emit=obj", "--target", WINDOWS, "-o"])
            .arg(object)
            .arg(libraries.join(format!("src/rust/library/rtstartup/{name}.rs"))));
    }
    run(cargo("build --locked -Zbuild-std -p kubectl-etcd-health -p kubectl-etcd-replace -p docker-inspect-run")
        .args(["--target", WINDOWS])
        .env("RUSTC_BOOTSTRAP", "1"));
    target_dir().join(WINDOWS).join("debug")
}
