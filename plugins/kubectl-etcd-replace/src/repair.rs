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
use engine::{Environment, Options, RepairProgress, Report, command};
use operations::repair::{DATA_QUESTIONS, Performed, Work, perform};
use planner::{Command, KeptData, Operation, Plan, Refusal, RefusalId, Step, StepKind};

use self::answers::{Answers, work_of};
use self::question::{Question, step_after};
use self::screen::Ending;
use crate::args::environment;
use crate::exit;

/// A member that is starting looks like one that needs the operator, so such a result is checked again.
const SETTLE_PAUSES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(4)];

pub struct Repair {
    environment: Environment,
    /// Whether the user has agreed on the terminal to ssh logins that no flag asks for.
    may_log_in: bool,
    progress: RepairProgress,
    presenter: Presenter,
    is_dry_run: bool,
    /// The answers that are not used up.
    answers: Answers,
    /// The members whose data the operator has given up, as it was compared when `--keep` was applied.
    given_up: Vec<KeptData>,
    reports: Vec<Report>,
    /// Whether an operation without a report has run: one that halted, or the one that `resume` finished.
    has_other_changes: bool,
    /// Why the last operation did not run or finish.
    refusals: Vec<Refusal>,
    /// The plan as it was before a refusal took the place of its first step.
    dropped_steps: Vec<Step>,
    /// Whether `refusals` only concern a join that the cluster does not need.
    is_join_optional: bool,
    /// The starts that were refused until another operation has finished.
    postponed_starts: Vec<Operation>,
    shown_problems: BTreeSet<String>,
    is_question_shown: bool,
    /// The cluster and its hosts, as they were last printed.
    shown_scope: String,
}

