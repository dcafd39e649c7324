// SPDX-License-Identifier: Apache-2.0
//! `move-leader`: transfers the leadership to another voter.

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use engine::command;
use operations::move_leader::LeadershipTransfer;

use crate::args::{ModeArgs, RunArgs, open_with_spinner};

const EXAMPLES: &str = "\
Examples:
  # Hand over to the healthy follower with the fastest disk
  kubectl etcd-replace move-leader

  # Hand over to a particular member
  kubectl etcd-replace move-leader node-2";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
// These shared flags have no effect on a transfer.
#[command(mut_arg("snapshot_on_node", |arg| arg.hide(true)))]
#[command(mut_arg("snapshot_dir", |arg| arg.hide(true)), mut_arg("wait", |arg| arg.hide(true)))]
pub struct MoveLeaderArgs {
    /// The new leader: its node name, or its name, id or address [default: the fastest healthy follower]
    pub name: Option<String>,
    #[command(flatten)]
    pub mode: ModeArgs,
    #[command(flatten)]
    pub run: RunArgs,
}

pub async fn run(args: &MoveLeaderArgs, printer: Printer) -> Result<u8, ShownError> {
    let (environment, name) = (args.run.environment(printer)?, args.name.as_deref());
    let mut transfer =
        open_with_spinner(environment, |env| LeadershipTransfer::open(env, name)).await?;
    command::start(&mut transfer, args.mode.mode()).await
}
