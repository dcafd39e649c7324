// SPDX-License-Identifier: Apache-2.0
//! `node`: replaces the member of a node, or promotes it if it is a working learner.

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use engine::command::{self, Mode};
use operations::replace::Repair;

use crate::args::{ReplaceArgs, environment, open_with_spinner};
use crate::show::Format;

const EXAMPLES: &str = "\
Examples:
  # Show the plan, ask for confirmation, and replace the member over ssh
  kubectl etcd-replace node node-1 --ssh 'ubuntu@{address}'
  # If the API server is down, name any one etcd node
  kubectl etcd-replace node node-1 --ssh ubuntu@10.0.0.1
  # Use a helper pod (kubeadm 1.32 or earlier) and skip the confirmation
  kubectl etcd-replace node node-1 --context prod --yes";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct NodeArgs {
    /// The node name, or the member's name, id or address
    pub name: String,
    /// Show the plan without running it
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Output format of the plan, with --dry-run
    #[arg(
        long,
        short = 'o',
        value_enum,
        default_value_t,
        value_name = "FORMAT",
        requires = "dry_run"
    )]
    pub output: Format,
    #[command(flatten)]
    pub replace: ReplaceArgs,
}

pub async fn run(args: &NodeArgs, printer: Printer) -> Result<u8, ShownError> {
    let access = args.replace.run.access.clone();
    let environment = environment(args.replace.options()?, access, printer)?;
    let repair = open_with_spinner(environment, |env| Repair::open(env, &args.name)).await;
    if let Err(error) = &repair
        && error.kind() == base::error::Kind::Refused
        && args.output != Format::Text
    {
        // The refusal came before the node was read, so the plan has nothing else.
        let id = error.id().unwrap_or(planner::RefusalId::NoAccess.as_str());
        let sentence = error.message().trim_end_matches(&format!(" ({id})"));
        let plan = serde_json::json!({
            "schema": "kubectl-etcd/replace-plan/v1", "operation": engine::Kind::Replace, "cluster_id": null, "steps": [],
            "refusals": [{ "id": id, "sentence": sentence, "remedy": error.hints().join("\n"), "override_flag": null, "overridden": false }],
        });
        crate::show::print_data(printer, args.output, &plan)?;
    }
    let mode = Mode {
        dry_run: args.dry_run,
        yes: args.yes,
        output: args.output,
    };
    match repair? {
        Repair::Replace(mut replacement) => command::start(&mut *replacement, mode).await,
        Repair::Promote(mut promotion) => command::start(&mut *promotion, mode).await,
    }
}
