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
        kubectl(&["krew", "version"]).map(|()| Self(())).map_err(|error| {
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
            kubectl(&[
                "krew",
                "install",
                &format!("--manifest={}", manifest.display()),
                &format!("--archive={}", archive.display()),
            ])?;
            // krew cannot install kubectl's completion helper (kubernetes-sigs/krew#812).
            kubectl(&[package.krew, "completion", "install"]).map_err(|error| {
                error.with_hint("check that krew's bin directory is on your PATH")
            })?;
            printer.data(&format!("installed kubectl {}", package.krew));
        }
        Ok(())
    }
}

fn kubectl(args: &[&str]) -> Result<(), ShownError> {
    let failed = || ShownError::failed(format!("`kubectl {}` failed", join(args.iter().copied())));
    let output = Command::new("kubectl")
        .args(args)
        .env("KREW_NO_UPGRADE_CHECK", "1")
        .output()
        .map_err(|error| failed().caused_by(error))?;
    if output.status.success() {
        return Ok(());
    }
    Err(failed().caused_by(String::from_utf8_lossy(&output.stderr).trim()))
}
