// SPDX-License-Identifier: Apache-2.0
//! `plan`: shows the plan of a replacement without changing etcd.

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;

use super::node::{self, NodeArgs};
use crate::args::ReplaceArgs;
use crate::show::Format;

const EXAMPLES: &str = "\
Examples:
  # Show each step and its equivalent manual commands, without changing etcd
  kubectl etcd-replace plan node-1 --ssh 'ubuntu@{address}'
  # Print the plan as JSON
  kubectl etcd-replace plan node-1 --context prod -o json";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct PlanArgs {
    /// The node name, or the member's name, id or address
    pub name: String,
    /// Output format
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
    #[command(flatten)]
    pub replace: ReplaceArgs,
}

/// Runs `node NAME --dry-run`.
pub async fn run(args: &PlanArgs, printer: Printer) -> Result<u8, ShownError> {
    let node = NodeArgs {
        name: args.name.clone(),
        dry_run: true,
        yes: false,
        output: args.output,
        replace: args.replace.clone(),
    };
    node::run(&node, printer).await
}
