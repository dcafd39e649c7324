// SPDX-License-Identifier: Apache-2.0

//! Runs one operation of a plan for `repair`, with the same checks as its own command.

use base::error::ShownError;
use engine::command::{self, Halted};
use engine::interrupt::cancel_on_interrupt;
use engine::journal::Run;
use engine::output::{self, Format};
use engine::{Environment, Plan, Report};
use planner::{Command, Need, Operation, Refusal, Remedy};

use crate::defrag::Defrag;
use crate::recover::{Choices, Recovery};
use crate::registry::Driver;
use crate::remove::{Removal, Request};
use crate::replace::Repair;
use crate::restart::Restart;
use crate::stop::Stop;
use crate::{Continuation, Decisions, Unfinished};

pub enum Performed {
    Done(Box<Report>),
    NothingToDo,
    /// The operation did not begin. The refusals have not been printed.
    Refused(Vec<Refusal>),
    Halted(Halted),
    /// The operation could run, but only the operator may decide that.
    NeedsDecision(Remedy),
    Declined,
}

/// `run` is the journal of the run that a `Resume` names.
pub async fn perform(
    operation: &Operation,
    mut environment: Environment,
    run: Option<&Run>,
    format: Format,
) -> Result<Performed, ShownError> {
    match operation {
        Operation::Resume { run: name } => {
            let name = run.map_or(name.as_str(), Run::resume_name);
            let unfinished = Unfinished {
                name,
                run,
                decisions: Decisions::default(),
            };
            Box::pin(unfinished.reopen(environment, Continuation::Resume, Confirmed)).await
        }
        Operation::Restart { members } => {
            Confirmed
                .drive(Box::pin(Restart::open(environment, members)))
                .await
        }
        Operation::Stop { member } => {
            Confirmed
                .drive(Box::pin(Stop::open(environment, member)))
                .await
        }
        Operation::Replace {
            member,
            also_remove,
        } => {
            environment
                .options
                .choices
                .also_remove
                .clone_from(also_remove);
            match cancel_on_interrupt(Box::pin(Repair::open(environment, member))).await? {
                Repair::Replace(mut replacement) => Ok(execute(&mut *replacement).await),
                Repair::Promote(mut promotion) => Ok(execute(&mut *promotion).await),
            }
        }
        Operation::Remove { member } => {
            let request = Request {
                name: member,
                destroyed: &[],
                is_prompted: false,
            };
            Confirmed
                .drive(Box::pin(Removal::open(environment, request)))
                .await
        }
        Operation::Defrag => {
            Confirmed
                .drive(Box::pin(Defrag::open(environment, None, None)))
                .await
        }
        Operation::CompareFiles => Box::pin(recover(environment, format)).await,
    }
}

/// Recovers the cluster only if that is proved to lose no write and no member.
async fn recover(environment: Environment, format: Format) -> Result<Performed, ShownError> {
    let (options, printer) = (environment.options.clone(), environment.printer);
    let mut recovery = cancel_on_interrupt(Recovery::open(environment, Choices::default())).await?;
    let mut plan = Plan::for_operation(&recovery);
    if format == Format::Text && (!plan.is_refused() || !plan.summary.differences.is_empty()) {
        plan.steps.iter_mut().for_each(|step| step.commands.clear());
        output::print_plan(printer, &plan);
    }
    if plan.is_refused() {
        return Ok(Performed::Refused(plan.summary.refusals));
    }
    if let Some(reason) = recovery.reason_to_ask() {
        let text = format!("{reason} This command shows the plan, and asks for confirmation.");
        return Ok(Performed::NeedsDecision(Remedy::new(
            Need::Quorum,
            [],
            text,
            [Command::consent("recover", &options.access_flags)],
        )));
    }
    // The confirmed plan had only the comparison.
    let (title, answer) = (&plan.summary.title, &plan.summary.confirmation);
    let yes = options.choices.repair.is_some_and(|it| it.yes);
    match yes || command::ask(printer, title, answer, "the cluster was not recovered").await? {
        true => Ok(execute(&mut recovery).await),
        false => Ok(Performed::Declined),
    }
}

struct Confirmed;

impl Driver for Confirmed {
    type Output = Performed;

    async fn drive<O: engine::Operation>(
        self,
        open: impl Future<Output = Result<O, ShownError>>,
    ) -> Result<Performed, ShownError> {
        Ok(execute(&mut cancel_on_interrupt(open).await?).await)
    }
}

async fn execute(operation: &mut impl engine::Operation) -> Performed {
    let plan = Plan::for_operation(operation);
    if plan.is_refused() {
        return Performed::Refused(plan.summary.refusals);
    }
    if plan.steps.is_empty() {
        return Performed::NothingToDo;
    }
    plan.summary
        .notes
        .iter()
        .for_each(|note| operation.context().note(note));
    match command::perform(operation).await {
        Ok(report) => Performed::Done(Box::new(report)),
        Err(halted) => Performed::Halted(halted),
    }
}
