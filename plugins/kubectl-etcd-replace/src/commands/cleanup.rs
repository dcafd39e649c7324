// SPDX-License-Identifier: Apache-2.0

use std::io::{self, IsTerminal as _};

use base::error::ShownError;
use clap::Args;
use cli::output::Printer;
use node::Leftover;
use replacement::journal::{Run, load_all};
use replacement::refusals::{Refusal, RefusalId};
use replacement::session::{Opened, Session};

use crate::args::ReplaceArgs;
use crate::exit;
use crate::interrupt::{typed, unless_stopped};
use crate::show;

const EXAMPLES: &str = "\
Examples:
  # List what was set aside on the node, and remove what you confirm by name
  kubectl etcd-replace cleanup node-1 --docker-host ssh://root@{address}
  # Without a terminal: name it in full
  kubectl etcd-replace cleanup node-1 --confirm etcd-before-20261122T101530Z";

/// `cleanup NAME`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct CleanupArgs {
    /// A Kubernetes node, an etcd member's name or id, or its address
    pub name: String,
    /// Delete the item with this full name without asking (can be repeated)
    #[arg(long, value_name = "LEFTOVER")]
    pub confirm: Vec<String>,
    /// The rest.
    #[command(flatten)]
    pub replace: ReplaceArgs,
}

/// Removes what earlier runs set aside, each confirmed by name.
pub async fn run(args: &CleanupArgs, printer: Printer) -> Result<u8, ShownError> {
    let session = match args.replace.open(&args.name, false, printer).await? {
        Opened::Ready(session) => session,
        Opened::Refused(refusal) => {
            show::refusals(printer, &[refusal]);
            return Ok(exit::REFUSED);
        }
    };
    if let Some(refusal) = during_recovery(&session)?.or_else(|| not_yet(&session)) {
        show::refusals(printer, &[refusal]);
        return Ok(exit::REFUSED);
    }
    if let Some(folder) = elsewhere(&session)? {
        printer.note(&format!(
            "old data of this member went to \"{folder}\" on its node; list it with `--aside-dir {folder}`"
        ));
    }
    let leftovers = unless_stopped(async { Ok(session.node.leftovers().await?) }).await?;
    if leftovers.is_empty() {
        printer.data(&format!("nothing is set aside in {}", session.place()));
        return Ok(exit::DONE);
    }
    let unknown: Vec<_> = args
        .confirm
        .iter()
        .filter(|name| !leftovers.iter().any(|leftover| leftover.name == **name))
        .collect();
    if let Some(name) = unknown.first() {
        let known: Vec<_> = leftovers.iter().map(|l| l.name.as_str()).collect();
        return Err(
            ShownError::usage(format!("nothing named \"{name}\" is set aside"))
                .hinted(format!("these items are set aside: {}", known.join(", "))),
        );
    }
    let mut kept = 0;
    for leftover in &leftovers {
        if args.confirm.contains(&leftover.name)
            || (args.confirm.is_empty() && agrees(printer, leftover).await?)
        {
            session.node.remove_leftover(leftover).await?;
            printer.data(&format!("removed {}", leftover.name));
        } else {
            kept += 1;
            printer.data(&format!("kept    {}", leftover.name));
        }
    }
    Ok(if kept == leftovers.len() {
        let command = session.options.cleanup_command(&session.state.target.name);
        printer.note(&format!(
            "to delete an item, type its name when asked in a terminal, or pass `--confirm NAME` to `{command}`"
        ));
        exit::PLANNED
    } else {
        exit::DONE
    })
}

/// Where an earlier replacement let the old data go, unless that folder was named.
fn elsewhere(session: &Session) -> Result<Option<String>, ShownError> {
    if session.options.aside_dir.is_some() {
        return Ok(None);
    }
    let runs = load_all(&session.options.runs()?)?;
    let of_member = |run: &Run| run.member == session.state.target.name;
    let mut runs = runs.into_iter().filter(of_member);
    Ok(runs.find_map(|run| run.aside_dir))
}

/// A member that has already rejoined is unlocked while the others still wait for their turn.
fn during_recovery(session: &Session) -> Result<Option<Refusal>, ShownError> {
    let set_aside = &session.state.node.data.set_aside;
    let run = load_all(&session.options.runs()?)?.into_iter().find(|run| {
        run.is_unfinished()
            && recovery::is_recovery(run)
            && set_aside.iter().any(|path| path.ends_with(&run.stamp))
    });
    Ok(run.map(|run| {
        Refusal::new(
            RefusalId::Unfinished,
            "the recovery of this cluster is not finished",
            "resume it first",
        )
        .with([format!("kubectl etcd-replace resume {}", run.run)])
    }))
}

/// While anything is unfinished or not well, its old data may still be needed.
fn not_yet(session: &Session) -> Option<Refusal> {
    let name = &session.state.target.name;
    if session.unfinished.is_some() || session.state.node.lock.is_some() {
        return Some(
            Refusal::new(
                RefusalId::Unfinished,
                format!("the replacement of \"{name}\" is not finished"),
                "finish it first",
            )
            .with([session.options.resume_command(name)]),
        );
    }
    let healthy = session
        .state
        .target_health()
        .is_some_and(|h| h.is_healthy());
    (!healthy).then(|| {
        Refusal::new(
            RefusalId::NotHealthy,
            format!("member \"{name}\" is not healthy: its old data may still be needed"),
            "run `kubectl etcd-health` and fix the member first",
        )
        .with([session.options.health_command()])
    })
}

async fn agrees(printer: Printer, leftover: &Leftover) -> Result<bool, ShownError> {
    if !io::stdin().is_terminal() {
        return Ok(false);
    }
    printer.note(&format!(
        "to remove {} {} permanently, type that name (anything else keeps it):",
        leftover.what, leftover.name
    ));
    Ok(typed().await?.trim() == leftover.name)
}
