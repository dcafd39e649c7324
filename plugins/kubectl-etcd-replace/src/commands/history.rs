// SPDX-License-Identifier: Apache-2.0
//! `history`: lists the runs whose journals are on this machine.

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use cluster::access::args::AccessArgs;
use engine::journal::{load_runs, runs_directory};
use serde_json::json;

use crate::exit;
use crate::show::{self, Format};

const EXAMPLES: &str = "\
Examples:
  # List the runs started on this machine and their results
  kubectl etcd-replace history
  # Also show what they set aside
  kubectl etcd-replace history -o yaml

The history covers all clusters. The access flags are accepted but have no effect.";

#[derive(Args)]
#[command(after_help = EXAMPLES, mut_args(|arg| if arg.get_id() == "output" { arg } else { arg.hide(true) }))]
pub struct HistoryArgs {
    /// Output format
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
    /// Accepted so that the same flags work with every command. The history is local.
    #[command(flatten)]
    _access: AccessArgs,
}

pub fn run(args: &HistoryArgs, printer: Printer) -> Result<u8, ShownError> {
    let runs = load_runs(&runs_directory()?)?;
    match args.output {
        Format::Text if runs.is_empty() => {
            printer.note("no run was started on this machine");
        }
        Format::Text => show::print_runs(printer, &runs),
        format => {
            let history = json!({ "schema": "kubectl-etcd/replace-history/v1", "runs": runs });
            show::print_data(printer, format, &history)?;
        }
    }
    Ok(exit::DONE)
}
