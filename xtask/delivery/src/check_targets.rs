// SPDX-License-Identifier: Apache-2.0

use std::process::ExitCode;

use crate::helper_build::is_installed;
use base::error::ShownError;
use clap::Args;
use clap::builder::PossibleValuesParser;
use cli::output::Printer;

use crate::dist::{package, platform};

/// `cargo xtask check-targets`
#[derive(Args, Debug)]
pub struct CheckTargets {
    /// Only this target; can be given again
    #[arg(long, value_name = "TRIPLE", value_parser = PossibleValuesParser::new(platform::ALL.map(|one| one.triple)))]
    target: Vec<String>,
    /// Fail where a target's standard library is not installed, too
    #[arg(long)]
    all: bool,
}

impl CheckTargets {
    /// Compiles the programs, without linking, for every platform of a release.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let mut failed = Vec::new();
        let all = platform::ALL.iter().map(|platform| platform.triple);
        let is_meant = |triple: &&str| {
            self.target.is_empty() || self.target.iter().any(|target| target == triple)
        };
        for triple in all.filter(is_meant) {
            if !is_installed(triple) {
                let add = format!("`rustup target add {triple}`");
                printer.warning(&format!("{triple} is not checked: it needs {add}"));
                if self.all {
                    failed.push(triple);
                }
            } else if check(triple)? {
                printer.data(&format!("{triple}: compiles"));
            } else {
                failed.push(triple);
            }
        }
        if failed.is_empty() {
            return Ok(ExitCode::SUCCESS);
        }
        Err(ShownError::failed(format!(
            "not every platform of a release compiles: {}",
            failed.join(", ")
        )))
    }
}

/// Nothing is linked, so no C compiler for the target is needed: what ring's build wants from one
/// is only that it ends well.
fn check(triple: &str) -> Result<bool, ShownError> {
    let key = triple.replace('-', "_");
    let mut command = crate::cargo::cargo();
    command
        .current_dir(crate::repository())
        .args(["check", "--quiet", "--locked", "--target", triple])
        .env(format!("CC_{key}"), "true")
        .env(format!("AR_{key}"), "true");
    for package in package::ALL {
        command.args(["--package", package.krate]);
    }
    let status = command
        .status()
        .map_err(|error| ShownError::failed("cargo could not be started").caused_by(error))?;
    Ok(status.success())
}

#[cfg(test)]
mod tests {
    use clap::Command;

    use super::*;

    #[test]
    fn a_target_that_would_not_be_checked_is_refused() {
        let parses = |triple| {
            let command = CheckTargets::augment_args(Command::new("x"));
            command
                .try_get_matches_from(["x", "--target", triple])
                .is_ok()
        };
        assert!(parses("x86_64-unknown-linux-musl"));
        assert!(!parses("x86_64-unknown-linux-gnu"));
    }
}
