// SPDX-License-Identifier: Apache-2.0
//! The `completion` subcommand. Its doc comments are help text.

use base::error::ShownError;
use clap::Subcommand;

use super::install::install_helper;
use super::{Shell, script};
use crate::output::Printer;

/// `… completion COMMAND`, the same in all programs.
#[derive(Clone, Copy, Debug, Subcommand)]
pub enum CompletionCommand {
    /// Install the helper that kubectl needs to complete this plugin's arguments
    Install,
    /// Print the script for bash (to run the binary without kubectl)
    Bash,
    /// Print the script for zsh (to run the binary without kubectl)
    Zsh,
    /// Print the script for fish (to run the binary without kubectl)
    Fish,
    /// Print the script for PowerShell (to run the binary without kubectl)
    Powershell,
}

impl CompletionCommand {
    /// Prints the script for `program`, or installs the helper for the plugin binary `plugin`.
    pub fn run(self, program: &str, plugin: &str, printer: Printer) -> Result<(), ShownError> {
        let shell = match self {
            Self::Bash => Shell::Bash,
            Self::Zsh => Shell::Zsh,
            Self::Fish => Shell::Fish,
            Self::Powershell => Shell::Powershell,
            Self::Install => {
                let helper = install_helper(plugin, program)?;
                printer.note(&format!(
                    "installed {}; kubectl 1.26 or later now completes this plugin's arguments",
                    helper.display()
                ));
                return Ok(());
            }
        };
        printer.raw_data(&script(shell, program));
        Ok(())
    }
}
