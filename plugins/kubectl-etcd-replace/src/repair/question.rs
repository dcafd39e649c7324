// SPDX-License-Identifier: Apache-2.0

//! Collects every decision that the rest of a plan is known to need, and turns each answer into one command.

use base::error::{Kind, ShownError};
use base::list::add_new;
use diagnosis::report::Assessment;
use engine::interrupt::cancel_on_interrupt;
use operations::{data_choice, recover};
use planner::repair::{Answers, OVERRIDES, Work, step_after, work_of};
use planner::{
    Choice, Command, KeptData, Need, Plan, PlanEntry, Refusal, RefusalId, StepKind, Task,
};

use super::answers::for_recovery;
use super::{Repair, healthy_members};

/// What the operator is asked, beside the choices of the plan's first step.
#[derive(Default)]
pub(super) struct Question {
    /// The answers that make each of those choices, if `repair` can carry it out.
    pub answers: Vec<Option<Answers>>,
    /// What keeping the cluster's data means for each member whose data was compared with it.
    pub compared: Vec<KeptData>,
}

/// What the other steps of the plan need if the running cluster is kept.
#[derive(Default)]
struct Outlook {
    answers: Answers,
    access_flags: Vec<String>,
    /// The choices between the cluster's data and that of each further member.
    choices: Vec<Choice>,
    /// The refusals that `answers` overrides.
    accepted: Vec<String>,
}

impl Repair {
    /// Completes the choices of the first step. This reads the members' files, and changes nothing.
    pub(super) async fn pose(
        &mut self,
        assessment: &mut Assessment,
    ) -> Result<Question, ShownError> {
        if self.session.refusals.is_empty() {
            // The first join finds the same fault, and knows what the recovery would lose.
            let mut plan = assessment.plan.clone();
            let is_fault = |step: &PlanEntry| step.findings == [RefusalId::LogDiffers.as_str()];
            let has_faulty_log = plan.steps.first().is_some_and(is_fault);
            if has_faulty_log {
                plan.steps.remove(0);
            }
            self.compare_choices(&mut plan, has_faulty_log).await?;
            if !self.session.refusals.is_empty() {
                assessment.plan = plan;
            }
        }
        let Some(step) = assessment
            .plan
            .steps
            .first()
            .filter(|it| !it.remedy.choices.is_empty())
        else {
            return Ok(Question::default());
        };
        let outlook = Box::pin(self.look_ahead(step, &assessment.plan)).await?;
        let mut choices = step.remedy.choices.clone();
        let mut question = Question::default();
        for choice in choices.iter().chain(&outlook.choices) {
            if let Some((Work::Keep(data @ KeptData::Cluster { .. }), _)) = work_of(choice) {
                question.compared.push(data);
            }
        }
        add_further_choices(&mut choices, &outlook.choices);
        // The further members can change which choice loses least.
        let mut remedy = step.remedy.clone().with_choices(choices);

        // These nodes cannot join before a recovery. It joins only those that the members' files still list.
        let mut waiting = Vec::new();
        if open(&self.session.refusals).any(|it| it.id == RefusalId::LogDiffers) {
            for step in self.session.all_steps(&assessment.plan) {
                if let Some((Task::Replace { member, .. }, _)) = step.operation() {
                    add_new(&mut waiting, step.members.iter().chain([member]).cloned());
                }
            }
        }
        waiting.sort();
        let overrides = open(&self.session.refusals)
            .map(|it| it.id)
            .filter(|id| OVERRIDES.contains(id));
        let overrides = Answers {
            overridden: overrides.collect(),
            ..Answers::default()
        };
        let only_needs_overrides =
            open(&self.session.refusals).all(|it| OVERRIDES.contains(&it.id));
        for choice in &mut remedy.choices {
            let mut access_flags = self.environment.options.access_flags.clone();
            let (mut answers, keeps_cluster) = match work_of(choice) {
                Some((work, flags)) => {
                    access_flags = flags.to_vec();
                    let is_recovery = matches!(
                        work,
                        Work::Keep(KeptData::Member { .. } | KeptData::Newest { .. })
                    );
                    (
                        Answers::allowing(&work, &assessment.plan, &healthy_members(assessment)),
                        !is_recovery,
                    )
                }
                None if only_needs_overrides
                    && !overrides.overridden.is_empty()
                    && choice.commands.iter().any(Command::needs_consent) =>
                {
                    (Some(Answers::default()), true)
                }
                None => (None, false),
            };
            if let Some(answers) = &mut answers {
                Box::pin(self.add_needs_of_recovery(choice, answers)).await?;
                // The earlier answers still apply to the rest of the plan, but each loss is accepted only once.
                answers.add(&Answers {
                    keep: None,
                    ..self.session.answers.clone()
                });
                answers.add(&overrides);
                if keeps_cluster {
                    answers.add(&outlook.answers);
                    add_new(&mut access_flags, outlook.access_flags.iter().cloned());
                    for sentence in &outlook.accepted {
                        choice.details.push(format!("Accepts that {sentence}."));
                    }
                    if !outlook.answers.rejoin.is_empty() {
                        let names = outlook.answers.rejoin.join(", ");
                        choice.details.push(format!("Also adds {names} again."));
                    }
                } else if !waiting.is_empty() {
                    add_new(&mut answers.rejoin, waiting.iter().cloned());
                    add_new(&mut access_flags, outlook.access_flags.iter().cloned());
                    choice
                        .details
                        .push(format!("Also adds {} again.", waiting.join(", ")));
                }
                let mut options = self.environment.options.clone();
                options.access_flags = access_flags;
                choice.answer = Some(options.command_with_flags(&answers.arguments()).into());
            }
            question.answers.push(answers);
        }
        remedy.comparison = None;
        assessment.plan.steps[0].remedy = remedy;
        Ok(question)
    }

