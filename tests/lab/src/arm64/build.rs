// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crate::error::{LabError, Result};
use crate::helper_build;
use crate::node::Node;
use crate::run::Run;
use crate::setup::{qemu_arm64, require_rust_target};
use crate::test_run::TestRun;

const TARGET: &str = "aarch64-unknown-linux-musl";

/// The path through which the helper executes itself.
const OWN_PATH: &[u8; 14] = b"/proc/self/exe";

/// The kernel cannot execute an arm64 file without a host-wide setting, so the helper executes the
/// launcher at this path in place of itself.
const LAUNCHER_ON_NODE: &str = "/run/lab/arm64";

/// A native program that behaves as the arm64 helper, built once per test run.
///
/// # Errors
/// The Rust target is not installed, or a download or a build fails.
pub fn launcher() -> Result<PathBuf> {
    let mut result = Ok(());
    let directory = TestRun::current().once("arm64", |directory| result = build(directory))?;
    result.map(|()| directory.join("launcher"))
}

/// Gives a node of the systemd lab the files that the launcher needs, until its next boot.
///
/// # Errors
/// As [`launcher`], or a file cannot be copied.
pub fn install(node: &Node) -> Result<()> {
    let (launcher, qemu) = (launcher()?, qemu_arm64()?);
    let helper = launcher.with_file_name("helper");
    for (from, to) in [
        (&launcher, Path::new(LAUNCHER_ON_NODE)),
        (&helper, &helper),
        (&qemu, &qemu),
    ] {
        let to = PathBuf::from(format!("/proc/{}/root{}", node.init_pid()?, to.display()));
        fs::create_dir_all(to.parent().unwrap_or(&to))
            .and_then(|()| fs::copy(from, &to))
            .map_err(LabError::file("write", &to))?;
    }
    Ok(())
}

/// A copy of a helper binary that executes `path` in place of itself.
///
/// # Errors
/// The path has another length than the original, or the binary does not contain that.
pub fn with_own_path(helper: &[u8], path: &str) -> Result<Vec<u8>> {
    let mut windows = helper.windows(OWN_PATH.len());
    let start = windows.position(|window| window == OWN_PATH);
    let start = start.filter(|_| path.len() == OWN_PATH.len());
    let start =
        start.ok_or_else(|| LabError::value(format!("cannot put {path} into the helper")))?;
    let rest = &helper[start + path.len()..];
    Ok([&helper[..start], path.as_bytes(), rest].concat())
}

fn build(directory: &Path) -> Result<()> {
    require_rust_target(TARGET)?;
    let lab = Path::new(env!("CARGO_MANIFEST_DIR"));
    let manifest = lab.join("../../shared/on-node/helper/program/Cargo.toml");
    let built = helper_build::build(helper_build::cargo, &manifest, TARGET, directory)
        .map_err(|error| LabError::value(error.to_string()))?;
    let bytes = fs::read(&built).map_err(LabError::file("read", &built))?;
    let helper = directory.join("helper");
    fs::write(&helper, with_own_path(&bytes, LAUNCHER_ON_NODE)?)
        .and_then(|()| fs::set_permissions(&helper, fs::Permissions::from_mode(0o755)))
        .map_err(LabError::file("write", &helper))?;
    Run::new("rustc")
        .args(["--edition=2024", "-Cstrip=symbols", "--out-dir"])
        .arg(directory)
        .arg(lab.join("src/arm64/launcher.rs"))
        .env("LAB_QEMU", qemu_arm64()?)
        .env("LAB_ARM64_HELPER", &helper)
        .ok()
        .map(drop)
}
