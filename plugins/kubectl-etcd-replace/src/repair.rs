// SPDX-License-Identifier: Apache-2.0

//! Runs the automatic steps of the plan, and observes the cluster again after each operation.

mod choice;

use std::time::{Duration, Instant};

use base::error::{Kind, ShownError};
use base::wrap::TextWidth;
use cli::output::Printer;
use cluster::access::args::AccessArgs;
use cluster::access::{open, prompt_for_password};
use cluster::observe::{ObserveOptions, observe};
use diagnosis::blockers::CLUSTER_API_WARNING;
use diagnosis::report::{Assessment, Severity, Verdict};
use diagnosis::rules::{grouped, recheck};
use engine::interrupt::cancel_on_interrupt;
use engine::journal::{load_runs, unfinished_runs};
use engine::output::{self, Format};
use engine::{Environment, Options, RepairProgress, Report, command};
use health_report::{ReportOptions, render_plan, verdict_line};
use operations::repair::{Performed, perform};
use planner::{
    Action, Choice, Command, Need, Operation, Plan, Refusal, RefusalId, Remedy, Step, StepKind,
};
use serde_json::json;

use crate::args::{environment, parse_access_flags};
use crate::exit;

/// A member that is starting looks like one that needs the operator, so such a result is checked again.
const SETTLE_PAUSES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(4)];

pub struct Repair {
    environment: Environment,
    access: AccessArgs,
    progress: RepairProgress,
    format: Format,
    reports: Vec<Report>,
    /// Why the last operation did not run or finish.
    refusals: Vec<Refusal>,
}

#[derive(Clone, Copy, PartialEq)]
enum Ending {
    Done,
    Planned,
    Stopped,
    Failed(u8),
}

impl Repair {
    pub fn new(
        mut options: Options,
        access: &AccessArgs,
        progress: RepairProgress,
        format: Format,
        printer: Printer,
    ) -> Result<Self, ShownError> {
        // What the user allowed for a resumed run does not extend to the other members.
        options.choices.overridden.clear();
        options.choices.also_remove.clear();
        options.aside_dir = None;
        let access = prompt_for_password(access)?;
        Ok(Self {
            environment: environment(options, access.clone(), printer)?,
            access,
            progress,
            format,
            reports: Vec::new(),
            refusals: Vec::new(),
        })
    }

    /// Shows the plan, and changes nothing.
    pub async fn show(&mut self) -> Result<u8, ShownError> {
        let mut assessment = cancel_on_interrupt(self.assess()).await?;
        self.compare_choices(&mut assessment.plan).await?;
        if assessment.plan.automatic_steps().is_empty() {
            return self.stop(&assessment);
        }
        if self.format == Format::Text {
            self.print_state(&assessment);
        }
        self.environment
            .printer
            .note("This dry run changed nothing. To carry it out, run the same command without `--dry-run`.");
        self.end(&assessment, Ending::Planned)
    }

