// SPDX-License-Identifier: Apache-2.0

//! The commands that every operation supports. Each returns the exit code.

use std::time::Instant;

use base::error::{Kind, ShownError};
use base::human::human_time;
use cli::output::{Printer, Style};
use cli::system::{may_prompt, shutdown_signal};
use planner::{Refusal, RefusalId};

use crate::interrupt::read_line;
use crate::output::{self, Format};
use crate::run::{self, Halt};
use crate::{Context, Failure, Operation, Preview, Report, changes, exit};

/// The flags that decide how far [`start`] goes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mode {
    pub dry_run: bool,
    pub yes: bool,
    pub output: Format,
}

/// How an unfinished run is continued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continuation {
    Resume,
    RollBack { yes: bool },
}

/// Shows the plan, asks for confirmation and runs the operation. A plan without steps succeeds at once.
pub async fn start<O: Operation>(operation: &mut O, mode: Mode) -> Result<u8, ShownError> {
    let (context, mut plan) = (operation.context(), Preview::for_operation(operation));
    let (run, printer) = (context.run(), context.printer);
    if let Some(since) = run.begun_at.map(human_time) {
        printer.note(&format!(
            "resuming the unfinished {} that {} started at {since}",
            run.operation.noun(),
            run.who
        ));
    }
    // A plan that the user reads and confirms settles these doubts. `--yes` does not.
    let (mut no_lock, mut cache_doubt) = (None, None);
    if plan
        .summary
        .refusals
        .iter()
        .all(|it| it.override_flag.is_some())
    {
        no_lock = plan
            .lock_refusal()
            .filter(|it| !context.options.overrides(it.id));
    }
    if !plan.is_refused() && !plan.steps.is_empty() {
        cache_doubt = plan.scope.cache_doubt().filter(|_| !context.has_begun());
    }
    if mode.yes {
        cache_doubt.map_or(Ok(()), Err)?;
        plan.summary.refusals.extend(no_lock.take());
    } else {
        let doubts = no_lock.iter().map(|it| it.sentence.as_str());
        let doubts = doubts.chain(cache_doubt.iter().map(ShownError::message));
        plan.summary.notes.extend(doubts.map(|it| format!("{it}.")));
    }
    let runs_at_once = mode.yes && !mode.dry_run && !plan.is_refused() && !plan.steps.is_empty();
    match mode.output {
        // Steps that will not run would only hide the reason. A table shows what was found on each member.
        Format::Text if plan.is_refused() => {
            report_refusals(operation, &plan);
            let summary = &plan.summary;
            if !summary.table.rows.is_empty() || !summary.differences.is_empty() {
                plan.steps.clear();
                printer.note("\nThe refusal rests on these findings:");
                output::print_plan(printer, &plan);
            }
            if !context.has_begun() {
                printer.note("Nothing was changed.");
            }
            return Ok(exit::REFUSED);
        }
        Format::Text => {
            // Without the manual commands, the plan and the prompt fit on one screen.
            if !mode.dry_run {
                plan.steps.iter_mut().for_each(|step| step.commands.clear());
            }
            output::print_plan(printer, &plan);
        }
        // The report will follow, and it must be the only JSON or YAML document on stdout.
        _ if runs_at_once => {}
        format => output::print_data(printer, format, &plan)?,
    }
    if report_refusals(operation, &plan) {
        return Ok(exit::REFUSED);
    }
    if plan.steps.is_empty() {
        return Ok(exit::DONE);
    }
    let Preview { summary, .. } = &plan;
    if mode.dry_run {
        let command = match run.operation {
            // The user may have typed the `plan` command, which has no `--dry-run` to drop.
            crate::Kind::Replace | crate::Kind::Promote => {
                "the `node` command with the same arguments,"
            }
            _ => "the same command",
        };
        printer.note(&format!(
            "This dry run changed nothing. To carry it out, run {command} without `--dry-run`."
        ));
        return Ok(exit::PLANNED);
    }
    if !(mode.yes || confirm(context, &summary.title, &summary.confirmation).await?) {
        return Ok(exit::PLANNED);
    }
    let overridden = &mut operation.context_mut().options.choices.overridden;
    overridden.extend(no_lock.map(|it| it.id));
    execute(operation, mode.output).await
}

