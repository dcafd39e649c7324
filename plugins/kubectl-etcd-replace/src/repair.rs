// SPDX-License-Identifier: Apache-2.0

//! Runs the automatic steps of the plan and those that the operator has answered, and observes the cluster again
//! after each operation.

mod access;
pub mod answers;
mod question;
mod screen;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use base::error::{Kind, ShownError};
use base::list::add_new;
use cli::output::Printer;
use cluster::access::args::AccessArgs;
use cluster::access::open;
use cluster::observe::{ObserveOptions, observe};
use diagnosis::blockers::CLUSTER_API_WARNING;
use diagnosis::report::{Assessment, Verdict};
use diagnosis::rules::recheck;
use engine::interrupt::cancel_on_interrupt;
use engine::journal::{load_runs, unfinished_runs};
use engine::output::Format;
use engine::presenter::Presenter;
use engine::{Environment, Options, Report, command};
use operations::repair::{Performed, perform};
use planner::repair::{After, Answers, Move, Outcome, RepairProgress, Session, Work};
use planner::{Plan, StepKind, Task};

use self::answers::for_recovery;
use self::question::Question;
use self::screen::Ending;
use crate::args::environment;
use crate::exit;

/// A member that is starting looks like one that needs the operator, so such a result is checked again.
const SETTLE_PAUSES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(4)];

pub struct Repair {
    environment: Environment,
    /// Whether the user has agreed on the terminal to ssh logins that no flag asks for.
    may_log_in: bool,
    session: Session,
    presenter: Presenter,
    is_dry_run: bool,
    reports: Vec<Report>,
    /// Whether an operation without a report has run: one that halted, or the one that `resume` finished.
    has_other_changes: bool,
    shown_problems: BTreeSet<String>,
    is_question_shown: bool,
    /// The cluster and its hosts, as they were last printed.
    shown_scope: String,
}

impl Repair {
    pub fn new(
        mut options: Options,
        access: &AccessArgs,
        progress: RepairProgress,
        answers: Answers,
        format: Format,
        printer: Printer,
    ) -> Result<Self, ShownError> {
        // What the user allowed for a resumed run does not extend to the other members.
        options.choices.overridden.clear();
        options.choices.also_remove.clear();
        options.aside_dir = None;
        Ok(Self {
            environment: environment(options, access.clone(), printer)?,
            may_log_in: false,
            presenter: Presenter {
                printer,
                format,
                yes: progress.yes,
            },
            has_other_changes: !progress.confirmed.is_empty() || !progress.tried.is_empty(),
            session: Session::new(progress, answers),
            is_dry_run: false,
            reports: Vec::new(),
            shown_problems: BTreeSet::new(),
            is_question_shown: false,
            shown_scope: String::new(),
        })
    }

    /// Shows the plan, and changes nothing.
    pub async fn show(&mut self) -> Result<u8, ShownError> {
        self.is_dry_run = true;
        let mut assessment = cancel_on_interrupt(self.assess()).await?;
        Box::pin(self.check_answers(&mut assessment)).await?;
        let mut is_answered = false;
        if assessment.plan.automatic_steps().is_empty() {
            if let Some(code) = self.check_access(&assessment).await? {
                return Ok(code);
            }
            let question = Box::pin(self.pose(&mut assessment)).await?;
            if let Move::Run(work, _) = self.next(&assessment)
                && !matches!(work, Work::Planned(_))
            {
                self.session
                    .begin(&work, &mut assessment.plan, &question.compared);
                is_answered = true;
            }
        }
        if assessment.plan.automatic_steps().is_empty() && !is_answered {
            return self.stop(&assessment);
        }
        if self.presenter.format == Format::Text {
            self.print_state(&assessment);
        }
        self.environment
            .printer
            .note("This dry run changed nothing. To carry it out, run the same command without `--dry-run`.");
        self.end(&assessment, Ending::Planned)
    }

