// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use engine::RepairProgress;

use crate::args::{ModeArgs, RunArgs};
use crate::repair::Repair;

const EXAMPLES: &str = "\
Examples:
  # Show the plan, ask for confirmation, and run it
  kubectl etcd-replace repair --ssh ubuntu@10.0.0.1

  # Without a prompt. This never accepts data loss, declares a machine gone,
  # chooses between histories or raises a quota
  kubectl etcd-replace repair --yes -o json --ssh ubuntu@10.0.0.1";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct RepairArgs {
    #[command(flatten)]
    pub mode: ModeArgs,
    #[command(flatten)]
    pub run: RunArgs,
}

pub async fn run(args: &RepairArgs, printer: Printer) -> Result<u8, ShownError> {
    let progress = RepairProgress {
        yes: args.mode.yes,
        ..RepairProgress::default()
    };
    let mut repair = Repair::new(
        args.run.options()?,
        &args.run.access,
        progress,
        args.mode.output,
        printer,
    )?;
    match args.mode.dry_run {
        true => repair.show().await,
        false => repair.run().await,
    }
}
