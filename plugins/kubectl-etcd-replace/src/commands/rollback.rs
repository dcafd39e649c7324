// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use replacement::journal::Outcome;
use replacement::run::{Context, Ended};
use replacement::session::Opened;
use replacement::steps::StepId;
use replacement::take_back::roll_back;

use super::{recover, unfinished};
use crate::args::ReplaceArgs;
use crate::exit;
use crate::finish::{Consent, ask, failed, say_resume, with_context};
use crate::show;

const EXAMPLES: &str = "\
Examples:
  # Restore the old member or, if it was already removed, remove the new one
  kubectl etcd-replace rollback";

/// `rollback [NAME]`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct RollbackArgs {
    /// The member name or run id. Required if several runs are unfinished, or if the run was started on another machine
    pub name: Option<String>,
    /// In a recovery, continue without this member, whose machine is gone for good (can be repeated)
    #[arg(long, value_name = "NAME")]
    pub destroyed: Vec<String>,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// The rest.
    #[command(flatten)]
    pub replace: ReplaceArgs,
}

/// As before, as far as that goes.
pub async fn run(args: &RollbackArgs, printer: Printer) -> Result<u8, ShownError> {
    let (name, mut replace) = unfinished::choose(args.name.as_deref(), &args.replace)?;
    if let Some(run) = unfinished::recovery(&name, &args.destroyed)? {
        return recover::roll_back(&run, &args.destroyed, args.yes, &replace, printer).await;
    }
    // Nothing is taken back from there, and the folder may be gone.
    replace.aside_dir = None;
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
    if !args.yes {
        match ask(printer, &session.state.target.name).await? {
            Consent::Given => {}
            _ => {
                printer.note("nothing was changed");
                return Ok(exit::PLANNED);
            }
        }
    }
    let done = with_context(
        &session,
        printer,
        &name,
        async |context: &mut Context<'_>| roll_back(context).await,
    )
    .await?;
    match done {
        None => {
            say_resume(&session, printer);
            Ok(exit::STOPPED)
        }
        Some(Ok(Outcome::RolledBack)) => {
            printer.data(&format!(
                "rolled back: \"{}\" is as it was before",
                session.state.target.name
            ));
            Ok(exit::DONE)
        }
        Some(Ok(Outcome::Overtaken)) => {
            printer.data(&format!(
                "nothing to roll back: a voter has already replaced the old \"{}\"; the replacement is closed",
                session.state.target.name
            ));
            Ok(exit::DONE)
        }
        Some(Ok(_)) => {
            printer.data(&format!(
                "withdrawn: the new entry of \"{}\" is removed, its process is stopped, and all its data is kept; the old member was removed and cannot be restored",
                session.state.target.name
            ));
            Ok(exit::DONE)
        }
        Some(Err(failure)) => {
            let ended = Ended {
                step: StepId::Observe,
                failure,
                is_as_before: false,
            };
            Ok(failed(&session, printer, ended))
        }
    }
}
