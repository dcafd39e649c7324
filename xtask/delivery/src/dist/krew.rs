// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask install --krew`: installs a local build through the user's krew.

use std::path::Path;
use std::process::Command;

use base::error::ShownError;
use base::shell::join;
use cli::output::Printer;

use super::command::pack_for_krew;
use super::package;

/// The user's krew, known to run.
pub struct Krew(());

impl Krew {
    /// Checked before the build, which takes minutes.
    pub fn find() -> Result<Self, ShownError> {
        kubectl(&["krew", "version"]).map(|_| Self(())).map_err(|error| {
            error.with_hint("install kubectl and krew first, or install without krew:\n  cargo xtask install")
        })
    }

    pub fn install(&self, programs: &Path, out: &Path, printer: Printer) -> Result<(), ShownError> {
        for (package, (manifest, archive)) in package::ALL.iter().zip(pack_for_krew(programs, out)?)
        {
            // krew skips an installed plugin, and cannot upgrade from a local manifest.
            if kubectl(&["krew", "uninstall", package.krew]).is_ok() {
                printer.note(&format!("replacing the installed {}", package.krew));
            }
            let messages = kubectl(&[
                "krew",
                "install",
                &format!("--manifest={}", manifest.display()),
                &format!("--archive={}", archive.display()),
            ])?;
            if messages.contains("already installed") {
                return Err(ShownError::failed(format!("krew has kept the installed {}", package.krew)).with_hint("krew uninstalls nothing before it has its index, so run `kubectl krew update` first"));
            }
            // krew cannot install kubectl's completion helper (kubernetes-sigs/krew#812).
            kubectl(&[package.krew, "completion", "install"]).map_err(|error| {
                error.with_hint("check that krew's bin directory is on your PATH")
            })?;
            printer.data(&format!("installed kubectl {}", package.krew));
        }
        Ok(())
    }
}

/// Returns what the command wrote to stderr.
fn kubectl(args: &[&str]) -> Result<String, ShownError> {
    let failed = || ShownError::failed(format!("`kubectl {}` failed", join(args.iter().copied())));
    let output = Command::new("kubectl")
        .args(args)
        .env("KREW_NO_UPGRADE_CHECK", "1")
        .output()
        .map_err(|error| failed().caused_by(error))?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.success() {
        return Ok(stderr);
    }
    Err(failed().caused_by(stderr.trim()))
}
