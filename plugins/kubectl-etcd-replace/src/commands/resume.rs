// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use replacement::plan::plan;
use replacement::session::Opened;

use super::{recover, unfinished};
use crate::args::ReplaceArgs;
use crate::exit;
use crate::finish::{carry_out, refused};
use crate::show;

const EXAMPLES: &str = "\
Examples:
  # Resume a run that was interrupted on this machine, with its original access flags
  kubectl etcd-replace resume
  # Take over a replacement that was started on another machine
  kubectl etcd-replace resume node-1 --docker-host ssh://root@{address}";

/// `resume [NAME]`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct ResumeArgs {
    /// The member name or run id. Required if several runs are unfinished, or if the run was started on another machine
    pub name: Option<String>,
    /// In a recovery, continue without this member, whose machine is gone for good (can be repeated)
    #[arg(long, value_name = "NAME")]
    pub destroyed: Vec<String>,
    /// The rest.
    #[command(flatten)]
    pub replace: ReplaceArgs,
}

/// Looks, skips what is done, goes on.
pub async fn run(args: &ResumeArgs, printer: Printer) -> Result<u8, ShownError> {
    let (name, replace) = unfinished::choose(args.name.as_deref(), &args.replace)?;
    if let Some(run) = unfinished::recovery(&name, &args.destroyed)? {
        return recover::resume(&run, &args.destroyed, &replace, printer).await;
    }
    let session = match replace.open(&name, true, printer).await? {
        Opened::Ready(session) => session,
        Opened::Refused(refusal) => {
            show::refusals(printer, &[refusal]);
            return Ok(exit::REFUSED);
        }
    };
    if session.unfinished.is_none() {
        return Err(unfinished::nothing(&name));
    }
    let record = session.state.node.record.as_ref();
    if replace.aside_dir.is_none()
        && let Some(folder) = record
            .and_then(|record| record.aside_dir.as_ref())
            .or(session
                .unfinished
                .as_ref()
                .and_then(|run| run.aside_dir.as_ref()))
    {
        return Err(ShownError::usage(format!(
            "this replacement was started with `--aside-dir {folder}`"
        ))
        .hinted("pass the same flag again, because the old data is being moved there"));
    }
    let plan = plan(
        &session.state,
        &session.facts,
        &session.options,
        session.node.as_ref(),
    );
    show::refusals(printer, &plan.refusals);
    if plan.is_refused() {
        return Ok(refused(&session, printer));
    }
    carry_out(&session, printer, &name).await
}
