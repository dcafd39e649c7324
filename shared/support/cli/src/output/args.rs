// SPDX-License-Identifier: Apache-2.0
//! The output flags that all programs share.

use clap::Args;

use super::Printer;

/// The flags that decide how everything is shown; the same in every kubectl plugin.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct PrinterArgs {
    /// Print sentences for screen readers, without columns, colours or progress bars; structured
    /// output formats are not affected
    #[arg(long, global = true, help_heading = "Output")]
    pub plain: bool,
}

impl PrinterArgs {
    pub fn printer(self) -> Printer {
        Printer::new(/* quiet */ false, self.plain)
    }
}
