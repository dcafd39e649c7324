// SPDX-License-Identifier: Apache-2.0
//! Runs a rehearsal: a replacement or a recovery on a disposable cluster in the local Docker
//! engine. The cluster is removed afterwards. `--keep` keeps it even if the operation is refused or fails,
//! but not after a signal or an error of the rehearsal itself.

use std::path::{Path, PathBuf};
use std::time::Instant;

use ::rehearsal::{
    ClusterSpec, Rehearsal, RehearsalDirectory, RehearsalOptions, Report, disable_restarts,
    leftovers, new_id, removal_commands, remove as remove_all,
};
use base::error::ShownError;
use base::plugin::Plugin;
use cli::output::Printer;
use cli::system::shutdown_signal;
use cluster::access::args::DockerHostArg;
use docker_client::Engine;
use engine::run::execute;
use engine::{Operation, Preview, output};
use operations::recover::{Choices, Recovery};
use operations::replace::Replacement;

use crate::exit;
use crate::show::{self, Format};

pub struct RehearsalSetup {
    pub engine: Engine,
    pub address: DockerHostArg,
    /// The parent directory of all rehearsals.
    pub root: PathBuf,
    pub keep: bool,
    /// The restore tool for `--lost-quorum`.
    pub etcdutl: Option<PathBuf>,
    pub output: Format,
    pub printer: Printer,
}

/// Runs a rehearsal and returns the exit code.
pub async fn run_and_clean_up(
    setup: &RehearsalSetup,
    spec: ClusterSpec,
    options: RehearsalOptions,
) -> Result<u8, ShownError> {
    let printer = setup.printer;
    // This contacts the engine first, so nothing is created if it is unreachable.
    remove_abandoned(setup).await?;
    let id = new_id();
    let folder = RehearsalDirectory::create(&setup.root, &id, setup.engine.host())?;
    // `ending` is `None` if a signal interrupted the rehearsal.
    let ending = tokio::select! {
        ending = rehearse(setup, &folder, &id, spec, options) => Some(ending),
        () = shutdown_signal() => None,
    };
    if setup.keep && matches!(ending, Some(Ok(_))) {
        folder.mark_kept()?;
        drop(folder); // This releases the directory's lock.
        let host = setup.engine.host();
        let remove = Plugin::Replace.line(&format!("rehearse --on {host} --remove {id}"));
        setup.printer.note(&format!(
            "the cluster is kept: see it with `docker -H {host} ps -a --filter label=io.kubectl-etcd.rehearsal={id}`, remove it with `{remove}`"
        ));
        if let Err(error) = disable_restarts(&setup.engine, &id).await {
            let text = format!("its members may come back when the engine starts again: {error}");
            printer.warning(&text);
        }
    } else {
        if ending.is_none() {
            printer.note("stopped: removing the rehearsal's cluster");
        }
        tokio::select! {
            done = tear_down(setup, folder, &id) => done?,
            () = shutdown_signal() => {
                printer.warning("the cleanup is incomplete; the next rehearsal will finish it");
            }
        }
    }
    match ending {
        Some(Ok(Ending::Replaced(mut report))) => {
            report.kept = setup.keep;
            show::print_rehearsal(printer, setup.output, &report)?;
            Ok(exit::DONE)
        }
        Some(Ok(Ending::Printed(code))) => Ok(code),
        Some(Err(error)) => Err(error),
        None => Ok(exit::STOPPED),
    }
}

enum Ending {
    Replaced(Box<Report>),
    /// The exit code of a rehearsal that has already printed its result.
    Printed(u8),
}

/// Creates and corrupts the cluster, then replaces a member or, with `--lost-quorum`, recovers it.
async fn rehearse(
    setup: &RehearsalSetup,
    folder: &RehearsalDirectory,
    id: &str,
    spec: ClusterSpec,
    options: RehearsalOptions,
) -> Result<Ending, ShownError> {
    let printer = setup.printer;
    let docker = (&setup.engine, setup.address.clone());
    let lost_quorum = options.lost_quorum;
    let rehearsal = Rehearsal::prepare(folder, id, docker, spec, options, printer).await?;
    if lost_quorum {
        let code = Box::pin(recover(setup, &rehearsal)).await?;
        return Ok(Ending::Printed(code));
    }
    let began = Instant::now();
    let mut replacement =
        Replacement::open(rehearsal.environment(printer), &rehearsal.target_member()).await?;
    if let Err(code) = run_operation(setup, &mut replacement).await {
        return Ok(Ending::Printed(code));
    }
    let report = rehearsal.report(&replacement.context.run(), began.elapsed())?;
    Ok(Ending::Replaced(Box::new(report)))
}

