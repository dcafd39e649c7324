// SPDX-License-Identifier: Apache-2.0

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use base::error::ShownError;

/// Makes the git repository that `kubectl krew index add NAME URL` takes: krew wants the manifests
/// in a top-level `plugins/`, which in the project's own repository holds the crates.
///
/// # Errors
/// git is missing or fails, or the folder cannot be written.
pub fn write(folder: &Path, manifests: &[PathBuf], version: &str) -> Result<(), ShownError> {
    let unusable = |error: std::io::Error| {
        ShownError::failed(format!("\"{}\" cannot be written", folder.display())).caused_by(error)
    };
    if folder.exists() {
        fs::remove_dir_all(folder).map_err(unusable)?;
    }
    let plugins = folder.join("plugins");
    fs::create_dir_all(&plugins).map_err(unusable)?;
    for manifest in manifests {
        let name = manifest.file_name().unwrap_or_default();
        fs::copy(manifest, plugins.join(name)).map_err(unusable)?;
    }
    fs::write(folder.join("README.md"), README).map_err(unusable)?;
    git(folder, &["init", "--quiet", "--initial-branch=main"])?;
    git(folder, &["add", "--all"])?;
    git(
        folder,
        &[
            "-c",
            "user.name=kubectl-etcd release",
            "-c",
            "user.email=release@kubectl-etcd.invalid",
            "commit",
            "--quiet",
            "--message",
            version,
        ],
    )
}

/// git on the repository of this folder, whatever the environment names: within a hook it names the
/// developer's own.
fn command(folder: &Path, environment: impl Iterator<Item = OsString>) -> Command {
    let mut command = Command::new("git");
    for name in environment.filter(|name| name.to_string_lossy().starts_with("GIT_")) {
        command.env_remove(name);
    }
    command
        .arg("-C")
        .arg(folder)
        // A developer's own hooks, signing and templates have no part in it.
        .env("GIT_CONFIG_GLOBAL", "/dev/null")
        .env("GIT_CONFIG_SYSTEM", "/dev/null");
    command
}

fn git(folder: &Path, args: &[&str]) -> Result<(), ShownError> {
    let output = command(folder, std::env::vars_os().map(|(name, _)| name))
        .args(args)
        .output()
        .map_err(|error| ShownError::failed("git could not be run").caused_by(error))?;
    if output.status.success() {
        return Ok(());
    }
    Err(ShownError::failed(format!("git {} failed", args.join(" ")))
        .caused_by(String::from_utf8_lossy(&output.stderr).trim()))
}

const README: &str = "\
# krew index of kubectl-etcd

Made by `cargo xtask dist` of the project; do not edit.
";

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;

    use super::*;

    #[test]
    fn within_a_hook_the_developers_own_repository_is_left_alone() {
        let names = ["GIT_DIR", "GIT_INDEX_FILE", "PATH"].map(OsString::from);
        let command = command(Path::new("/x"), names.into_iter());
        let removed: Vec<&OsStr> = command
            .get_envs()
            .filter(|(_, value)| value.is_none())
            .map(|(name, _)| name)
            .collect();
        assert_eq!(removed, ["GIT_DIR", "GIT_INDEX_FILE"]);
    }
}
