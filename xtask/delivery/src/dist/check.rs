// SPDX-License-Identifier: Apache-2.0

//! Starts the binaries of a release before they are packed.

use std::path::Path;
use std::process::Command;

use crate::helper_build::{TARGETS, is_installed};
use base::error::ShownError;
use cli::output::Printer;

use super::package;
use super::platform::Platform;

/// Fails if a binary for this machine does not start, or lacks a program for the nodes.
pub fn binaries(programs: &Path, platform: &Platform, printer: Printer) -> Result<(), ShownError> {
    if Platform::of_this_machine().ok() != Some(*platform) {
        printer.warning(&format!(
            "the binaries for {} cannot be started here, so they are not checked",
            platform.label()
        ));
        return Ok(());
    }
    for package in &package::ALL {
        let path = programs.join(format!("{}{}", package.program, platform.suffix()));
        let failed = || {
            ShownError::failed(format!("{path:?} does not start"))
                .with_hint("run it with `--version`")
        };
        let output = Command::new(&path)
            .arg("--version")
            .output()
            .map_err(|error| failed().caused_by(error))?;
        if !output.status.success() {
            return Err(failed().caused_by(output.status));
        }
        if package.krate.starts_with("kubectl-")
            && let Some(missing) = missing_program(&String::from_utf8_lossy(&output.stdout))
        {
            return Err(ShownError::failed(format!("{path:?} lacks the {missing}")).with_hint("add Rust's musl targets for Linux, and look for the cause with `cargo build -vv`"));
        }
    }
    Ok(())
}

/// Expects each architecture whose Rust target is installed, and amd64 if there is none.
fn missing_program(version: &str) -> Option<String> {
    let installed = TARGETS
        .iter()
        .filter(|(_, triples)| triples.iter().any(|it| is_installed(it)));
    let mut expected = Vec::from_iter(
        installed
            .flat_map(|(name, _)| Platform::of(&format!("{name}-linux")))
            .map(|it| it.arch),
    );
    if expected.is_empty() {
        expected.push("amd64");
    }
    ["node helper", "node inspector"]
        .into_iter()
        .find_map(|program| {
            let line = version
                .lines()
                .find(|line| line.starts_with(program))
                .unwrap_or_default();
            Some(format!(
                "{program} for {}",
                expected.iter().find(|it| !line.contains(**it))?
            ))
        })
}