    pub async fn run(&mut self) -> Result<u8, ShownError> {
        let printer = self.environment.printer;
        let mut assessment = cancel_on_interrupt(self.assess()).await?;
        loop {
            let Some((operation, flags)) = self.next_operation(&assessment.plan) else {
                self.compare_choices(&mut assessment.plan).await?;
                if self.next_operation(&assessment.plan).is_some() {
                    continue;
                }
                match Box::pin(self.offer_choices(&assessment)).await? {
                    None => return self.stop(&assessment),
                    Some(exit::DONE) => {
                        self.refusals.clear();
                        self.progress.tried.clear();
                    }
                    Some(code) => return Ok(code),
                }
                assessment = cancel_on_interrupt(self.assess()).await?;
                continue;
            };
            // Resuming a run that was just refused would only be refused again.
            let resumes_refused =
                !self.refusals.is_empty() && matches!(operation, Operation::Resume { .. });
            if self.progress.tried.contains(&operation) || resumes_refused {
                printer.warning(&format!(
                    "`{}` did not help, so it is not repeated",
                    operation.arguments()
                ));
                return self.stop(&assessment);
            }
            if !self.confirm(&assessment).await? {
                return self.end(&assessment, Ending::Planned);
            }

            self.progress.tried.push(operation.clone());
            self.refusals.clear();
            printer.note(&format!("running `{}`", operation.arguments()));
            let began = Instant::now();
            match self.perform(&operation, &flags).await {
                Ok(Performed::Done(report)) => {
                    match self.format {
                        Format::Text => {
                            output::print_report(printer, self.format, &report, began.elapsed())?
                        }
                        _ => report.warnings.iter().for_each(|it| printer.warning(it)),
                    }
                    self.reports.push(*report);
                    // These depend on the state of the other members, which has changed.
                    self.progress.tried.retain(|it| {
                        *it == operation
                            || !matches!(it, Operation::Resume { .. } | Operation::CompareFiles)
                    });
                }
                Ok(Performed::NothingToDo) => {}
                Ok(Performed::Declined) => return self.end(&assessment, Ending::Planned),
                Ok(Performed::NeedsDecision(remedy)) => {
                    replace_first_step(&mut assessment.plan, StepKind::Decision, remedy);
                    return self.stop(&assessment);
                }
                // The members have started by themselves since the check.
                Ok(Performed::Refused(refusals))
                    if refusals.iter().all(|it| it.id == RefusalId::HasQuorum) => {}
                Ok(Performed::Refused(refusals)) => {
                    let (kind, remedy) = step_after(&refusals, Command::run(operation, &flags));
                    // That the members are intact is a result, and the next step states it.
                    if kind != StepKind::Automatic
                        || refusals.iter().any(|it| it.id != RefusalId::MembersIntact)
                    {
                        self.print_reasons(&refusals);
                    }
                    replace_first_step(&mut assessment.plan, kind, remedy);
                    self.refusals = refusals;
                    continue;
                }
                Ok(Performed::Halted(halted)) if halted.exit_code == exit::REFUSED => {
                    self.refusals = halted.refusals;
                    if self
                        .refusals
                        .iter()
                        .any(|it| it.id == RefusalId::MoreDataThanHere)
                    {
                        let (kind, remedy) =
                            step_after(&self.refusals, Command::run(operation, &flags));
                        replace_first_step(&mut assessment.plan, kind, remedy);
                        continue;
                    }
                    // Another member has failed, so the operation may help once that one is back.
                    if self.refusals.iter().any(|it| it.id.awaits_other_steps())
                        && let Some(next) = self.assess_after_second_failure(&operation).await
                    {
                        self.progress.tried.pop();
                        assessment = next;
                        continue;
                    }
                }
                Ok(Performed::Halted(halted)) => {
                    if halted.exit_code == exit::FAILED
                        && let Some(next) = self.assess_after_second_failure(&operation).await
                    {
                        assessment = next;
                        continue;
                    }
                    return self.fail(assessment, halted.exit_code).await;
                }
                Err(error) => {
                    printer.error(&error);
                    return self.fail(assessment, exit::of_error(error.kind())).await;
                }
            }
            assessment = cancel_on_interrupt(self.assess()).await?;
        }
    }

    async fn assess(&self) -> Result<Assessment, ShownError> {
        let (settings, mut pauses) = (&self.environment.settings, SETTLE_PAUSES.into_iter());
        loop {
            let access = Box::pin(open(settings.clone())).await?;
            let mut observation = Box::pin(observe(access, &ObserveOptions::default())).await?;
            observation.unfinished_runs = unfinished_runs(&observation);
            let election_wait = recheck::election_wait(&observation);
            let mut assessment = cluster::assess(observation);
            let is_stuck = assessment.verdict > Verdict::Warning
                && (assessment
                    .plan
                    .steps
                    .first()
                    .is_none_or(|step| step.kind == StepKind::Manual)
                    || assessment
                        .plan
                        .steps
                        .iter()
                        .take_while(|step| step.kind == StepKind::Decision)
                        .any(|step| !step.starts.is_empty()));
            if let Some(pause) = pauses
                .next()
                .filter(|_| is_stuck || election_wait.is_some())
            {
                tokio::time::sleep(election_wait.unwrap_or(pause)).await;
                continue;
            }
            Box::pin(cluster::top::add_database_contents(
                &mut assessment,
                settings.clone(),
            ))
            .await;
            return Ok(assessment);
        }
    }

    /// Returns the new state if a replacement has halted, and the plan now begins with the repair of another member.
    async fn assess_after_second_failure(&self, halted: &Operation) -> Option<Assessment> {
        if !matches!(halted, Operation::Replace { .. } | Operation::Resume { .. }) {
            return None;
        }
        let assessment = cancel_on_interrupt(self.assess()).await.ok()?;
        let (next, _) = self.next_operation(&assessment.plan)?;
        (matches!(next, Operation::Restart { .. } | Operation::CompareFiles)
            && !self.progress.tried.contains(&next))
        .then_some(assessment)
    }