    /// A replacement offers a recovery without having planned it. This adds what that recovery would ask next.
    async fn add_needs_of_recovery(
        &self,
        choice: &mut Choice,
        answers: &mut Answers,
    ) -> Result<(), ShownError> {
        let Some((
            Work::Keep(KeptData::Member {
                source,
                salvage,
                overwrite,
                accept_data_loss,
            }),
            flags,
        )) = work_of(choice)
        else {
            return Ok(());
        };
        if open(&self.session.refusals).all(|it| it.id != RefusalId::LogDiffers) {
            return Ok(());
        }
        let environment = self.with_access(self.answered_environment(), flags)?;
        let flags = recover::Choices {
            source: Some(source),
            salvage,
            overwrite,
            accept_data_loss,
            ..for_recovery(&self.session.answers)
        };
        let opened = Box::pin(data_choice::recovery_refusals(environment, flags));
        let refusals = match cancel_on_interrupt(opened).await {
            Err(error) if error.kind() == Kind::Interrupted => return Err(error),
            Err(error) => {
                let line = format!("The recovery could not be planned: {}.", error.message());
                choice.details.push(line);
                return Ok(());
            }
            Ok(refusals) => refusals,
        };
        for refusal in open(&refusals) {
            let sentence = &refusal.sentence;
            if OVERRIDES.contains(&refusal.id) {
                add_new(&mut answers.overridden, [refusal.id]);
                choice.details.push(format!("Accepts that {sentence}."));
            } else {
                let remedy = refusal.to_remedy().text;
                choice.details.push(format!(
                    "This command needs one more answer, because {sentence}. {remedy}"
                ));
            }
        }
        Ok(())
    }