/// Continues an unfinished run, which the user has already confirmed.
pub async fn resume<O: Operation>(operation: &mut O) -> Result<u8, ShownError> {
    match report_refusals(operation, &Preview::for_operation(operation)) {
        true => Ok(exit::REFUSED),
        false => execute(operation, Format::Text).await,
    }
}

/// Why an operation did not finish. The reason has been printed.
pub struct Halted {
    pub exit_code: u8,
    pub refusals: Vec<Refusal>,
}

/// Runs an operation that the user has confirmed. Prints nothing to stdout. The choices of the refusals in `asked` are
/// not printed, because the caller turns them into a question.
pub async fn perform<O: Operation>(
    operation: &mut O,
    asked: &[RefusalId],
) -> Result<Report, Halted> {
    let mut halt = match interruptible(operation, run::execute).await {
        Ok(report) => return Ok(report),
        Err(halt) => halt,
    };
    let mut refusals = Vec::new();
    if let Failure::Refused(shown) = &mut halt.failure {
        refusals.clone_from(shown);
        for refusal in shown.iter_mut().filter(|it| asked.contains(&it.id)) {
            refusal.choices.clear();
        }
    }
    let exit_code = report_halt(operation, halt);
    Err(Halted {
        exit_code,
        refusals,
    })
}

/// Asks for confirmation unless `yes` is set, and then undoes an unfinished run.
pub async fn roll_back<O: Operation>(operation: &mut O, yes: bool) -> Result<u8, ShownError> {
    if let Some(refusal) = operation.rollback_refusal() {
        let halt = Failure::Refused(vec![refusal]).into();
        return Ok(report_halt(operation, halt));
    }
    let context = operation.context();
    let action = format!("roll back {}", context.run().title());
    let printer = context.printer;
    if let Some(scope) = context.cluster.scope() {
        printer.note(&format!("Cluster {}", scope.describe()));
    }
    if !(yes || confirm(context, &action, &operation.summary().confirmation).await?) {
        return Ok(exit::PLANNED);
    }
    match interruptible(operation, run::roll_back).await {
        Ok(sentence) => printer.data(&sentence),
        Err(halt) => return Ok(report_halt(operation, halt)),
    }
    Ok(exit::DONE)
}

/// Prints the plan's refusals, and returns whether any of them blocks the operation.
fn report_refusals(operation: &impl Operation, plan: &Preview) -> bool {
    let context = operation.context();
    output::print_refusals(context.printer, &context.options, &plan.summary.refusals);
    if plan.is_refused() && !advises_abandoning(context, &plan.summary.refusals) {
        suggest_resume(operation, /* is_too_late */ false);
    }
    plan.is_refused()
}

/// Asks the user to confirm `action` by typing `answer`. Returns false without a terminal.
pub async fn confirm(context: &Context, action: &str, answer: &str) -> Result<bool, ShownError> {
    let printer = context.printer;
    let unchanged = match context.has_begun() && context.run().is_unfinished() {
        true => "nothing more was changed, and the run is still unfinished",
        false => "nothing was changed",
    };
    ask(printer, action, answer, unchanged).await
}

/// Like [`confirm`]. `unchanged` says what is the case if the user does not confirm.
pub async fn ask(
    printer: Printer,
    action: &str,
    answer: &str,
    unchanged: &str,
) -> Result<bool, ShownError> {
    if !may_prompt() {
        printer.note(&format!(
            "{unchanged}. Without a terminal, confirm with `--yes`"
        ));
        return Ok(false);
    }
    printer.prompt(&format!(
        "To {action}, type {}: ",
        Style::Heading.paint(answer)
    ));
    // An empty line must not confirm the change of a member that has no name.
    let is_confirmed = read_line().await?.trim() == answer && !answer.is_empty();
    if !is_confirmed {
        printer.note(unchanged);
    }
    Ok(is_confirmed)
}

