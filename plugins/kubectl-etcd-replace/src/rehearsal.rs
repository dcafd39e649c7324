// SPDX-License-Identifier: Apache-2.0

//! A rehearsal from its beginning to the removal of everything that it made, whatever happens in
//! between.

use std::path::{Path, PathBuf};
use std::time::Instant;

use base::error::ShownError;
use cli::invocation::in_own_words;
use cli::output::Printer;
use cli::system::stopped;
use cluster::access::args::DockerHostArg;
use containers::docker::Engine;
use recovery::{Choices, Recovery};
use replacement::plan::plan;
use replacement::rehearse::{
    Folder, Likeness, Rehearsal, Report, Wishes, leftovers, new_id, remove as remove_all,
    remove_by_hand, stay_down,
};
use replacement::run::{Context, Ended, StopFlag, execute};
use replacement::session::Opened;
use replacement::steps::StepFailure;

use crate::exit;
use crate::recovery_text;
use crate::show::{self, Format};

/// Where a rehearsal is held and how it is shown.
pub struct Stage {
    /// The engine.
    pub engine: Engine,
    /// Its address.
    pub address: DockerHostArg,
    /// The folder of all rehearsals.
    pub root: PathBuf,
    /// Keep the cluster.
    pub keep: bool,
    /// The restore tool for `--lost-quorum`.
    pub etcdutl: Option<PathBuf>,
    /// How the result is shown.
    pub output: Format,
    /// The terminal.
    pub printer: Printer,
}

/// Holds a rehearsal; returns the exit code.
pub async fn hold(stage: &Stage, like: Likeness, wishes: Wishes) -> Result<u8, ShownError> {
    let printer = stage.printer;
    // Asked first: without an engine nothing is made.
    sweep(stage).await?;
    let id = new_id();
    let folder = Folder::make(&stage.root, &id, stage.engine.host())?;
    let held = tokio::select! {
        held = act(stage, &folder, &id, like, wishes) => Some(held),
        () = stopped() => None,
    };
    let code = match &held {
        Some(Ok(Act::Played(_))) => exit::DONE,
        Some(Ok(Act::Ended(code))) => *code,
        Some(Err(error)) => exit::of_error(error.kind()),
        None => exit::STOPPED,
    };
    if stage.keep && held.is_some() && !matches!(held, Some(Err(_))) {
        folder.keep()?;
        drop(folder);
        say_kept(stage, &id);
        if let Err(error) = stay_down(&stage.engine, &id).await {
            let text = format!("its members may come back when the engine starts again: {error}");
            printer.warning(&text);
        }
    } else {
        if held.is_none() {
            printer.note("stopped: removing the rehearsal's cluster");
        }
        tokio::select! {
            done = tear_down(stage, folder, &id) => done?,
            () = stopped() => {
                printer.warning("the cleanup is incomplete; the next rehearsal will finish it");
            }
        }
    }
    match held {
        Some(Ok(Act::Played(mut report))) => {
            report.kept = stage.keep;
            show::rehearsal(printer, stage.output, &report)?;
            Ok(code)
        }
        Some(Err(error)) => Err(error),
        _ => Ok(code),
    }
}

/// How far it went.
enum Act {
    /// To its end.
    Played(Box<Report>),
    /// It has already printed its result.
    Ended(u8),
}

async fn act(
    stage: &Stage,
    folder: &Folder,
    id: &str,
    like: Likeness,
    wishes: Wishes,
) -> Result<Act, ShownError> {
    let printer = stage.printer;
    let on = (&stage.engine, stage.address.clone());
    let lost_quorum = wishes.lost_quorum;
    let rehearsal = Rehearsal::prepare(folder, id, on, like, wishes, printer).await?;
    if lost_quorum {
        return Box::pin(recover(stage, &rehearsal)).await.map(Act::Ended);
    }
    let began = Instant::now();
    let session = match rehearsal.open().await? {
        Opened::Ready(session) => session,
        Opened::Refused(refusal) => {
            show::refusals(printer, &[refusal]);
            return Ok(Act::Ended(exit::REFUSED));
        }
    };
    let plan = plan(
        &session.state,
        &session.facts,
        &session.options,
        session.node.as_ref(),
    );
    if stage.output == Format::Text {
        printer.data(&in_own_words(&show::plan_text(&plan, printer)));
    }
    show::refusals(printer, &plan.refusals);
    if plan.is_refused() {
        return Ok(Act::Ended(exit::REFUSED));
    }
    let member = rehearsal.member();
    let done = session
        .with_context(
            printer,
            &member,
            StopFlag::default(),
            async |context: &mut Context<'_>| execute(context).await,
        )
        .await?;
    match done {
        Ok(()) => Ok(Act::Played(Box::new(
            rehearsal.report(&session, began.elapsed())?,
        ))),
        Err(ended) => failed(printer, ended),
    }
}

