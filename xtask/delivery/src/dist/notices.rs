// SPDX-License-Identifier: Apache-2.0

//! Collects the licence notices of everything that a binary links or embeds.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base::error::ShownError;

use super::archive::Entry;
use super::package::Package;
use crate::cargo::{cargo, tool};

const CARGO_ABOUT: &str = "cargo-about@0.9.3";
const MINGW_NOTICE: &str = "/usr/share/doc/mingw-w64-common/copyright";

/// Returns the files for the archive of `package`.
pub fn collect(root: &Path, package: &Package, target: &str) -> Result<Vec<Entry>, ShownError> {
    let settings = root.join("krew/notices");
    let mut about = tool(cargo_about(root)?);
    about
        .current_dir(&settings)
        .args([
            "generate",
            "crates.hbs",
            "--config=about.toml",
            "--frozen",
            "--fail",
            "--target",
            target,
        ])
        // The embedded inspector uses some of the plugin's crates, and always runs on Linux.
        .args([
            "--target=x86_64-unknown-linux-musl",
            "--target=aarch64-unknown-linux-musl",
        ])
        .arg("--manifest-path")
        .arg(root.join("plugins").join(package.krate).join("Cargo.toml"));
    // Offline, the result depends only on the lock file.
    stdout(cargo().current_dir(root).args(["fetch", "--locked"]))?;
    let sysroot = PathBuf::from(stdout(Command::new("rustc").arg("--print=sysroot"))?.trim());
    let read = |path: &Path| fs::read(path).map_err(|error| super::unusable(path, error));
    let mut files = vec![
        ("crates.txt", stdout(&mut about)?.into_bytes()),
        (
            "rust.html",
            read(&sysroot.join("share/doc/rust/COPYRIGHT-library.html"))?,
        ),
        ("musl.txt", read(&settings.join("musl.txt"))?),
    ];
    if target.ends_with("-windows-gnu") {
        files.push(("mingw.txt", read(Path::new(MINGW_NOTICE))?));
    }
    Ok(files
        .into_iter()
        .map(|(name, content)| Entry {
            name: format!("NOTICE-{name}"),
            content,
            executable: false,
        })
        .collect())
}

fn cargo_about(root: &Path) -> Result<PathBuf, ShownError> {
    let directory = root.join("target").join(CARGO_ABOUT);
    let program = directory.join(format!("bin/cargo-about{}", std::env::consts::EXE_SUFFIX));
    if !program.is_file() {
        // Full optimisation would take longer than it saves.
        stdout(
            cargo()
                .args([
                    "install",
                    CARGO_ABOUT,
                    "--locked",
                    "--features=cli",
                    "--root",
                ])
                .arg(directory)
                .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "1")
                .env("CARGO_PROFILE_RELEASE_LTO", "off"),
        )?;
    }
    Ok(program)
}

fn stdout(command: &mut Command) -> Result<String, ShownError> {
    let failed = ShownError::failed(format!(
        "cannot collect the licence notices with {:?}",
        command.get_program()
    ));
    match command.stderr(Stdio::inherit()).output() {
        Ok(output) if output.status.success() => {
            Ok(String::from_utf8_lossy(&output.stdout).into_owned())
        }
        Ok(output) => Err(failed
            .caused_by(output.status)
            .with_hint("see its output above")),
        Err(error) => Err(failed.caused_by(error)),
    }
}
