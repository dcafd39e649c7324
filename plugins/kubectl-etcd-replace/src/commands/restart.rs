// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use engine::command;
use operations::restart::Restart;
use planner::RefusalId;

use crate::args::{ModeArgs, RunArgs, open_with_spinner};

const EXAMPLES: &str = "\
Examples:
  # Start a stopped member, if its files show that this is safe
  kubectl etcd-replace restart node-2 --ssh ubuntu@10.0.0.1

  # Restart every member, one at a time and the leader last
  kubectl etcd-replace restart --ssh ubuntu@10.0.0.1";

#[derive(Args)]
#[command(after_help = EXAMPLES, args = crate::overrides::flags(&[RefusalId::StartUnchecked, RefusalId::WouldFail, RefusalId::NoLock]))]
// A restart takes no snapshot.
#[command(mut_arg("snapshot_on_node", |arg| arg.hide(true)))]
#[command(mut_arg("snapshot_dir", |arg| arg.hide(true)))]
pub struct RestartArgs {
    /// The node name, or the member's name, id or address [default: every member]
    pub name: Vec<String>,
    #[command(flatten)]
    pub mode: ModeArgs,
    #[command(flatten)]
    pub run: RunArgs,
}

pub async fn run(args: &RestartArgs, printer: Printer) -> Result<u8, ShownError> {
    let environment = args.run.environment(printer)?;
    let mut restart = open_with_spinner(environment, |env| Restart::open(env, &args.name)).await?;
    command::start(&mut restart, args.mode.mode()).await
}
