// SPDX-License-Identifier: Apache-2.0

//! The commands of xtask that build the plugins. They link none, which would compile the product twice.

pub mod cargo;
mod check_targets;
pub mod dist;
#[allow(dead_code)]
#[path = "../../../shared/on-node/helper/build.rs"]
mod helper_build;
mod helper_targets;
mod install;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use base::error::ShownError;
use cli::output::Printer;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Compile for every release platform whose standard library is installed
    CheckTargets(check_targets::CheckTargets),
    /// Build the release archives, container image, checksums, krew manifests and krew index
    Dist(dist::Dist),
    /// Install the kubectl and Docker plugins with their completion scripts and manual pages
    Install(install::Install),
}

impl Command {
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        match self {
            Self::CheckTargets(check) => check.run(printer),
            Self::Dist(dist) => dist.run(printer),
            Self::Install(install) => install.run(printer),
        }
    }
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}