    pub async fn run(&mut self) -> Result<u8, ShownError> {
        let mut assessment = cancel_on_interrupt(self.assess()).await?;
        if let Some(code) = self.check_access(&assessment).await? {
            return Ok(code);
        }
        Box::pin(self.check_answers(&mut assessment)).await?;
        'repair: loop {
            if let Some(code) = self.check_access(&assessment).await? {
                return Ok(code);
            }
            let mut question = Question::default();
            if self.session.planned(&assessment.plan).is_none() {
                question = Box::pin(self.pose(&mut assessment)).await?;
            }
            let mut is_answered = false;
            let (work, flags) = loop {
                match self.next(&assessment) {
                    Move::Run(work, flags) => break (work, flags),
                    Move::Confirm(operations) => {
                        if !self.confirm(&assessment, operations).await? {
                            return self.end(&assessment, Ending::Planned);
                        }
                    }
                    Move::Ask if is_answered => {
                        // The answer was an override, with which the refused operation can run.
                        self.session.refusals.clear();
                        assessment = cancel_on_interrupt(self.assess()).await?;
                        continue 'repair;
                    }
                    Move::Ask => {
                        let Some(answers) = self.ask(&assessment, &question).await? else {
                            return self.stop(&assessment);
                        };
                        self.session.answers.add(&answers);
                        self.session.progress.tried.clear();
                        is_answered = true;
                    }
                    Move::Stop(operation) => {
                        let warning = format!(
                            "`{}` did not help, so it is not repeated",
                            operation.arguments()
                        );
                        self.environment.printer.warning(&warning);
                        return self.stop(&assessment);
                    }
                }
            };
            self.session
                .begin(&work, &mut assessment.plan, &question.compared);
            if let Some(code) = Box::pin(self.carry_out(&work, &flags, &mut assessment)).await? {
                return Ok(code);
            }
        }
    }

    fn next(&self, assessment: &Assessment) -> Move {
        self.session
            .next(&assessment.plan, &healthy_members(assessment))
    }

    /// Returns the exit code, or else updates `assessment` for the next move.
    async fn carry_out(
        &mut self,
        work: &Work,
        flags: &[String],
        assessment: &mut Assessment,
    ) -> Result<Option<u8>, ShownError> {
        let printer = self.environment.printer;
        if let Work::Planned(operation) = work {
            printer.note(&operation.announcement());
        }
        self.session.refusals.clear();
        let all_flags = self.keep_reaching_nodes(&assessment.plan, flags)?;
        let began = Instant::now();
        let (outcome, code) = match self.perform(work, &all_flags).await {
            Ok(Performed::Done(report)) => {
                self.presenter.finished(&report, began.elapsed());
                let compared = report.compared.keys().cloned().collect();
                self.reports.push(*report);
                (Outcome::Done(compared), exit::DONE)
            }
            Ok(Performed::NothingToDo) => (Outcome::NothingToDo, exit::DONE),
            Ok(Performed::Refused(refusals)) => (Outcome::Refused(refusals), exit::REFUSED),
            Ok(Performed::Declined) => return self.end(assessment, Ending::Planned).map(Some),
            Ok(Performed::Halted(halted)) => {
                self.has_other_changes = true;
                match halted.exit_code {
                    exit::REFUSED => (Outcome::Halted(halted.refusals), exit::REFUSED),
                    exit::FAILED => (Outcome::Failed, exit::FAILED),
                    code => return self.fail(assessment, code).await.map(Some),
                }
            }
            Err(error) => {
                printer.error(&error);
                return self
                    .fail(assessment, exit::of_error(error.kind()))
                    .await
                    .map(Some);
            }
        };
        let mut fresh = None;
        if outcome.suggests_second_failure(work) {
            fresh = cancel_on_interrupt(self.assess()).await.ok();
        }
        let keep = self.session.answers.keep.clone();
        let fresh_plan = fresh.as_ref().map(|it| &it.plan);
        let after = self
            .session
            .record((work, flags), outcome, &mut assessment.plan, fresh_plan);
        if let Some(name) = keep.filter(|_| self.session.answers.keep.is_none()) {
            printer.warning(&format!(
                "`--keep {name}` was not used, because this step gave no choice of data"
            ));
        }
        match (after, fresh) {
            (After::End, _) => return self.fail(assessment, code).await.map(Some),
            (After::RevisedPlan, _) => {}
            (After::FreshPlan, Some(fresh)) => *assessment = fresh,
            _ => *assessment = cancel_on_interrupt(self.assess()).await?,
        }
        Ok(None)
    }

    /// Adds `--ssh` for each node that the plan would join, to this repair and to the `flags` of its next operation.
    /// Such a node is found only through the others' settings, which a replacement rewrites.
    fn keep_reaching_nodes(
        &mut self,
        plan: &Plan,
        flags: &[String],
    ) -> Result<Vec<String>, ShownError> {
        let is_ssh = |flag: &String| flag.starts_with("--ssh ");
        let mut own = self.environment.options.access_flags.clone();
        let mut flags = flags.to_vec();
        // The first `--ssh` would override the destinations that are saved for the context.
        if !own.iter().any(is_ssh) {
            return Ok(flags);
        }
        for step in self.session.all_steps(plan) {
            if let Some((Task::Replace { .. }, needed)) = step.operation() {
                add_new(&mut own, needed.iter().filter(|flag| is_ssh(flag)).cloned());
            }
        }
        add_new(&mut flags, own.iter().filter(|flag| is_ssh(flag)).cloned());
        self.environment = self.with_access(self.environment.clone(), &own)?;
        Ok(flags)
    }

    fn has_changed_nothing(&self) -> bool {
        self.reports.is_empty() && !self.has_other_changes
    }

    async fn assess(&mut self) -> Result<Assessment, ShownError> {
        self.session.forget_revision();
        let (settings, mut pauses) = (&self.environment.settings, SETTLE_PAUSES.into_iter());
        loop {
            let access = Box::pin(open(settings.clone())).await?;
            let mut observation = Box::pin(observe(access, &ObserveOptions::default())).await?;
            // The flags can gain a context once the access method is known.
            let own_flags = &mut self.environment.options.access_flags;
            if *own_flags == settings.flags {
                own_flags.clone_from(&observation.access.flags);
            }
            observation.unfinished_runs = unfinished_runs(&observation);
            if self.presenter.format == Format::Text {
                observation.name_unstarted_members();
            }
            let election_wait = recheck::election_wait(&observation);
            let mut assessment = cluster::assess(observation);
            let is_stuck = !self.is_dry_run
                && assessment.verdict > Verdict::Warning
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

    /// Shows the plan, and asks whether its `operations` may run.
    async fn confirm(
        &mut self,
        assessment: &Assessment,
        operations: Vec<Task>,
    ) -> Result<bool, ShownError> {
        let printer = self.environment.printer;
        let unchanged = match self.has_changed_nothing() {
            true => "nothing was changed",
            false => "nothing more was changed",
        };
        self.print_state(assessment);
        if assessment.observation.has_cluster_api() {
            printer.warning(CLUSTER_API_WARNING);
        }
        // A comparison changes nothing, and what follows from it is confirmed separately.
        let only_reads = operations == [Task::CompareFiles];
        let overridden = self.show_doubts(assessment, &operations);
        self.session.progress.confirmed = operations;
        let is_confirmed = self.session.progress.yes
            || only_reads
            || command::ask(printer, "run this plan", "repair", unchanged).await?;
        add_new(
            &mut self.session.answers.overridden,
            overridden.filter(|_| is_confirmed),
        );
        Ok(is_confirmed)
    }

    /// The environment with the overrides that the operator has given.
    fn answered_environment(&self) -> Environment {
        let mut own = self.environment.clone();
        own.options
            .aside_dir
            .clone_from(&self.session.answers.aside_dir);
        add_new(
            &mut own.options.choices.overridden,
            self.session.answers.overridden.iter().copied(),
        );
        own
    }

    async fn perform(&self, work: &Work, flags: &[String]) -> Result<Performed, ShownError> {
        let mut own = self.answered_environment();
        own.options.choices.repair = Some(self.session.progress.clone());
        let run = match work {
            Work::Planned(Task::Resume { run }) => load_runs(&own.options.runs_dir)?
                .into_iter()
                .find(|it| it.run == *run),
            _ => None,
        };
        if let Some(run) = &run {
            own.options.choices = own.options.choices.merge_with_earlier(run.choices.clone());
            own.options.aside_dir.clone_from(&run.aside_dir);
        }
        let own = match &run {
            Some(run) => self.with_given_access(own, &run.access_flags)?,
            None => self.with_access(own, flags)?,
        };
        Box::pin(perform(
            work,
            own,
            run.as_ref(),
            for_recovery(&self.session.answers),
            self.presenter,
        ))
        .await
    }

    /// Ends after an operation has failed and said how to resume it.
    async fn fail(&mut self, assessment: &mut Assessment, code: u8) -> Result<u8, ShownError> {
        // A new check would only advise to resume, which comes after the operator's own step.
        let awaits_operator = self
            .session
            .refusals
            .iter()
            .any(|it| it.id == planner::RefusalId::NotOursToChange);
        let current = match awaits_operator || code == exit::of_error(Kind::Interrupted) {
            true => None,
            false => cancel_on_interrupt(self.assess()).await.ok(),
        };
        (assessment.verdict, assessment.plan) = (Verdict::Unknown, Plan::default());
        "the cluster was not checked after the last operation".clone_into(&mut assessment.summary);
        if awaits_operator {
            self.presenter.conclude(&self.reports);
            return self.end(assessment, Ending::Stopped);
        }
        self.report_failure(current.as_ref().unwrap_or(assessment), code)
    }
}

fn healthy_members(assessment: &Assessment) -> Vec<&str> {
    let healthy = assessment
        .members
        .iter()
        .filter(|it| it.health.is_healthy());
    healthy.map(|it| it.label.as_str()).collect()
}
