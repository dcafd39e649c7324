// SPDX-License-Identifier: Apache-2.0

//! Builds `program/` for every installed Linux target, so that this crate can embed the binaries. The
//! inspector's build script and the lab include this file as a module, and use its `pub` items.
#![allow(clippy::print_stdout)]

use std::env;
use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The supported architectures and their target triples. The first installed triple is used,
/// because they all produce the same binary without libc.
pub const TARGETS: [(&str, &[&str]); 2] = [
    (
        "x86_64",
        &["x86_64-unknown-linux-gnu", "x86_64-unknown-linux-musl"],
    ),
    (
        "aarch64",
        &["aarch64-unknown-linux-gnu", "aarch64-unknown-linux-musl"],
    ),
];

/// The flags that select the compiler's own linker.
pub const WITH_LLD: [&str; 2] = ["-Clinker=rust-lld", "-Clinker-flavor=ld.lld"];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=program");
    watch_installed_targets();
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    let mut embedded = String::from("&[\n");
    let mut has_target = false;
    for (architecture, triples) in TARGETS {
        let Some(triple) = triples.iter().find(|triple| is_installed(triple)) else {
            continue;
        };
        let built = build(cargo, Path::new("program/Cargo.toml"), triple, &out)?;
        let destination = out.join(format!("etcd-node-helper-{architecture}"));
        fs::copy(&built, &destination)?;
        writeln!(
            embedded,
            "    ({architecture:?}, include_bytes!({:?})),",
            destination.display().to_string()
        )?;
        has_target = true;
    }
    if !has_target {
        println!(
            "cargo::warning=no Linux target is installed, so the plugins cannot work on nodes. Run \
             `rustup target add x86_64-unknown-linux-musl aarch64-unknown-linux-musl` and build again"
        );
    }
    embedded.push(']');
    fs::write(out.join("embedded.rs"), embedded)?;
    Ok(())
}

/// Reruns this script when a target is installed, so that the next build embeds it.
pub fn watch_installed_targets() {
    // Any triple leads to `SYSROOT/lib/rustlib`, which has a directory for each installed target.
    let (_, triples) = TARGETS[0];
    let library = library_directory(triples[0]);
    if let Some(targets) = library.as_deref().and_then(|path| path.parent()?.parent()) {
        println!("cargo::rerun-if-changed={}", targets.display());
    }
}

pub fn is_installed(triple: &str) -> bool {
    library_directory(triple).is_some_and(|path| path.is_dir())
}

/// `SYSROOT/lib/rustlib/TRIPLE/lib`, whether or not it exists.
fn library_directory(triple: &str) -> Option<PathBuf> {
    let rustc = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let output = Command::new(rustc)
        .args(["--print", "target-libdir", "--target", triple])
        .output()
        .ok()?;
    let path = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim());
    output.status.success().then_some(path)
}

pub fn cargo() -> Command {
    Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// Builds the helper with rust-lld, which needs no C compiler for the target. Falls back to `cc`
/// for a distribution's rustc that lacks it.
pub fn build(
    cargo: impl Fn() -> Command,
    manifest: &Path,
    triple: &str,
    out: &Path,
) -> Result<PathBuf, Box<dyn Error>> {
    // `link-self-contained=no` omits musl's start files, whose `_start` would clash with the helper's.
    let common = [
        "-Crelocation-model=static",
        "-Ctarget-feature=+crt-static",
        "-Clink-self-contained=no",
    ];
    let with_cc = ["-Clink-args=-nostdlib -nostartfiles -static -no-pie"];
    let mut errors = String::new();
    for linker in [&WITH_LLD[..], &with_cc[..]] {
        let flags = [&common[..], linker].concat();
        match build_in_profile(
            cargo(),
            manifest,
            triple,
            "release",
            &flags,
            &out.join("helper-target"),
        ) {
            Ok(directory) => return Ok(directory.join("etcd-node-helper")),
            Err(error) => errors.push_str(&error),
        }
    }
    Err(format!("cannot build the helper binary for {triple}:\n{errors}").into())
}

/// Returns the directory with the binaries or cargo's messages.
pub fn build_in_profile(
    mut cargo: Command,
    manifest: &Path,
    triple: &str,
    profile: &str,
    flags: &[&str],
    target_dir: &Path,
) -> Result<PathBuf, String> {
    let output = cargo
        .args(["build", "--quiet", "--locked", "--profile", profile])
        .arg("--manifest-path")
        .arg(manifest)
        .args(["--target", triple])
        .arg("--target-dir")
        .arg(target_dir)
        // The settings of the outer build must not affect this one. Cargo separates flags with 0x1f.
        .env("CARGO_ENCODED_RUSTFLAGS", flags.join("\u{1f}"))
        .env_remove("RUSTFLAGS")
        .env_remove("RUSTC_WORKSPACE_WRAPPER")
        .env_remove("CARGO_BUILD_TARGET")
        .env_remove("CARGO_PROFILE_RELEASE_PANIC")
        .output()
        .map_err(|error| error.to_string())?;
    match output.status.success() {
        true => Ok(target_dir.join(triple).join(profile)),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}
