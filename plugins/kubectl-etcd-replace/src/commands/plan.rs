// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;

use super::node::{self, NodeArgs};
use crate::args::ReplaceArgs;
use crate::show::Format;

const EXAMPLES: &str = "\
Examples:
  # Every step with the commands that an operator would type; nothing is changed
  kubectl etcd-replace plan node-1 --docker-host ssh://root@{address}
  # The same as data
  kubectl etcd-replace plan node-1 --context prod -o json";

/// `plan NAME`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct PlanArgs {
    /// A Kubernetes node, an etcd member's name or id, or its address
    pub name: String,
    /// Output format
    #[arg(long, short = 'o', value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
    /// The rest.
    #[command(flatten)]
    pub replace: ReplaceArgs,
}

/// `node NAME --dry-run`.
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
