// SPDX-License-Identifier: Apache-2.0

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::helper_build::is_installed;
use base::error::ShownError;
use cli::output::Printer;

use super::package;

/// The target that a build without a word is for: the static one of this machine where what it needs is
/// installed, else the machine's own.
pub fn default_target(printer: Printer) -> Result<String, ShownError> {
    let host = host()?;
    let musl = host.replace("-gnu", "-musl");
    if musl == host {
        return Ok(musl);
    }
    let missing = if !is_installed(&musl) {
        format!("the standard library for {musl} is not installed (`rustup target add {musl}`)")
    } else if !has_c_compiler(&musl) {
        "a C compiler for musl is not installed (`apt-get install musl-tools`)".to_owned()
    } else {
        return Ok(musl);
    };
    printer.warning(&format!(
        "{missing}: building for {host}, so the binaries are not static and must not be published"
    ));
    Ok(host)
}

/// Whether there is a C compiler for a musl target, as the crates that build C look for it.
fn has_c_compiler(target: &str) -> bool {
    let of_target = format!("CC_{}", target.replace('-', "_"));
    let is_named = ["CC", "TARGET_CC", &of_target]
        .iter()
        .any(|name| std::env::var_os(name).is_some());
    is_named || which::which(format!("{}-gcc", target.replace("-unknown", ""))).is_ok()
}

/// The target of this machine's compiler.
pub fn host() -> Result<String, ShownError> {
    rustc_says(|line| line.strip_prefix("host: "))
}

/// The compiler, as `rustc 1.100.1 (20ddd0171 2026-11-25)`: who builds the same commit with the same
/// one gets the same bytes.
pub fn compiler() -> Result<String, ShownError> {
    rustc_says(|line| line.starts_with("rustc ").then_some(line))
}

fn rustc_says(find: impl Fn(&str) -> Option<&str>) -> Result<String, ShownError> {
    let failed = || ShownError::failed("cannot read the version and host target from `rustc -vV`");
    let output = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()))
        .arg("-vV")
        .output()
        .map_err(|error| failed().caused_by(error))?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines()
        .find_map(find)
        .map(str::to_owned)
        .ok_or_else(failed)
}

/// Builds the release programs for a target, beneath `target_dir`; returns their folder.
///
/// # Errors
/// They do not build.
pub fn build(
    root: &Path,
    target: &str,
    profile: &str,
    target_dir: &Path,
) -> Result<PathBuf, ShownError> {
    let mut command = crate::cargo::cargo();
    command
        .current_dir(root)
        .args([
            "build",
            "--locked",
            "--profile",
            profile,
            "--target",
            target,
        ])
        .arg("--target-dir")
        .arg(target_dir)
        .env(
            "CARGO_ENCODED_RUSTFLAGS",
            flags(root, target).join("\u{1f}"),
        )
        .env_remove("RUSTFLAGS");
    for package in package::ALL {
        command.args(["--package", package.krate]);
    }
    let status = command
        .status()
        .map_err(|error| ShownError::failed("cargo could not be started").caused_by(error))?;
    if status.success() {
        Ok(target_dir.join(target).join(profile))
    } else {
        Err(
            ShownError::failed(format!("the release does not build for {target}"))
                .with_hint("see cargo's output above"),
        )
    }
}

/// Paths of this machine stay out of the programs, so that the same commit gives the same bytes.
fn flags(root: &Path, target: &str) -> Vec<String> {
    let mut flags = vec![format!("--remap-path-prefix={}=/build", root.display())];
    // A panic aborts in a release: the tables to unwind by would be a tenth of each program.
    // Windows has them by its calling convention.
    if !target.contains("-windows-") {
        flags.push("-Cforce-unwind-tables=no".to_owned());
    }
    // A static binary includes a libc that reads packed relocations. glibc does so only from 2.36 on.
    if target.ends_with("-musl") {
        flags.push("-Clink-arg=-Wl,-z,pack-relative-relocs".to_owned());
    }
    let home = |name: &str, folder: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(folder)))
    };
    if let Some(cargo) = home("CARGO_HOME", ".cargo") {
        flags.push(format!("--remap-path-prefix={}=/cargo", cargo.display()));
    }
    if let Some(rustup) = home("RUSTUP_HOME", ".rustup") {
        flags.push(format!("--remap-path-prefix={}=/rustup", rustup.display()));
    }
    if target.ends_with("-musl") || target.ends_with("-msvc") {
        flags.push("-Ctarget-feature=+crt-static".to_owned());
    }
    flags
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_static_program_has_packed_relocations() {
        let packed = |target| {
            let flags = flags(Path::new("/x"), target);
            flags
                .iter()
                .any(|flag| flag.contains("pack-relative-relocs"))
        };
        assert!(packed("x86_64-unknown-linux-musl"));
        assert!(!packed("x86_64-unknown-linux-gnu"));
        assert!(!packed("aarch64-apple-darwin"));
    }

    #[test]
    fn windows_keeps_the_tables_that_its_calls_need() {
        for target in ["x86_64-pc-windows-gnu", "x86_64-pc-windows-msvc"] {
            let flags = flags(Path::new("/x"), target);
            assert!(
                !flags.iter().any(|flag| flag.contains("unwind")),
                "{flags:?}"
            );
        }
    }
}
