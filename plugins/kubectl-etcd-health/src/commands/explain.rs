// SPDX-License-Identifier: Apache-2.0

//! The `explain` command, which describes a finding, log signature or refusal.

use base::error::ShownError;
use cli::output::Printer;
use diagnosis::explain::{explain, explain_list};

use crate::exit;

const EXAMPLES: &str = "\
Examples:
  # Show what a finding means, what causes it and how to fix it
  kubectl etcd-health explain db-multiref
  # List all ids
  kubectl etcd-health explain --list";

#[derive(Clone, Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ExplainArgs {
    /// Id of a finding, log signature or refusal, such as db-multiref
    #[arg(value_name = "ID", required_unless_present = "list")]
    pub id: Option<String>,
    /// List every id
    #[arg(long, conflicts_with = "id")]
    pub list: bool,
}

/// Explains one id, or lists them all.
pub fn cmd_explain(args: &ExplainArgs, printer: Printer) -> Result<u8, ShownError> {
    let text = match &args.id {
        Some(id) => explain(id)?,
        None => explain_list()?,
    };
    printer.text(&text);
    Ok(exit::HEALTHY)
}
