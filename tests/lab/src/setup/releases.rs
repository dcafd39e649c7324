// SPDX-License-Identifier: Apache-2.0

//! Builds released commits from the git history.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{cache, say};
use crate::Run;
use crate::error::{LabError, Result};
use crate::files;

const BINARY: &str = "kubectl-etcd_replace";

/// The `etcd-replace` plugin of a commit. It is built once.
///
/// # Errors
/// When the repository lacks the commit, as a shallow clone does, or the build fails.
pub fn released_plugin(commit: &str) -> Result<PathBuf> {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    // The releases share a build directory, so that common dependencies are compiled once.
    let target = cache::root().join("releases/target");
    let _lock = crate::lock::FileLock::take(&cache::root().join("locks/releases"))?;
    let directory = cache::once(&format!("releases/{commit}"), |directory| {
        say(&format!("building the release {commit}"));
        let source =
            tempfile::tempdir().map_err(LabError::file("create", &std::env::temp_dir()))?;
        let archive = source.path().join("source.tar");
        Run::new("git")
            .args(["archive", commit, "--output"])
            .arg(&archive)
            .dir(&repository)
            .ok()?;
        // With the times of the commit, cargo could take the build of another release for current.
        Run::new("tar")
            .args(["--touch", "-xf"])
            .arg(&archive)
            .dir(&source)
            .ok()?;
        Run::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
            .args([
                "build",
                "--locked",
                "--package=kubectl-etcd-replace",
                "--target-dir",
            ])
            .arg(&target)
            .env("CARGO_INCREMENTAL", "0")
            .env("CARGO_PROFILE_DEV_DEBUG", "false")
            .dir(&source)
            .within(Duration::from_secs(3600))
            .ok()?;
        files::copy(target.join("debug").join(BINARY), directory.join(BINARY))
    })?;
    Ok(directory.join(BINARY))
}
