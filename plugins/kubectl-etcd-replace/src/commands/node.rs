// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use base::human::human_time;
use clap::Args;
use cli::invocation::in_own_words;
use cli::output::Printer;
use replacement::plan::plan;
use replacement::session::Opened;

use crate::args::ReplaceArgs;
use crate::exit;
use crate::finish::{Consent, ask, carry_out, refused};
use crate::show::{self, Format};

const EXAMPLES: &str = "\
Examples:
  # Show the plan, ask for confirmation, and replace the member over ssh
  kubectl etcd-replace node node-1 --ssh ubuntu@{address}
  # If the API server is down, name any one etcd node
  kubectl etcd-replace node node-1 --ssh ubuntu@10.0.0.1
  # Use a helper pod (kubeadm 1.32 or earlier) and skip the confirmation
  kubectl etcd-replace node node-1 --context prod --yes";

/// `node NAME`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct NodeArgs {
    /// The node name, or the member's name, id or address
    pub name: String,
    /// Show the plan and change nothing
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
    /// The rest.
    #[command(flatten)]
    pub replace: ReplaceArgs,
}

/// Shows the plan, asks, carries it out.
pub async fn run(args: &NodeArgs, printer: Printer) -> Result<u8, ShownError> {
    let session = match args.replace.open(&args.name, false, printer).await? {
        Opened::Ready(session) => session,
        Opened::Refused(refusal) => {
            show::refusals(printer, &[refusal]);
            return Ok(exit::REFUSED);
        }
    };
    if let Some(run) = &session.unfinished {
        let since = run.begun_at.map(human_time).unwrap_or_default();
        printer.note(&format!(
            "resuming the unfinished replacement that {} started at {since}",
            run.who
        ));
    }
    let mut plan = plan(
        &session.state,
        &session.facts,
        &session.options,
        session.node.as_ref(),
    );
    // Without the manual commands, the plan and the question fit on one screen.
    if !args.dry_run {
        plan.steps.iter_mut().for_each(|step| step.commands.clear());
    }
    match args.output {
        Format::Text => printer.data(&in_own_words(&show::plan_text(&plan, printer))),
        format => show::data(printer, format, &plan)?,
    }
    show::refusals(printer, &plan.refusals);
    if plan.is_refused() {
        return Ok(refused(&session, printer));
    }
    if args.dry_run {
        return Ok(exit::PLANNED);
    }
    if !args.yes {
        match ask(printer, &session.state.target.name).await? {
            Consent::Given => {}
            Consent::NotAsked => {
                printer.note("nothing was changed. Without a terminal, confirm with `--yes`");
                return Ok(exit::PLANNED);
            }
            Consent::Denied => {
                printer.note("nothing was changed");
                return Ok(exit::PLANNED);
            }
        }
    }
    carry_out(&session, printer, &args.name).await
}
