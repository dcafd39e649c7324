// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use engine::command;
use operations::stop::Stop;
use planner::RefusalId;

use crate::args::{ModeArgs, RunArgs, open_with_spinner};

const EXAMPLES: &str = "\
Examples:
  # Stop a member whose data must not reach the others
  kubectl etcd-replace stop node-2 --ssh ubuntu@10.0.0.1

  # Check whether a member may be stopped
  kubectl etcd-replace stop node-2 --ssh ubuntu@10.0.0.1 --dry-run";

#[derive(Args)]
#[command(after_help = EXAMPLES, args = crate::overrides::flags(&[RefusalId::HeldByAService]))]
// A stop takes no snapshot.
#[command(mut_arg("snapshot_on_node", |arg| arg.hide(true)))]
#[command(mut_arg("snapshot_dir", |arg| arg.hide(true)))]
pub struct StopArgs {
    /// The node name, or the member's name, id or address
    pub name: String,
    #[command(flatten)]
    pub mode: ModeArgs,
    #[command(flatten)]
    pub run: RunArgs,
}

pub async fn run(args: &StopArgs, printer: Printer) -> Result<u8, ShownError> {
    let environment = args.run.environment(printer)?;
    let mut stop = open_with_spinner(environment, |env| Stop::open(env, &args.name)).await?;
    command::start(&mut stop, args.mode.mode()).await
}