    /// Compares the data of the decisions with which the plan begins. The first that turns out to be a choice of data
    /// is asked first, because a join assumes that the running cluster has the right data. With a faulty log, every
    /// join is such a choice.
    async fn compare_choices(
        &mut self,
        plan: &mut Plan,
        has_faulty_log: bool,
    ) -> Result<(), ShownError> {
        for (position, step) in plan.steps.clone().iter().enumerate() {
            if has_faulty_log && !matches!(step.operation(), Some((Task::Replace { .. }, _))) {
                continue;
            }
            if step.kind == StepKind::Automatic && !has_faulty_log {
                break;
            }
            if step.remedy.all_commands().all(Command::is_read_only) {
                continue;
            }
            let is_about_data =
                expects_loss(step) || matches!(step.operation(), Some((Task::CompareFiles, _)));
            if !is_about_data && rejoined_by(step).is_none() && !has_faulty_log {
                break;
            }
            let own_flags = &self.environment.options.access_flags[..];
            let (operation, flags) = step.operation().unwrap_or((&Task::CompareFiles, own_flags));
            let member = match operation {
                Task::Replace { member, .. } => Some(member.as_str()),
                _ => None,
            };
            let mut refusals = self.refusals_of(member, flags, is_about_data).await?;
            if refusals.iter().any(has_data_choice) {
                let (kind, mut completed) =
                    step_after(&refusals, Command::run(operation.clone(), flags));
                let others = step
                    .remedy
                    .choices
                    .iter()
                    .filter(|it| it.loses.is_none() && work_of(it).is_none());
                completed.choices.extend(others.cloned());
                if let [name] = &step.members[..] {
                    completed.caveat = Some(format!("Do not start {name} yourself."));
                }
                plan.steps[..=position].rotate_right(1);
                self.session.revise(plan, (kind, completed), refusals);
                break;
            }
            if is_about_data {
                // A step that promised no comparison already says what to do.
                let is_promised = step.remedy.comparison.is_some() || step.operation().is_some();
                refusals.retain(|it| is_promised && it.id != RefusalId::HasQuorum);
                engine::output::print_refusals(
                    self.environment.printer,
                    &self.environment.options,
                    &refusals,
                );
                break;
            }
        }
        Ok(())
    }

    /// Checks the answers against the plan. If its first operation would be refused with a choice of data, that choice
    /// takes its place, so that `--keep` applies to it.
    pub(super) async fn check_answers(
        &mut self,
        assessment: &mut Assessment,
    ) -> Result<(), ShownError> {
        let refuse = |message: String| {
            let hint = format!(
                "Nothing was changed. Run the repair without that flag:\n  {}",
                self.environment.options.command("repair")
            );
            Err(ShownError::refused(message).with_hint(hint))
        };
        for member in &assessment.observation.members {
            let is_seen =
                member.answered() || member.process.as_ref().is_some_and(|it| it.pod.is_none());
            if is_seen && self.session.answers.destroyed.contains(&member.label) {
                return refuse(format!(
                    "the machine of {0} responds, which contradicts `--destroyed {0}`",
                    member.label
                ));
            }
        }
        let Some((keep, (operation, flags))) = self
            .session
            .answers
            .keep
            .as_ref()
            .zip(self.session.planned(&assessment.plan))
        else {
            return Ok(());
        };
        let member = match operation {
            Task::Replace { member, .. } => Some(member.as_str()),
            Task::CompareFiles => None,
            _ => return Ok(()),
        };
        let refusals = self
            .refusals_of(member, flags, /* is_about_data */ false)
            .await?;
        if refusals.iter().any(has_data_choice) {
            let step = step_after(&refusals, Command::run(operation.clone(), flags));
            self.session.revise(&mut assessment.plan, step, refusals);
        } else if member == Some(keep.as_str()) {
            return refuse(format!(
                "`--keep {keep}` names a member that the plan replaces, and no write was found that only it has"
            ));
        }
        Ok(())
    }

    /// Opens each replacement that is still to come, to learn what it will ask.
    async fn look_ahead(&self, question: &PlanEntry, plan: &Plan) -> Result<Outlook, ShownError> {
        let mut outlook = Outlook::default();
        let is_about_data = question
            .remedy
            .choices
            .iter()
            .any(|it| matches!(work_of(it), Some((Work::Keep(_), _))));
        for step in self.session.all_steps(plan) {
            let Some((Task::Replace { member, .. }, flags)) = step.operation() else {
                continue;
            };
            let replaces_it = |choice: &Choice| matches!(work_of(choice), Some((Work::Keep(KeptData::Cluster { replaced, .. }), _)) if replaced == *member);
            let is_asked =
                step.members == question.members || question.remedy.choices.iter().any(replaces_it);
            if is_asked && !self.session.refusals.is_empty() {
                continue;
            }
            let refusals = self
                .refusals_of(Some(member), flags, expects_loss(step))
                .await?;
            let choices = refusals
                .iter()
                .filter(|it| has_data_choice(it))
                .flat_map(|it| &it.choices);
            if !is_about_data && choices.clone().next().is_some() {
                continue;
            }
            outlook.choices.extend(choices.cloned());
            if step.kind == StepKind::Decision && !is_asked {
                add_new(&mut outlook.answers.rejoin, rejoined_by(step));
            }
            add_new(&mut outlook.access_flags, flags.iter().cloned());
            for refusal in open(&refusals).filter(|it| OVERRIDES.contains(&it.id)) {
                add_new(&mut outlook.answers.overridden, [refusal.id]);
                if open(&self.session.refusals).all(|it| it.sentence != refusal.sentence) {
                    add_new(&mut outlook.accepted, [refusal.sentence.clone()]);
                }
            }
        }
        Ok(outlook)
    }

