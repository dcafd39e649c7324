// SPDX-License-Identifier: Apache-2.0

//! What an earlier `--recreate` left when it broke off.

use base::error::ShownError;
use cli::output::Printer;
use containers::docker::recreate::{
    Ending, Leftover, Stop, ending, kept_name, leftovers, next_name, recover,
};
use containers::docker::{Engine, EngineError};

use crate::args::Cli;
use crate::{alone, ask};

/// An earlier run that broke off is ended first: the old container goes back to its place, unless the
/// new one serves. Tells whether that one stays: then the earlier run's change is made.
pub async fn put_right(
    engine: &Engine,
    name: &str,
    cli: &Cli,
    printer: Printer,
    stop: &Stop,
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
    let place = if elsewhere {
        " on another machine, where it must be over"
    } else {
        ""
    };
    let run = format!("an earlier run for \"{name}\", begun at {time}{place}, broke off");
    let mut question = elsewhere.then_some("Is it over there?");
    match first {
        Leftover::Unused(_) => {
            refuse_the_last(engine, name, &left).await?;
            printer.note(&format!("{run}: removing what it left, which never ran"));
        }
        Leftover::InFlight(old) => match ending(engine, old).await? {
            Ending::Back => {
                printer.note(&format!("{run}: the old container is put back first"));
                question = Some("Put it back?");
            }
            Ending::Forward => {
                stays = true;
                printer.note(&format!(
                    "{run}, and the container that runs now stays; the old one is kept, stopped, as \"{}\"",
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

/// A container with `--rm` vanishes when its machine loses power, maybe before an earlier run had a
/// copy of it: then the successor that never ran is all that is left, and holds its volumes.
async fn refuse_the_last(engine: &Engine, name: &str, left: &[Leftover]) -> Result<(), ShownError> {
    let Some(Leftover::Unused(next)) = left.first() else {
        return Ok(());
    };
    let next = next_name(next);
    match engine.inspect_named(name).await {
        Ok(_) => Ok(()),
        Err(EngineError::NotFound { .. }) => Err(ShownError::refused(format!(
            "\"{name}\" is gone, and what an earlier run made to take its place never ran: \"{next}\""
        ))
        .hinted(format!(
            "look at it with `docker-inspect-run {next}`; `docker rename {next} {name}` and `docker start {name}` put it in its place"
        ))),
        Err(error) => Err(error.into()),
    }
}

/// A run that began on another machine may still be at work there: whether it is over only a
/// person knows. On this machine [`alone`] has said that it is.
fn refuse_unless_over(name: &str, time: &str, cli: &Cli) -> Result<(), ShownError> {
    if !cli.act.yes || cli.act.take_over {
        return Ok(());
    }
    Err(ShownError::refused(format!(
        "a run for \"{name}\" that began at {time} on another machine may still be at work there"
    ))
    .hinted("when it is surely over, add `--take-over`, or leave out `--yes` to be asked"))
}
