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
    /// Log requests, node commands and decisions to stderr, without secrets; all levels above 0 are the same
    #[arg(short, long, alias = "verbose", global = true, help_heading = "Output", value_name = "LEVEL",
        num_args = 0..=1, require_equals = true, default_missing_value = "1", overrides_with = "v")]
    v: Option<u8>,
}

impl PrinterArgs {
    pub fn printer(self) -> Printer {
        Printer::new(/* quiet */ false, self.plain)
    }
}
