// SPDX-License-Identifier: Apache-2.0
//! `resume`: continues an interrupted run.

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use operations::Continuation;

use super::unfinished;
use crate::args::{ProgramArgs, ReplaceArgs};

const EXAMPLES: &str = "\
Examples:
  # Resume a run that was interrupted on this machine, with its original flags
  kubectl etcd-replace resume
  # Take over a replacement that was started on another machine
  kubectl etcd-replace resume node-1 --docker-host 'ssh://root@{address}'";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct ResumeArgs {
    /// The member name or run id. Required if several runs are unfinished, or if the run was started on another machine
    pub name: Option<String>,
    /// In a recovery or a removal, continue without this member, whose machine is gone for good (can be repeated)
    #[arg(long, value_name = "NAME")]
    pub destroyed: Vec<String>,
    /// In a recovery, continue although writes may be lost
    #[arg(long)]
    pub accept_data_loss: bool,
    /// In a recovery with a salvage, state that etcd's authentication was off
    #[arg(long)]
    pub auth_was_off: bool,
    #[command(flatten)]
    pub programs: ProgramArgs,
    #[command(flatten)]
    pub replace: ReplaceArgs,
}

pub async fn run(args: &ResumeArgs, printer: Printer) -> Result<u8, ShownError> {
    let (name, how) = (args.name.as_deref(), Continuation::Resume);
    let (options, access) = (args.replace.options()?, args.replace.run.access.clone());
    let decisions = operations::Decisions {
        destroyed: &args.destroyed,
        accept_data_loss: args.accept_data_loss,
        auth_was_off: args.auth_was_off,
        etcdutl: args.programs.etcdutl.as_deref(),
        etcd_binary: args.programs.etcd_binary.as_deref(),
    };
    unfinished::continue_run(name, decisions, options, access, how, printer).await
}