async fn recover(stage: &Stage, rehearsal: &Rehearsal) -> Result<u8, ShownError> {
    let (printer, (options, settings)) = (stage.printer, rehearsal.access());
    let choices = Choices {
        etcdutl: stage.etcdutl.clone(),
        ..Choices::default()
    };
    let mut recovery = Recovery::new(choices, options, settings, printer).await?;
    let plan = recovery.plan().await?;
    if stage.output == Format::Text {
        printer.text(&recovery_text::plan(&plan, printer));
    }
    let report = match recovery.execute(&plan).await {
        Ok(report) => report,
        Err(failure) => return Ok(recovery_text::failure(failure, printer)),
    };
    let keys = rehearsal.verify_writes().await?;
    match stage.output {
        Format::Text => printer.text(&format!(
            "{}\n\nAll {keys} acknowledged keys were found in the recovered cluster.",
            recovery_text::summary(&report)
        )),
        format => show::data(printer, format, &report)?,
    }
    Ok(exit::DONE)
}

fn failed(printer: Printer, ended: Ended) -> Result<Act, ShownError> {
    match ended.failure {
        StepFailure::Refused(refusals) => {
            show::refusals(printer, &refusals);
            Ok(Act::Ended(exit::REFUSED))
        }
        StepFailure::Failed(error) | StepFailure::LockLost(error) => {
            let step = ended.step;
            let mut shown = ShownError::failed(format!("{step}: {}", error.message()));
            for cause in error.causes() {
                shown = shown.caused_by(cause);
            }
            Err(shown)
        }
        StepFailure::Stopped => Ok(Act::Ended(exit::STOPPED)),
    }
}

/// Removes what killed rehearsals left, after saying so.
async fn sweep(stage: &Stage) -> Result<(), ShownError> {
    let (engine, printer) = (&stage.engine, stage.printer);
    let found = leftovers(engine, &stage.root).await?;
    for id in found.ended {
        // It may have been taken by another process meanwhile.
        let Ok(folder) = Folder::take(&stage.root, &id) else {
            continue;
        };
        printer.warning(&format!(
            "the rehearsal {id} was killed before it cleaned up; removing its cluster first"
        ));
        tear_down(stage, folder, &id).await?;
    }
    for id in found.kept {
        printer.note(&format!(
            "the rehearsal {id} was kept: remove it with `kubectl etcd-replace rehearse --on {} --remove {id}`",
            engine.host()
        ));
    }
    for id in found.unknown {
        printer.warning(&format!(
            "the rehearsal {id} on {} was not started by you on this machine, and is left alone",
            engine.host()
        ));
        for command in remove_by_hand(engine, &id) {
            printer.note(&format!("  if nobody uses it: `{command}`"));
        }
    }
    Ok(())
}

async fn tear_down(stage: &Stage, folder: Folder, id: &str) -> Result<(), ShownError> {
    // A helper container that is still running keeps its volume in use.
    crate::interrupt::tidy_up(stage.printer).await;
    let removed = remove_all(&stage.engine, id).await?;
    folder.remove()?;
    if removed.count() > 0 {
        stage.printer.note(&format!("removed {removed}"));
    }
    Ok(())
}

fn say_kept(stage: &Stage, id: &str) {
    let host = stage.engine.host();
    stage.printer.note(&format!(
        "the cluster is kept: see it with `docker -H {host} ps -a --filter label=io.kubectl-etcd.rehearsal={id}`, remove it with `kubectl etcd-replace rehearse --on {host} --remove {id}`"
    ));
}

/// `--remove ID`.
pub async fn remove(
    engine: &Engine,
    root: &Path,
    id: &str,
    printer: Printer,
) -> Result<u8, ShownError> {
    let found = leftovers(engine, root).await?;
    if !found
        .kept
        .iter()
        .chain(&found.ended)
        .any(|known| known == id)
    {
        let known: Vec<&str> = found.kept.iter().map(String::as_str).collect();
        let error = ShownError::usage(format!("no rehearsal \"{id}\" of yours is kept here"));
        return Err(if known.is_empty() {
            error
        } else {
            error.hinted(format!("kept are: {}", known.join(", ")))
        });
    }
    let folder = Folder::take(root, id)?;
    let removed = remove_all(engine, id).await?;
    folder.remove()?;
    printer.data(&format!("removed the rehearsal {id}: {removed}"));
    Ok(exit::DONE)
}
