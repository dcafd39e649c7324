// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use planner::repair::{OVERRIDES, RepairProgress};

use crate::args::{ModeArgs, RunArgs};
use crate::overrides;
use crate::repair::Repair;
use crate::repair::answers::AnswerArgs;

const EXAMPLES: &str = "\
Examples:
  # Show the plan, ask for confirmation, and run it
  kubectl etcd-replace repair --ssh ubuntu@10.0.0.1

  # Run it without a prompt
  kubectl etcd-replace repair --yes -o json --ssh ubuntu@10.0.0.1

--yes does not accept a detected loss of writes, declare a machine gone, choose
whose data to keep or raise a quota. The repair stops instead, and prints a
command for each answer. If nothing suggests a restore, a forced start or an
older copy, it does replace a member whose data could not be compared, and says
so. That data stays on the node until `cleanup`.";

#[derive(Args)]
#[command(after_help = EXAMPLES, args = overrides::flags(&[OVERRIDES, &[planner::RefusalId::NoLock]].concat()))]
pub struct RepairArgs {
    #[command(flatten)]
    pub mode: ModeArgs,
    #[command(flatten)]
    pub answers: AnswerArgs,
    #[command(flatten)]
    pub run: RunArgs,
}

pub async fn run(args: &RepairArgs, printer: Printer) -> Result<u8, ShownError> {
    let progress = RepairProgress {
        yes: args.mode.yes,
        ..RepairProgress::default()
    };
    let answers = args
        .answers
        .clone()
        .with_overrides(args.run.overrides.given.clone());
    let mut repair = Repair::new(
        args.run.options()?,
        &args.run.access,
        progress,
        answers,
        args.mode.output,
        printer,
    )?;
    match args.mode.dry_run {
        true => repair.show().await,
        false => repair.run().await,
    }
}
