// SPDX-License-Identifier: Apache-2.0

//! Cleans up after an interrupted `--recreate`.

use base::error::ShownError;
use cli::output::Printer;
use containers::recreate::{
    Cancellation, Leftover, Resolution, kept_name, leftovers, recover, refuse_last_copy, resolution,
};
use docker_client::Engine;

use crate::args::Cli;
use crate::{alone, ask};

/// Restores the old container of an interrupted run, unless the new one works. Returns whether the new
/// container stays, in which case that run's change is complete.
pub async fn put_right(
    engine: &Engine,
    name: &str,
    cli: &Cli,
    printer: Printer,
    stop: &Cancellation,
) -> Result<bool, ShownError> {
    let left = leftovers(engine, name).await?;
    let Some(first) = left.first() else {
        return Ok(false);
    };
    let mut stays = false;
    let elsewhere = left
        .iter()
        .any(|one| one.begun().1 != alone::this_machine());
    let time = first.begun().0;
    if elsewhere {
        refuse_unless_over(name, time, cli)?;
    }
    let place = if elsewhere { " on another machine" } else { "" };
    let run = format!("an earlier run for \"{name}\", started at {time}{place}, did not finish");
    let mut question = elsewhere.then_some("Has the run on the other machine stopped?");
    match first {
        Leftover::Unused(_) => {
            refuse_last_copy(engine, name, &left).await?;
            printer.note(&format!(
                "{run}: removing the container that it created and never started"
            ));
        }
        Leftover::InFlight(old) => match resolution(engine, old).await? {
            Resolution::RollBack => {
                printer.note(&format!("{run}: the old container will be restored first"));
                question = Some("Restore it?");
            }
            Resolution::Complete => {
                stays = true;
                printer.note(&format!(
                    "{run}, and the current container is left running; the old one is stopped and kept as \"{}\"",
                    kept_name(&old.name, &old.time)
                ));
            }
        },
    }
    if let Some(question) = question.filter(|_| !cli.act.yes) {
        ask::confirm(question, printer, stop).await?;
    }
    recover(engine, &left).await?;
    Ok(stays)
}

/// Refuses if the run began on another machine, because only the user knows whether it has ended. On
/// this machine, the lock proves that it has.
fn refuse_unless_over(name: &str, time: &str, cli: &Cli) -> Result<(), ShownError> {
    if !cli.act.yes || cli.act.take_over {
        return Ok(());
    }
    Err(ShownError::refused(format!(
        "a run for \"{name}\" that began at {time} on another machine may still be in progress"
    ))
    .hinted(
        "if you are sure that it has stopped, add `--take-over`, or omit `--yes` to confirm interactively",
    ))
}