    /// Returns the first step's operation with its access flags, unless that step needs the operator.
    fn next_operation(&self, plan: &Plan) -> Option<(Operation, Vec<String>)> {
        let step = plan.steps.first()?;
        let command = step.remedy.commands.iter().find(|it| !it.is_read_only())?;
        let Action::Run {
            operation,
            access_flags,
        } = command.action()
        else {
            return None;
        };
        // Whether a removed member should join again is a choice, unless this repair removed it for that purpose.
        let was_removed_here = |name| {
            self.progress.tried.iter().any(|it| matches!(it, Operation::Replace { also_remove, .. } if also_remove.contains(name)))
        };
        let is_rejoin = matches!(operation, Operation::Replace { member, .. } if was_removed_here(member))
            && step.remedy.choices.iter().all(|it| it.loses.is_none());
        (step.kind == StepKind::Automatic || is_rejoin)
            .then(|| (operation.clone(), access_flags.clone()))
    }

    /// Shows the plan and asks, unless the user has already agreed to all of its operations in this order.
    async fn confirm(&mut self, assessment: &Assessment) -> Result<bool, ShownError> {
        let (printer, steps) = (self.environment.printer, assessment.plan.automatic_steps());
        let commands = steps.iter().flat_map(|it| &it.remedy.commands);
        let operations = Vec::from_iter(commands.filter_map(Command::operation).cloned());
        let mut confirmed = self.progress.confirmed.iter();
        if operations
            .iter()
            .all(|it| confirmed.any(|known| known == it))
        {
            return Ok(true);
        }

        let mut unchanged = "nothing was changed";
        if self
            .progress
            .tried
            .iter()
            .any(|it| *it != Operation::CompareFiles)
        {
            printer.note("The rest of the plan has changed.");
            unchanged = "nothing more was changed";
        }
        self.print_state(assessment);
        if assessment.observation.has_cluster_api() {
            printer.warning(CLUSTER_API_WARNING);
        }
        let action = match steps.len() {
            1 => "run step 1".to_owned(),
            count => format!("run steps 1 to {count}"),
        };
        // A comparison changes nothing, and what follows from it is confirmed separately.
        let only_reads = operations == [Operation::CompareFiles];
        self.progress.confirmed = operations;
        Ok(self.progress.yes
            || only_reads
            || command::ask(printer, &action, "repair", unchanged).await?)
    }

    async fn perform(
        &self,
        operation: &Operation,
        flags: &[String],
    ) -> Result<Performed, ShownError> {
        let mut own = self.environment.clone();
        own.options.choices.repair = Some(self.progress.clone());
        let run = match operation {
            Operation::Resume { run } => load_runs(&own.options.runs_dir)?
                .into_iter()
                .find(|it| it.run == *run),
            _ => None,
        };
        if let Some(run) = &run {
            own.options.choices = own.options.choices.merge_with_earlier(run.choices.clone());
            own.options.aside_dir.clone_from(&run.aside_dir);
        }
        let own = self.with_access(own, run.as_ref().map_or(flags, |run| &run.access_flags))?;
        Box::pin(perform(operation, own, run.as_ref(), self.format)).await
    }

    /// A step can need other flags than the check, such as `--ssh` for a node.
    fn with_access(
        &self,
        mut own: Environment,
        flags: &[String],
    ) -> Result<Environment, ShownError> {
        if flags != own.options.access_flags {
            let unknown = |error| {
                ShownError::usage("the access flags of the step are not understood")
                    .caused_by(error)
            };
            let mut access = parse_access_flags(flags).map_err(unknown)?;
            access.etcd.password.clone_from(&self.access.etcd.password);
            own.options.access_flags = flags.to_vec();
            own = environment(own.options, access, own.printer)?;
        }
        Ok(own)
    }

    /// Prints the verdict, the problems and the plan. With `-o json`, stdout is kept for the result.
    fn print_state(&self, assessment: &Assessment) {
        let printer = self.environment.printer;
        let text = format!(
            "{}{}",
            self.verdict(assessment),
            self.problems_and_plan(assessment)
        );
        match self.format {
            Format::Text => printer.data(&text),
            _ => printer.note(text.trim_end()),
        }
    }

    fn verdict(&self, assessment: &Assessment) -> String {
        verdict_line(
            assessment,
            TextWidth::new(self.environment.printer.stdout_columns()),
        )
    }

    fn problems_and_plan(&self, assessment: &Assessment) -> String {
        let printer = self.environment.printer;
        let groups = grouped(
            assessment
                .findings
                .iter()
                .filter(|it| it.severity > Severity::Info),
        );
        let problems = String::from_iter(
            groups
                .iter()
                .map(|it| format!("  {}: {}\n", it.subject(), it.merged().title)),
        );
        let options = ReportOptions {
            columns: printer.stdout_columns(),
            plain: printer.is_plain(),
            ..ReportOptions::default()
        };
        format!("{problems}\n{}", render_plan(&assessment.plan, options))
    }

