// SPDX-License-Identifier: Apache-2.0

//! Carrying out, with Ctrl-C listened to; and what is said at the end.

use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::time::Instant;

use base::error::ShownError;
use cli::output::{Printer, Style};
use cli::system::stopped;
use replacement::journal::{load_all, runs_folder};
use replacement::refusals::RefusalId;
use replacement::run::{Context, Ended, StopFlag, execute};
use replacement::session::Session;
use replacement::state::ReplacementState;
use replacement::steps::{StepFailure, StepId};

use crate::interrupt::typed;
use crate::{exit, show};

/// How the person agreed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    /// Yes.
    Given,
    /// No terminal to ask on.
    NotAsked,
    /// Another word was typed.
    Denied,
}

/// Asks once: the member's name has to be typed.
pub async fn ask(printer: Printer, member: &str) -> Result<Consent, ShownError> {
    if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
        return Ok(Consent::NotAsked);
    }
    printer.note(&format!(
        "Type the member's name ({}) to continue:",
        Style::Heading.paint(member)
    ));
    // Where no name is known, an empty line must not be an answer.
    Ok(if !member.is_empty() && typed().await?.trim() == member {
        Consent::Given
    } else {
        Consent::Denied
    })
}

/// Lets `work` be done on an open journal while Ctrl-C is listened to; `None` where it was pressed
/// twice.
pub async fn with_context<T>(
    session: &Session,
    printer: Printer,
    named: &str,
    work: impl AsyncFnOnce(&mut Context<'_>) -> T,
) -> Result<Option<T>, ShownError> {
    let stop = StopFlag::default();
    let twice = async {
        stopped().await;
        stop.stop();
        printer.warning("stopping after the current operation; press Ctrl-C again to stop now");
        stopped().await;
    };
    tokio::select! {
        done = session.with_context(printer, named, stop.clone(), work) => Ok(Some(done?)),
        () = twice => Ok(None),
    }
}

/// Carries the plan out; returns the exit code.
pub async fn carry_out(session: &Session, printer: Printer, named: &str) -> Result<u8, ShownError> {
    let began = Instant::now();
    let done = with_context(
        session,
        printer,
        named,
        async |context: &mut Context<'_>| {
            let done = execute(context).await;
            (
                done,
                context.facts.snapshot.clone(),
                context.api_server.clone(),
                context.state.clone(),
            )
        },
    )
    .await?;
    match done {
        None => {
            say_resume(session, printer);
            Ok(exit::STOPPED)
        }
        Some((Ok(()), snapshot, api_server, end)) => {
            report(session, printer, began, snapshot, api_server, &end)?;
            Ok(exit::DONE)
        }
        Some((Err(ended), ..)) => Ok(failed(session, printer, ended)),
    }
}

/// Says what went wrong; returns the exit code.
pub fn failed(session: &Session, printer: Printer, ended: Ended) -> u8 {
    let step = ended.step;
    match ended.failure {
        StepFailure::Refused(refusals) => {
            show::refusals(printer, &refusals);
            if ended.is_as_before {
                printer.note("nothing was changed: the member is back in its previous state");
            } else {
                say_resume(session, printer);
            }
            exit::REFUSED
        }
        StepFailure::Failed(error) => {
            say_failed(printer, step, &error);
            say_resume(session, printer);
            exit::FAILED
        }
        // Another process may be at work: its hint says when to go on.
        StepFailure::LockLost(error) => {
            say_failed(printer, step, &error);
            exit::FAILED
        }
        StepFailure::Stopped => {
            printer.note(&format!("stopped before the end of the step \"{step}\""));
            say_resume(session, printer);
            exit::STOPPED
        }
    }
}

fn say_failed(printer: Printer, step: StepId, error: &ShownError) {
    let mut shown = ShownError::failed(format!("{step}: {}", error.message()));
    for cause in error.causes() {
        shown = shown.caused_by(cause);
    }
    for hint in error.hints() {
        shown = shown.hinted(hint.clone());
    }
    printer.error(&shown);
}

/// Prints how to continue. A rollback is offered only while it can still restore the old member.
pub fn say_resume(session: &Session, printer: Printer) {
    let (name, options) = (&session.state.target.name, &session.options);
    let mut text = format!(
        "the replacement of \"{name}\" is not finished. To resume it:\n  {}",
        options.resume_command(name)
    );
    let runs = options
        .runs()
        .and_then(|runs| load_all(&runs))
        .unwrap_or_default();
    if !runs
        .iter()
        .any(|run| run.run == session.run && run.furthest > Some(StepId::Remove))
    {
        text += &format!("\nTo roll it back:\n  {}", options.rollback_command(name));
    }
    printer.warning(&text);
}

/// Shows what stands against it, and where a run is unfinished, how that one goes on: its member may still be
/// stopped. Returns the exit code.
pub fn refused(session: &Session, printer: Printer) -> u8 {
    if session.unfinished.is_some() {
        say_resume(session, printer);
    }
    exit::REFUSED
}

/// The other members that are unhealthy at the end, or that `--also-remove` removed.
fn still_broken(session: &Session, end: &ReplacementState) -> Vec<String> {
    let (mut others, healthy) = (session.state.others(), end.survivors());
    others.retain(|member| healthy.iter().all(|other| other.id() != member.id()));
    others.iter().map(|m| m.label().to_owned()).collect()
}

fn report(
    session: &Session,
    printer: Printer,
    began: Instant,
    snapshot: Option<PathBuf>,
    api_server: Option<Result<String, String>>,
    end: &ReplacementState,
) -> Result<(), ShownError> {
    let broken = still_broken(session, end);
    // RKE2 and k3s join under a new name.
    let name = end.entry().map_or(&end.target.name, |entry| &entry.name);
    let runs = load_all(&runs_folder()?)?;
    let run = runs.iter().find(|run| run.run == session.run);
    // Who went on without a comparison may not have got one at the end, either.
    let same_data = if session.options.overrides(RefusalId::HashUnknown) {
        ""
    } else {
        " and holds the same data"
    };
    let who = if broken.is_empty() {
        "every member"
    } else {
        "the new member"
    };
    let mut text = format!(
        "{} member \"{}\" in {:.1} s: {who} is healthy{same_data}\n",
        Style::Good.paint("replaced"),
        session.state.target.name,
        began.elapsed().as_secs_f64()
    );
    if *name != session.state.target.name {
        text += &format!("  new name: {name}\n");
    }
    if let Some(run) = run {
        if let (Some(old), Some(new)) = (run.old_id, end.entry().map(|entry| entry.id)) {
            text.push_str(&format!("  old id {old}, new id {new}\n"));
        }
        for (_, to) in &run.set_aside {
            text.push_str(&format!("  set aside in {}: {to}\n", session.place()));
        }
        text.push_str(&format!("  journal: {}\n", run.folder.display()));
    }
    if let Some(snapshot) = snapshot {
        text.push_str(&format!("  snapshot: {}\n", snapshot.display()));
    }
    if let Some(Ok(said)) = &api_server {
        text.push_str(&format!("  {said}\n"));
    }
    text.push_str(&format!(
        "To delete the old data once you no longer need it:\n  {}",
        session.options.cleanup_command(name)
    ));
    if !broken.is_empty() {
        text += &format!(
            "\n\nStill to repair: {}. For the next step, run:\n  {}",
            broken.join(", "),
            session.options.health_command()
        );
    }
    printer.text(&text);
    if let Some(Err(said)) = api_server {
        printer.warning(&said);
    }
    Ok(())
}