/// Recovers the cluster, checks that no acknowledged write was lost, and returns the exit code.
async fn recover(setup: &RehearsalSetup, rehearsal: &Rehearsal) -> Result<u8, ShownError> {
    let (printer, began) = (setup.printer, Instant::now());
    let choices = Choices {
        etcdutl: setup.etcdutl.clone(),
        ..Choices::default()
    };
    let mut recovery = Recovery::open(rehearsal.environment(printer), choices).await?;
    let mut report = match run_operation(setup, &mut recovery).await {
        Ok(report) => report,
        Err(code) => return Ok(code),
    };
    let keys = rehearsal.verify_writes().await?;
    report.next = vec![format!(
        "All {keys} acknowledged keys were found in the recovered cluster."
    )];
    output::print_report(printer, setup.output, &report, began.elapsed())?;
    Ok(exit::DONE)
}

/// Runs an operation without a confirmation and without advice on resuming it. The error is the exit code.
async fn run_operation(
    setup: &RehearsalSetup,
    operation: &mut impl Operation,
) -> Result<engine::Report, u8> {
    let plan = Preview::for_operation(operation);
    if setup.output == Format::Text {
        output::print_plan(setup.printer, &plan);
    }
    output::print_refusals(
        setup.printer,
        &operation.context().options,
        &plan.summary.refusals,
    );
    if plan.is_refused() {
        return Err(exit::REFUSED);
    }
    let result = execute(operation).await;
    result.map_err(|halt| halt.print(operation.context()))
}

/// Announces and removes the leftovers of killed rehearsals.
async fn remove_abandoned(setup: &RehearsalSetup) -> Result<(), ShownError> {
    let (engine, printer) = (&setup.engine, setup.printer);
    let rehearsals = leftovers(engine, &setup.root).await?;
    for id in rehearsals.ended {
        // Another process may have locked the directory since it was listed.
        let Ok(folder) = RehearsalDirectory::lock_existing(&setup.root, &id) else {
            continue;
        };
        printer.warning(&format!(
            "the rehearsal {id} was killed before it cleaned up; removing its cluster first"
        ));
        tear_down(setup, folder, &id).await?;
    }
    for id in rehearsals.kept {
        printer.note(&format!(
            "the rehearsal {id} was kept: remove it with `{}`",
            Plugin::Replace.line(&format!("rehearse --on {} --remove {id}", engine.host()))
        ));
    }
    for id in rehearsals.unknown {
        printer.warning(&format!(
            "the rehearsal {id} on {} was not started by you on this machine, and is left alone",
            engine.host()
        ));
        for command in removal_commands(engine, &id) {
            printer.note(&format!("  if nobody uses it: `{command}`"));
        }
    }
    Ok(())
}

async fn tear_down(
    setup: &RehearsalSetup,
    folder: RehearsalDirectory,
    id: &str,
) -> Result<(), ShownError> {
    // A helper container that is still running keeps its volume in use.
    crate::helpers::remove_helpers(setup.printer).await;
    let removed = remove_all(&setup.engine, id).await?;
    folder.remove()?;
    if removed.count() > 0 {
        setup.printer.note(&format!("removed {removed}"));
    }
    Ok(())
}

/// Removes a kept rehearsal, for `--remove ID`.
pub async fn remove(
    engine: &Engine,
    root: &Path,
    id: &str,
    printer: Printer,
) -> Result<u8, ShownError> {
    let rehearsals = leftovers(engine, root).await?;
    let mut removable = rehearsals.kept.iter().chain(&rehearsals.ended);
    if !removable.any(|known| known == id) {
        let mut error = ShownError::usage(format!("no rehearsal \"{id}\" of yours is kept here"));
        if !rehearsals.kept.is_empty() {
            let kept: Vec<&str> = rehearsals.kept.iter().map(String::as_str).collect();
            error = error.with_hint(format!("kept are: {}", kept.join(", ")));
        }
        return Err(error);
    }
    let folder = RehearsalDirectory::lock_existing(root, id)?;
    let removed = remove_all(engine, id).await?;
    folder.remove()?;
    printer.data(&format!("removed the rehearsal {id}: {removed}"));
    Ok(exit::DONE)
}