async fn execute<O: Operation>(operation: &mut O, format: Format) -> Result<u8, ShownError> {
    let began = Instant::now();
    let report = match perform(operation, &[]).await {
        Ok(report) => report,
        Err(halted) => return Ok(halted.exit_code),
    };
    let printer = operation.context().printer;
    output::print_report(printer, format, &report, began.elapsed())?;
    Ok(report.exit_code)
}

/// Runs `work`. The first Ctrl-C lets the current change finish. The second stops at once.
async fn interruptible<O: Operation, T>(
    operation: &mut O,
    work: impl AsyncFnOnce(&mut O) -> Result<T, Halt>,
) -> Result<T, Halt> {
    let context = operation.context();
    let (stop, printer) = (context.stop.clone(), context.printer);
    let second_interrupt = async {
        shutdown_signal().await;
        stop.stop();
        printer.warning("stopping after the current change; press Ctrl-C again to stop now");
        shutdown_signal().await;
    };
    tokio::select! {
        result = Box::pin(work(operation)) => result,
        () = second_interrupt => Err(Failure::Stopped.into()),
    }
}

/// Prints why a run stopped and how to continue, and returns the exit code.
fn report_halt(operation: &impl Operation, halt: Halt) -> u8 {
    let context = operation.context();
    let has_own_advice = match &halt.failure {
        Failure::LockLost(_) => true,
        Failure::Refused(refusals) => advises_abandoning(context, refusals),
        _ => false,
    };
    let was_step_refused = matches!(halt.failure, Failure::Refused(_)) && halt.step.is_some();
    let is_too_late = rules_out_rollback(&halt.failure);
    let code = halt.print(context);
    if was_step_refused {
        changes::print_before_refusal(context);
    }
    if !has_own_advice {
        suggest_resume(operation, is_too_late);
    }
    code
}

impl Halt {
    /// Prints why the run stopped, and returns the exit code.
    pub fn print(self, context: &Context) -> u8 {
        match (self.failure, self.step) {
            (Failure::Refused(refusals), _) => {
                output::print_refusals(context.printer, &context.options, &refusals);
                exit::REFUSED
            }
            (Failure::Failed(error) | Failure::LockLost(error), Some(step)) => {
                context.printer.error(&error.with_prefix(step));
                exit::FAILED
            }
            (Failure::Failed(error) | Failure::LockLost(error), None) => {
                context.printer.error(&error);
                exit::of_error(error.kind())
            }
            (Failure::Stopped, step) => {
                if let Some(step) = step {
                    context.note(&format!("stopped before the end of the step \"{step}\""));
                }
                exit::of_error(Kind::Interrupted)
            }
        }
    }
}

/// Whether `failure` says that it is too late for a rollback. Some operations learn that only by attempting
/// the rollback, so `can_roll_back` may still be true.
fn rules_out_rollback(failure: &Failure) -> bool {
    matches!(failure, Failure::Refused(all) if all.iter().any(|it| it.id == RefusalId::TooLate))
}

/// Whether a refusal tells the user to abandon this run, which the advice to resume it would contradict.
fn advises_abandoning(context: &Context, refusals: &[Refusal]) -> bool {
    let abandon = context.options.abandon_command(&context.run().run);
    refusals
        .iter()
        .any(|it| it.commands.iter().any(|it| *it == abandon))
}

/// Prints how to resume an unfinished run and, unless it `is_too_late`, how to roll it back.
fn suggest_resume(operation: &impl Operation, is_too_late: bool) {
    let context = operation.context();
    let run = context.run();
    if !context.has_begun() || !run.is_unfinished() {
        return;
    }
    let mut text = format!(
        "{} is not finished. To resume it:\n  {}",
        run.title(),
        context.resume_command()
    );
    if !is_too_late && operation.can_roll_back() {
        text += &format!("\nTo roll it back:\n  {}", context.rollback_command());
    }
    context.warn(&text);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollback_that_came_too_late_is_not_suggested_again() {
        let refused = |id| Failure::Refused(vec![Refusal::new(id, "", "")]);
        assert!(rules_out_rollback(&refused(RefusalId::TooLate)));
        assert!(!rules_out_rollback(&refused(RefusalId::NoRoom)));
    }
}