    /// The refusals of the replacement of `member` or, without one, of a recovery. Data that the cluster contains
    /// is offered as a choice only if `is_about_data`.
    async fn refusals_of(
        &self,
        member: Option<&str>,
        flags: &[String],
        is_about_data: bool,
    ) -> Result<Vec<Refusal>, ShownError> {
        let environment = self.with_access(self.answered_environment(), flags)?;
        let mut refusals = match cancel_on_interrupt(Box::pin(data_choice::prepare(
            environment,
            member,
            &for_recovery(&self.session.answers),
        )))
        .await
        {
            Ok(refusals) => refusals,
            Err(error) if error.kind() == Kind::Interrupted => return Err(error),
            Err(error) => {
                let warning = format!("the data could not be compared: {}", error.message());
                self.environment.printer.warning(&warning);
                Vec::new()
            }
        };
        let loses_nothing = |choice: &Choice| matches!(work_of(choice), Some((Work::Keep(KeptData::Cluster { overrides, .. }), _)) if overrides.is_empty());
        refusals.retain(|it| {
            !it.overridden && (is_about_data || !it.choices.iter().any(loses_nothing))
        });
        Ok(refusals)
    }
}

/// Keeping the cluster gives up the data of every further member too. Keeping one of them is a choice of its own.
fn add_further_choices(choices: &mut Vec<Choice>, further: &[Choice]) {
    let keeps_cluster =
        |it: &Choice| matches!(work_of(it), Some((Work::Keep(KeptData::Cluster { .. }), _)));
    for choice in further {
        match choices.iter_mut().find(|it| keeps_cluster(it)) {
            Some(first) if keeps_cluster(choice) => {
                first.label = "Keep the data of the running cluster, and set the other data aside."
                    .to_owned();
                let losses = Vec::from_iter(first.loses.iter().chain(&choice.loses).cloned());
                first.loses = Some(losses.join("; and "));
                // Members of one history have the same objects, so a sum would count them twice.
                first.lost_objects = first.lost_objects.max(choice.lost_objects);
                // The first line describes the side that is kept, which is the same.
                first.details.extend(choice.details.iter().skip(1).cloned());
            }
            Some(_) => choices.push(choice.clone()),
            // The cluster can be kept only through a recovery, which gives up the same data.
            None if !keeps_cluster(choice) => match choices
                .iter_mut()
                .find(|it| source_of(it) == source_of(choice))
            {
                Some(same) if choice.loses.is_some() => {
                    let known = usize::from(same.loses.is_some());
                    let mut details = std::mem::take(&mut same.details);
                    details.extend(choice.details.iter().skip(known).cloned());
                    *same = Choice {
                        details,
                        ..choice.clone()
                    };
                }
                Some(_) => {}
                None => choices.push(choice.clone()),
            },
            None => {}
        }
    }
}

/// The member from which the choice recovers the cluster.
fn source_of(choice: &Choice) -> Option<String> {
    match work_of(choice)? {
        (Work::Keep(KeptData::Member { source, .. } | KeptData::Newest { source, .. }), _) => {
            Some(source)
        }
        _ => None,
    }
}

fn open(refusals: &[Refusal]) -> impl Iterator<Item = &Refusal> {
    refusals.iter().filter(|it| !it.overridden)
}

fn expects_loss(step: &PlanEntry) -> bool {
    step.remedy.need == Need::DataChoice || step.remedy.choices.iter().any(|it| it.loses.is_some())
}

/// The member that the step offers to add again.
pub(super) fn rejoined_by(step: &PlanEntry) -> Option<String> {
    match step.operation()? {
        (Task::Replace { member, .. }, _) if !step.remedy.choices.is_empty() => {
            Some(member.clone())
        }
        _ => None,
    }
}

fn has_data_choice(refusal: &Refusal) -> bool {
    refusal
        .choices
        .iter()
        .any(|it| matches!(work_of(it), Some((Work::Keep(_), _))))
}
