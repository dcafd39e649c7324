// SPDX-License-Identifier: Apache-2.0

//! Cleans up after an interrupted `--recreate`, before the next one begins. Its *leftovers* are the renamed
//! old container, or a new one that was never started. Each records when and on which machine the run began.

use base::error::ShownError;
use cli::output::Printer;
use containers::recreate::{
    Cancellation, Leftover, Resolution, choose_resolution, final_old_name, leftovers, recover,
    refuse_last_copy,
};
use docker_client::Engine;

use crate::args::Cli;
use crate::{ask, container_lock};

/// Restores the old container of an interrupted run, unless the new one works. Returns whether the new
/// container stays, in which case that run's change is complete.
pub async fn recover_interrupted_run(
    engine: &Engine,
    name: &str,
    cli: &Cli,
    printer: Printer,
    stop: &Cancellation,
) -> Result<bool, ShownError> {
    let leftover_containers = leftovers(engine, name).await?;
    // The old container is listed first if it is left, so the first leftover decides what to do.
    let Some(main_leftover) = leftover_containers.first() else {
        return Ok(false);
    };
    let mut keeps_new_container = false;
    let is_remote = leftover_containers.iter().any(|leftover| {
        let (_, machine_id) = leftover.stamp_and_machine();
        machine_id != container_lock::local_machine_id()
    });
    let (started_at, _) = main_leftover.stamp_and_machine();
    // Only the user knows whether a run on another machine has ended. For a run on this machine, holding the
    // container's lock proves that it has.
    if is_remote && cli.act.yes && !cli.act.take_over {
        return Err(ShownError::refused(format!(
            "a run for \"{name}\" that began at {started_at} on another machine may still be in progress"
        ))
        .with_hint(
            "if you are sure that it has stopped, add `--take-over`, or omit `--yes` to confirm interactively",
        ));
    }
    let machine_suffix = if is_remote { " on another machine" } else { "" };
    let run_description = format!(
        "an earlier run for \"{name}\", started at {started_at}{machine_suffix}, did not finish"
    );
    let mut question = is_remote.then_some("Has the run on the other machine stopped?");
    match main_leftover {
        Leftover::UnstartedNew(_) => {
            // If the original is gone, only this container still holds its volumes and must stay.
            refuse_last_copy(engine, name, &leftover_containers).await?;
            printer.note(&format!(
                "{run_description}: removing the container that it created and never started"
            ));
        }
        Leftover::OldContainer(old) => match choose_resolution(engine, old).await? {
            Resolution::RollBack => {
                printer.note(&format!(
                    "{run_description}: the old container will be restored first"
                ));
                question = Some("Restore it?");
            }
            Resolution::Complete => {
                keeps_new_container = true;
                printer.note(&format!(
                    "{run_description}, and the current container is left running; the old one is stopped and kept as \"{}\"",
                    final_old_name(&old.name, &old.time)
                ));
            }
        },
    }
    if let Some(question) = question.filter(|_| !cli.act.yes) {
        ask::confirm(question, printer, stop).await?;
    }
    recover(engine, &leftover_containers).await?;
    Ok(keeps_new_container)
}