/// What follows an operation.
enum Next {
    /// Goes on with this state and its plan.
    Continue(Box<Assessment>),
    Exit(u8),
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
            progress,
            is_dry_run: false,
            answers,
            given_up: Vec::new(),
            reports: Vec::new(),
            refusals: Vec::new(),
            dropped_steps: Vec::new(),
            is_join_optional: false,
            postponed_starts: Vec::new(),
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
            is_answered = self.take_answer(&mut assessment, &question).is_some();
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
        loop {
            if let Some(code) = self.check_access(&assessment).await? {
                return Ok(code);
            }
            let mut question = Question::default();
            if self.next_operation(&assessment.plan).is_none() {
                question = Box::pin(self.pose(&mut assessment)).await?;
            }
            let (work, flags) =
                if let Some((operation, flags)) = self.next_operation(&assessment.plan) {
                    // Resuming a run that was just refused would only be refused again.
                    let resumes_refused =
                        !self.refusals.is_empty() && matches!(operation, Operation::Resume { .. });
                    if self.progress.tried.contains(&operation) || resumes_refused {
                        let warning = format!(
                            "`{}` did not help, so it is not repeated",
                            operation.arguments()
                        );
                        self.environment.printer.warning(&warning);
                        return self.stop(&assessment);
                    }
                    if !self.confirm(&assessment).await? {
                        return self.end(&assessment, Ending::Planned);
                    }
                    self.progress.tried.push(operation.clone());
                    self.environment.printer.note(&operation.announcement());
                    (Work::Planned(operation), flags)
                } else if let Some(answered) = self.take_answer(&mut assessment, &question) {
                    answered
                } else {
                    let Some(answers) = self.ask(&assessment, &question).await? else {
                        return self.stop(&assessment);
                    };
                    self.answers.add(&answers);
                    self.progress.tried.clear();
                    let Some(answered) = self.take_answer(&mut assessment, &question) else {
                        // The answer was an override, with which the refused operation can run.
                        self.refusals.clear();
                        assessment = cancel_on_interrupt(self.assess()).await?;
                        continue;
                    };
                    answered
                };
            match Box::pin(self.carry_out(work, &flags, assessment)).await? {
                Next::Continue(next) => assessment = *next,
                Next::Exit(code) => return Ok(code),
            }
        }
    }

    /// Returns the work of the choice that the answers select, and leaves only that choice in the plan. It uses up the
    /// answer, so that nothing is repeated and no later loss is accepted.
    fn take_answer(
        &mut self,
        assessment: &mut Assessment,
        question: &Question,
    ) -> Option<(Work, Vec<String>)> {
        let is_allowed = |work: &Work| match work {
            Work::Keep(data) if self.is_given_up(data) => true,
            _ => self.answers.allows(work, assessment),
        };
        let choices = &assessment.plan.steps.first()?.remedy.choices;
        let (choice, (work, flags)) = choices.iter().find_map(|it| {
            Some((
                it.clone(),
                work_of(it).filter(|(work, _)| is_allowed(work))?,
            ))
        })?;
        let flags = flags.to_vec();
        match &work {
            Work::Keep(KeptData::Cluster { replaced, .. }) => {
                if self.answers.keep.take().is_some() {
                    self.given_up.clone_from(&question.compared);
                }
                self.given_up.retain(|it| !matches!(it, KeptData::Cluster { replaced: name, .. } if name == replaced));
                self.answers.rejoin.retain(|it| it != replaced);
            }
            Work::Keep(_) => self.answers.keep = None,
            Work::Rejoin(member) => self.answers.rejoin.retain(|it| it != member),
            Work::RemoveDestroyed(member) => self.answers.destroyed.retain(|it| it != member),
            Work::Planned(_) => {}
        }
        let remedy = &mut assessment.plan.steps[0].remedy;
        remedy.commands.clone_from(&choice.commands);
        remedy.choices = vec![choice];
        Some((work, flags))
    }

    /// The joins in `--rejoin` complete a recovery, so they need no consent that it did not need or has been given.
    fn allow_joins_after(&mut self, recovery: &Work, report: &Report) {
        if !self.answers.rejoin.is_empty() {
            // A recovery joins its own members as learners on every release.
            add_new(&mut self.answers.overridden, [RefusalId::VoterBesideOne]);
        }
        let Work::Keep(KeptData::Member {
            source,
            accept_data_loss: true,
            ..
        }) = recovery
        else {
            return;
        };
        // A source that was not listed is left out too, and would get the same question again.
        for name in self.answers.rejoin.iter().chain([source]) {
            if report.compared.contains_key(name) {
                self.given_up.push(KeptData::Cluster {
                    replaced: name.clone(),
                    overrides: vec![RefusalId::MoreDataThanHere],
                });
            }
        }
    }

    /// Whether `--keep` has covered this member. A loss that its comparison did not show then is not covered.
    fn is_given_up(&self, data: &KeptData) -> bool {
        self.given_up.iter().any(|it| it.covers(data))
    }

    async fn carry_out(
        &mut self,
        work: Work,
        flags: &[String],
        mut assessment: Assessment,
    ) -> Result<Next, ShownError> {
        let operation = match &work {
            Work::Planned(operation) => operation.clone(),
            Work::Keep(KeptData::Member { .. } | KeptData::Newest { .. }) => {
                Operation::CompareFiles
            }
            Work::RemoveDestroyed(member) => Operation::Remove {
                member: member.clone(),
            },
            Work::Rejoin(member)
            | Work::Keep(KeptData::Cluster {
                replaced: member, ..
            }) => Operation::Replace {
                member: member.clone(),
                also_remove: Vec::new(),
            },
        };
        let refused = Command::run(operation.clone(), flags);
        (self.refusals, self.is_join_optional) = (Vec::new(), false);
        let flags = self.keep_reaching_nodes(&assessment.plan, flags)?;
        let began = Instant::now();
        match self.perform(&work, &flags).await {
            Ok(Performed::Done(report)) => {
                self.presenter.finished(&report, began.elapsed());
                if operation == Operation::CompareFiles {
                    self.allow_joins_after(&work, &report);
                }
                self.reports.push(*report);
                // A loss that shows only after a change was not part of the question. A stop changes no data.
                if !matches!(operation, Operation::Stop { .. })
                    && let Some(name) = self.answers.keep.take()
                {
                    let warning = format!(
                        "`--keep {name}` was not used, because this step gave no choice of data"
                    );
                    self.environment.printer.warning(&warning);
                }
                // These depend on the state of the other members, which has changed.
                let postponed = std::mem::take(&mut self.postponed_starts);
                self.progress.tried.retain(|it| {
                    *it == operation
                        || !(matches!(it, Operation::Resume { .. } | Operation::CompareFiles)
                            || postponed.contains(it))
                });
            }
            Ok(Performed::NothingToDo) => {}
            Ok(Performed::Declined) => {
                return self.end(&assessment, Ending::Planned).map(Next::Exit);
            }
            // The members have started by themselves since the check.
            Ok(Performed::Refused(refusals))
                if refusals.iter().all(|it| it.id == RefusalId::HasQuorum) => {}
            Ok(Performed::Refused(refusals)) => {
                // Another member has failed since the check, so the verdict and the plan are outdated.
                if refusals.iter().any(|it| it.id == RefusalId::QuorumLost)
                    && let Some(next) = self.assess_after_second_failure(&operation).await
                {
                    self.progress.tried.retain(|it| *it != operation);
                    return Ok(Next::Continue(Box::new(next)));
                }
                let (kind, remedy) = step_after(&refusals, refused);
                if kind == StepKind::Automatic && matches!(operation, Operation::Restart { .. }) {
                    self.postponed_starts.push(operation);
                }
                self.replace_first_step(&mut assessment.plan, kind, remedy);
                self.refusals = refusals;
                return Ok(Next::Continue(Box::new(assessment)));
            }
            Ok(Performed::Halted(halted)) if halted.exit_code == exit::REFUSED => {
                (self.refusals, self.has_other_changes) = (halted.refusals, true);
                if self
                    .refusals
                    .iter()
                    .any(|it| DATA_QUESTIONS.contains(&it.id))
                {
                    let (kind, remedy) = step_after(&self.refusals, refused);
                    self.replace_first_step(&mut assessment.plan, kind, remedy);
                    return Ok(Next::Continue(Box::new(assessment)));
                }
                // Only the replay shows this loss, so a new plan would lack the choices that the recovery has printed.
                if self
                    .refusals
                    .iter()
                    .any(|it| it.id == RefusalId::NewerDataExists)
                {
                    return self.fail(assessment, exit::REFUSED).await.map(Next::Exit);
                }
                // Another member has failed, so the operation may help once that one is back.
                if self.refusals.iter().any(|it| it.id.awaits_other_steps())
                    && let Some(next) = self.assess_after_second_failure(&operation).await
                {
                    self.progress.tried.retain(|it| *it != operation);
                    return Ok(Next::Continue(Box::new(next)));
                }
            }
            Ok(Performed::Halted(halted)) => {
                self.has_other_changes = true;
                if halted.exit_code == exit::FAILED
                    && let Some(next) = self.assess_after_second_failure(&operation).await
                {
                    return Ok(Next::Continue(Box::new(next)));
                }
                return self
                    .fail(assessment, halted.exit_code)
                    .await
                    .map(Next::Exit);
            }
            Err(error) => {
                self.environment.printer.error(&error);
                return self
                    .fail(assessment, exit::of_error(error.kind()))
                    .await
                    .map(Next::Exit);
            }
        }
        Ok(Next::Continue(Box::new(
            cancel_on_interrupt(self.assess()).await?,
        )))
    }

    /// Adds `--ssh` for each node that the plan would join, to this repair and to the `flags` of its next operation.
    /// Such a node is found only through the others' settings, which a replacement rewrites.
    fn keep_reaching_nodes(
        &mut self,
        plan: &Plan,
        flags: &[String],
    ) -> Result<Vec<String>, ShownError> {
        let is_ssh = |flag: &String| flag.starts_with("--ssh ");
        let (mut own, mut flags) = (
            self.environment.options.access_flags.clone(),
            flags.to_vec(),
        );
        // The first `--ssh` would override the destinations that are saved for the context.
        if !own.iter().any(is_ssh) {
            return Ok(flags);
        }
        for step in plan.steps.iter().chain(&self.dropped_steps) {
            if let Some((Operation::Replace { .. }, needed)) = step.operation() {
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
        (self.dropped_steps, self.is_join_optional) = (Vec::new(), false);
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

    /// Returns the new state if a replacement has halted, and the plan now begins with the repair of another member.
    async fn assess_after_second_failure(&mut self, halted: &Operation) -> Option<Assessment> {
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
        let (operation, access_flags) = step.operation()?;
        // Whether a removed member should join again is a choice, unless this repair removed it for that purpose.
        let was_removed_here = |name| {
            let mut tried = self.progress.tried.iter();
            tried.any(|it| matches!(it, Operation::Replace { also_remove, .. } if also_remove.contains(name)))
        };
        let is_rejoin = matches!(operation, Operation::Replace { member, .. } if was_removed_here(member))
            && step.remedy.choices.iter().all(|it| it.loses.is_none());
        (step.kind == StepKind::Automatic || is_rejoin)
            .then(|| (operation.clone(), access_flags.to_vec()))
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

        let unchanged = match self.has_changed_nothing() {
            true => "nothing was changed",
            false => "nothing more was changed",
        };
        self.print_state(assessment);
        if assessment.observation.has_cluster_api() {
            printer.warning(CLUSTER_API_WARNING);
        }
        // A comparison changes nothing, and what follows from it is confirmed separately.
        let only_reads = operations == [Operation::CompareFiles];
        let overridden = self.show_doubts(assessment, &operations);
        self.progress.confirmed = operations;
        let is_confirmed = self.progress.yes
            || only_reads
            || command::ask(printer, "run this plan", "repair", unchanged).await?;
        add_new(
            &mut self.answers.overridden,
            overridden.filter(|_| is_confirmed),
        );
        Ok(is_confirmed)
    }

    /// The environment with the overrides that the operator has given.
    fn answered_environment(&self) -> Environment {
        let mut own = self.environment.clone();
        own.options.aside_dir.clone_from(&self.answers.aside_dir);
        add_new(
            &mut own.options.choices.overridden,
            self.answers.overridden.iter().copied(),
        );
        own
    }

    async fn perform(&self, work: &Work, flags: &[String]) -> Result<Performed, ShownError> {
        let mut own = self.answered_environment();
        own.options.choices.repair = Some(self.progress.clone());
        let run = match work {
            Work::Planned(Operation::Resume { run }) => load_runs(&own.options.runs_dir)?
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
            self.answers.for_recovery(),
            self.presenter,
        ))
        .await
    }

    /// Ends after an operation has failed and said how to resume it.
    async fn fail(&mut self, mut assessment: Assessment, code: u8) -> Result<u8, ShownError> {
        let current = match code == exit::of_error(Kind::Interrupted) {
            true => None,
            false => cancel_on_interrupt(self.assess()).await.ok(),
        };
        (assessment.verdict, assessment.plan) = (Verdict::Unknown, Plan::default());
        "the cluster was not checked after the last operation".clone_into(&mut assessment.summary);
        self.report_failure(&current.unwrap_or(assessment), code)
    }
}
