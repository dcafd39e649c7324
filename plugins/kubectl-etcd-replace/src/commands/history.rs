// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use replacement::journal::{HISTORY_SCHEMA, History, load_all, runs_folder};

use crate::exit;
use crate::show::{self, Format};

const EXAMPLES: &str = "\
Examples:
  # Every replacement begun on this machine, how it ended and what it set aside
  kubectl etcd-replace history -o yaml";

/// `history`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct HistoryArgs {
    /// Output format
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
}

/// Shows every run.
pub fn run(args: &HistoryArgs, printer: Printer) -> Result<u8, ShownError> {
    let runs = load_all(&runs_folder()?)?;
    match args.output {
        Format::Text if runs.is_empty() => {
            printer.note("no replacement was begun on this machine");
        }
        Format::Text => printer.data(&show::runs_text(&runs, printer)),
        format => {
            let history = History {
                schema: HISTORY_SCHEMA.to_owned(),
                runs,
            };
            show::data(printer, format, &history)?;
        }
    }
    Ok(exit::DONE)
}
