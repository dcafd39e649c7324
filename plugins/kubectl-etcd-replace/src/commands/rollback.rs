// SPDX-License-Identifier: Apache-2.0
//! `rollback`: undoes an unfinished run as far as possible.

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use operations::Continuation;

use super::unfinished;
use crate::args::RunArgs;

const EXAMPLES: &str = "\
Examples:
  # Restore the old member or, if it was already removed, remove the new one
  kubectl etcd-replace rollback
  # Roll back a replacement that was started on another machine
  kubectl etcd-replace rollback node-1 --ssh ubuntu@10.0.0.1";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct RollbackArgs {
    /// The member name or run id. Required if several runs are unfinished, or if the run was started on another machine
    pub name: Option<String>,
    /// In a recovery or a removal, continue without this member, whose machine is gone for good (can be repeated)
    #[arg(long, value_name = "NAME")]
    pub destroyed: Vec<String>,
    /// Undo nothing, and only close the run and remove its lock files. For a run that can be neither resumed nor rolled back
    #[arg(long, requires = "name", conflicts_with = "destroyed")]
    pub abandon: bool,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    pub yes: bool,
    #[command(flatten)]
    pub run: RunArgs,
}

pub async fn run(args: &RollbackArgs, printer: Printer) -> Result<u8, ShownError> {
    let name = args.name.as_deref();
    let (options, access) = (args.run.options()?, args.run.access.clone());
    if let Some(name) = name.filter(|_| args.abandon) {
        return unfinished::abandon(name, options, access, args.yes, printer).await;
    }
    let how = Continuation::RollBack { yes: args.yes };
    let decisions = operations::Decisions {
        destroyed: &args.destroyed,
        ..Default::default()
    };
    unfinished::continue_run(name, decisions, options, access, how, printer).await
}
