// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use cluster::access::args::AccessArgs;
use replacement::journal::{HISTORY_SCHEMA, History, load_all, runs_folder};

use crate::exit;
use crate::show::{self, Format};

const EXAMPLES: &str = "\
Examples:
  # List the replacements started on this machine, their results and what they set aside
  kubectl etcd-replace history -o yaml

The history covers all clusters. The access flags are accepted but have no effect.";

/// `history`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct HistoryArgs {
    /// Output format
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
    /// Accepted so that the same flags work with every command. The history is local.
    #[command(flatten)]
    _access: AccessArgs,
}

/// Shows every run.
pub fn run(args: &HistoryArgs, printer: Printer) -> Result<u8, ShownError> {
    let runs = load_all(&runs_folder()?)?;
    match args.output {
        Format::Text if runs.is_empty() => {
            printer.note("no replacement was started on this machine");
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
