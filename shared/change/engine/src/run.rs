// SPDX-License-Identifier: Apache-2.0

//! Executes an operation's steps and records them in the journal. A *run* is one such execution. It holds two
//! locks: a file on the member's node, and a leased key in etcd.

use std::rc::Rc;

use base::error::ShownError;

use crate::{Failure, Operation, Report, Step, StepId, changes, output};
use journal::{Event, Outcome};

/// Why a run stopped before its end.
#[derive(Debug)]
pub struct Halt {
    /// `None` if no step was running.
    pub step: Option<StepId>,
    pub failure: Failure,
}

impl<E: Into<Failure>> From<E> for Halt {
    fn from(error: E) -> Self {
        Self {
            step: None,
            failure: error.into(),
        }
    }
}

/// Executes every step that is not done. After a refusal, the previous state is restored if possible.
pub async fn execute<O: Operation>(operation: &mut O) -> Result<Report, Halt> {
    with_journal(operation, async |operation| {
        let mut position = 0;
        // The steps are listed again each time, because one step can change those that follow.
        while let Some(step) = operation.steps().into_iter().nth(position) {
            position += 1;
            if !step.is_done(operation)
                && let Err(failure) = run_step(operation, step.as_ref()).await
            {
                let failure = after_failure(operation, failure).await;
                let step = Some(step.id());
                return Err(Halt { step, failure });
            }
        }
        let report = operation.report()?;
        let context = operation.context();
        if context.is_locked() {
            // `finish` removes the node's lock file and run record. That must not happen if
            // another process has taken them over.
            context.check_lock_not_lost().await?;
        }
        finish(operation, report.outcome).await?;
        Ok(report)
    })
    .await
}

/// Undoes an unfinished run as far as possible, and returns a sentence about the result.
pub async fn roll_back<O: Operation>(operation: &mut O) -> Result<String, Halt> {
    with_journal(operation, async |operation| {
        match operation.roll_back().await {
            Ok((outcome, sentence)) => {
                finish(operation, outcome).await?;
                Ok(sentence)
            }
            Err(failure) => {
                // Keep the lock file. Release the lock in etcd, which would only delay the next command.
                if operation.context().is_locked() {
                    let _ = operation.context().release_etcd_lock().await;
                }
                Err(failure.into())
            }
        }
    })
    .await
}

/// Opens the journal, then renews the lock in etcd and prints progress while `work` runs.
async fn with_journal<O: Operation, T>(
    operation: &mut O,
    work: impl AsyncFnOnce(&mut O) -> Result<T, Halt>,
) -> Result<T, Halt> {
    begin(operation)?;
    let context = operation.context();
    let (lease, cluster) = (Rc::clone(&context.lease), Rc::clone(&context.cluster));
    let (progress, printer) = (Rc::clone(&context.progress), context.printer);
    let is_nested = context.is_nested();
    let result = tokio::select! {
        result = Box::pin(work(operation)) => result,
        never = lease.keep_alive(&cluster) => never,
        // The outer run already reports the waits of a nested one.
        never = progress.report_waits(printer), if !is_nested => never,
    };
    if result.is_err() {
        Box::pin(operation.context().unlock_nodes()).await;
    }
    result
}

/// Opens the journal, lets the operation save its own records, and then records the start.
fn begin<O: Operation>(operation: &mut O) -> Result<(), ShownError> {
    operation.context_mut().open_journal()?;
    let steps = operation.steps();
    let interrupts = steps
        .iter()
        .any(|it| it.id().interrupts_member() && !it.is_done(operation));
    operation.context_mut().interrupts_members = interrupts;
    let first_step = StepId::Observe;
    operation.checkpoint(first_step)?;
    operation.context().begin()
}

/// Runs one step between its `Step` and `Done` events. A failed step gets no `Done`.
async fn run_step<O: Operation>(operation: &mut O, step: &dyn Step<O>) -> Result<(), Failure> {
    let (id, member) = (step.id(), step.member());
    operation.context().check_stop()?;
    operation.checkpoint(id)?;
    operation.context().write_event(Event::Step {
        step: id,
        member: member.clone(),
    })?;
    operation.context().progress.begin(id, member.clone());
    // If the step is refused, `may_have_changed` decides whether it is listed among the changes made.
    // `check_before_change` sets it, but needs a running cluster. Without one, assume that each step changes
    // something.
    let context = operation.context();
    let stops_cluster = context.run().operation.stops_cluster();
    context.may_have_changed.set(stops_cluster);
    let name = member.as_ref().map(|name| format!(" on {name}"));
    let timer = base::log::Timer::start(format!("step {id}{}", name.unwrap_or_default()));
    let result = step.run(operation).await;
    timer.end(match &result {
        Ok(()) => "done",
        Err(Failure::Refused(_)) => "refused",
        Err(_) => "failed",
    });
    let context = operation.context();
    let done_line = context.progress.end(context.run().operation);
    result?;
    context.write_event(Event::Done { step: id, member })?;
    done_line.inspect(|line| context.note(line));
    Ok(())
}

/// Undoes a refused run if possible, and returns the failure to report.
async fn after_failure<O: Operation>(operation: &mut O, mut failure: Failure) -> Failure {
    if let Failure::Refused(refusals) = &failure
        && let Err(undo_failure) = undo_and_finish(operation).await
    {
        // The failure to undo is returned instead of the refusal, so the refusal must be printed here.
        let context = operation.context();
        output::print_refusals(context.printer, &context.options, refusals);
        changes::print_before_refusal(context);
        failure = undo_failure;
    }
    let context = operation.context_mut();
    context.explain_if_quorum_lost(failure).await
}

async fn undo_and_finish<O: Operation>(operation: &mut O) -> Result<(), Failure> {
    match operation.undo_refused().await? {
        Some(outcome) => finish(operation, outcome).await,
        None => Ok(()),
    }
}

async fn finish<O: Operation>(operation: &mut O, outcome: Outcome) -> Result<(), Failure> {
    let context = operation.context_mut();
    context.unlock().await?;
    // A finished run cannot be resumed, so nothing would remove the files that a kill left after this.
    Box::pin(context.unlock_nodes()).await;
    Ok(context.write_event(Event::Finished { outcome })?)
}