    /// Ends where no step can run: because none is left, or because the next one needs the operator.
    fn stop(&self, assessment: &Assessment) -> Result<u8, ShownError> {
        let is_done = assessment.verdict <= Verdict::Warning
            && self.refusals.is_empty()
            && assessment.observation.unfinished_runs.is_empty()
            && assessment.observation.unfinished_recovery().is_none();
        let printer = self.environment.printer;
        if self.format == Format::Text {
            if !assessment.plan.steps.is_empty() {
                printer.data(&format!(
                    "Remaining problems:\n{}",
                    self.problems_and_plan(assessment)
                ));
            }
            if !is_done {
                let mut commands = Vec::from_iter(
                    assessment
                        .plan
                        .start_after_first_step()
                        .map(ToString::to_string),
                );
                commands.push(self.environment.options.command("repair"));
                let repair = commands.join("\n  ");
                printer.note(&format!(
                    "The repair cannot go on without you. To continue afterwards:\n  {repair}"
                ));
            }
            printer.data(&self.verdict(assessment));
        }
        self.end(
            assessment,
            if is_done {
                Ending::Done
            } else {
                Ending::Stopped
            },
        )
    }

    /// Ends after an operation has failed and said how to resume it.
    async fn fail(&self, mut assessment: Assessment, code: u8) -> Result<u8, ShownError> {
        let is_interrupted = code == exit::of_error(Kind::Interrupted);
        let current = if is_interrupted {
            None
        } else {
            cancel_on_interrupt(self.assess()).await.ok()
        };
        (assessment.verdict, assessment.plan) = (Verdict::Unknown, Plan::default());
        "the cluster was not checked after the last operation".clone_into(&mut assessment.summary);
        let assessment = current.unwrap_or(assessment);
        if self.format == Format::Text {
            self.environment.printer.data(&self.verdict(&assessment));
        }
        self.end(&assessment, Ending::Failed(code))
    }

    fn end(&self, assessment: &Assessment, ending: Ending) -> Result<u8, ShownError> {
        let (outcome, code) = match ending {
            Ending::Done if self.reports.is_empty() => ("unchanged", exit::DONE),
            Ending::Done => ("repaired", exit::DONE),
            Ending::Planned => ("planned", exit::PLANNED),
            Ending::Stopped => ("stopped", exit::REFUSED),
            Ending::Failed(code) => ("failed", code),
        };
        if self.format != Format::Text {
            let result = json!({
                "schema": "kubectl-etcd/repair-report/v1",
                "outcome": outcome,
                "verdict": assessment.verdict,
                "summary": assessment.summary,
                "operations": self.reports,
                "refusals": self.refusals,
                "plan": assessment.plan,
            });
            output::print_data(self.environment.printer, self.format, &result)?;
        }
        Ok(code)
    }
}

/// Turns refusals into the next step. An operation reads more than a check does, and may name a better one.
fn step_after(refusals: &[Refusal], refused: Command) -> (StepKind, Remedy) {
    if let [refusal] = refusals
        && matches!(
            refusal.id,
            RefusalId::MembersIntact | RefusalId::StartUnsafe | RefusalId::ChangeWouldBeRefused
        )
    {
        let remedy = refusal.to_remedy();
        if remedy.is_automatic() {
            return (StepKind::Automatic, remedy);
        }
    }
    let mut open = Vec::from_iter(refusals.iter().filter(|refusal| !refusal.overridden));
    // The commands of a choice are refused until the other causes are gone.
    open.sort_by_key(|refusal| !refusal.choices.is_empty());
    let Some(refusal) = open.pop() else {
        let text = "Run this command yourself.";
        return (
            StepKind::Decision,
            Remedy::new(Need::Attention, [], text, [refused]),
        );
    };
    let mut remedy = refusal.to_remedy();
    remedy
        .before
        .splice(..0, open.into_iter().map(Refusal::to_remedy));
    // `repair` takes no override, so the step shows the command that does.
    if let Some(flag) = refusal
        .override_flag
        .as_ref()
        .filter(|_| remedy.choices.is_empty())
    {
        let own = Choice::new("Do that.", remedy.commands.clone());
        remedy = remedy.with_choices([
            own,
            Choice::new(
                format!("Continue although {}.", refusal.id.title()),
                [refused.overriding(flag)],
            ),
        ]);
    } else if remedy.commands.is_empty() {
        remedy.commands.push(refused);
    }
    (StepKind::Decision, remedy)
}

/// Also drops the later steps, which assumed that the first would run as planned.
fn replace_first_step(plan: &mut Plan, kind: StepKind, remedy: Remedy) {
    let first = plan.steps.drain(..).next();
    plan.steps.extend(first.into_iter().flat_map(|step| {
        Step {
            kind,
            remedy: remedy.clone(),
            ..step
        }
        .split()
    }));
}
