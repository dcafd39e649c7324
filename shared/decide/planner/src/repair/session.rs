// SPDX-License-Identifier: Apache-2.0

//! The state of one `repair`, and its rules. Nothing here reads or changes a cluster.

use base::list::add_new;
use serde::{Deserialize, Serialize};

use super::{Answers, OVERRIDES, Work, work_of};
use crate::{
    Choice, Command, KeptData, Need, Plan, PlanEntry, Refusal, RefusalId, Remedy, StepKind, Task,
};

/// The refusals during an operation that a repair turns into its question about which data to keep.
pub const DATA_QUESTIONS: [RefusalId; 2] = [RefusalId::MoreDataThanHere, RefusalId::LogDiffers];

/// The part of a session that each journal stores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RepairProgress {
    /// The operations that the user has agreed to.
    pub confirmed: Vec<Task>,
    /// The operations that have begun. None of them is run again.
    pub tried: Vec<Task>,
    /// Whether `--yes` also covers a plan that has changed.
    pub yes: bool,
}

#[derive(Default)]
pub struct Session {
    pub progress: RepairProgress,
    /// The answers that are not used up.
    pub answers: Answers,
    /// Why the last operation did not run or finish.
    pub refusals: Vec<Refusal>,
    /// The members whose data the operator has given up, as it was compared when `--keep` was applied.
    given_up: Vec<KeptData>,
    /// The plan as it was before a refusal took the place of its first step.
    dropped_steps: Vec<PlanEntry>,
    /// The starts that were refused until another operation has finished.
    postponed_starts: Vec<Task>,
}

#[derive(Debug)]
pub enum Move {
    /// The user must first agree to these operations.
    Confirm(Vec<Task>),
    /// With the access flags.
    Run(Work, Vec<String>),
    /// No answer selects a choice of the first step, or the operator must do that step.
    Ask,
    /// This operation is planned again, although it did not help.
    Stop(Task),
}

/// How a piece of work ended.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// With the members whose data it compared.
    Done(Vec<String>),
    NothingToDo,
    /// It did not begin.
    Refused(Vec<Refusal>),
    /// It began, and was then refused.
    Halted(Vec<Refusal>),
    Failed,
}

/// The plan with which the repair goes on.
#[derive(Debug, PartialEq, Eq)]
pub enum After {
    NewCheck,
    /// The one of the check that [`Outcome::suggests_second_failure`] asked for.
    FreshPlan,
    /// The same one, in which a refusal has taken the place of the first step.
    RevisedPlan,
    End,
}

impl Outcome {
    /// Whether another member may have failed during a replacement, which would make the plan outdated.
    pub fn suggests_second_failure(&self, work: &Work) -> bool {
        let is_suggested = match self {
            Self::Refused(refusals) => has_any(refusals, &[RefusalId::QuorumLost]),
            Self::Halted(refusals) => {
                refusals.iter().any(|it| it.id.awaits_other_steps())
                    && !has_any(refusals, &DATA_QUESTIONS)
                    && !has_any(refusals, &[RefusalId::NewerDataExists])
            }
            Self::Failed => true,
            Self::Done(_) | Self::NothingToDo => false,
        };
        is_suggested && matches!(work.operation(), Task::Replace { .. } | Task::Resume { .. })
    }
}

impl Session {
    pub fn new(progress: RepairProgress, answers: Answers) -> Self {
        Self {
            progress,
            answers,
            ..Self::default()
        }
    }

    pub fn next(&self, plan: &Plan, healthy: &[&str]) -> Move {
        let Some((operation, flags)) = self.planned(plan) else {
            return match self.answered(plan, healthy) {
                Some((work, flags)) => Move::Run(work, flags.to_vec()),
                None => Move::Ask,
            };
        };
        // Resuming a run that was just refused would only be refused again.
        let resumes_refused = !self.refusals.is_empty() && matches!(operation, Task::Resume { .. });
        if self.progress.tried.contains(operation) || resumes_refused {
            return Move::Stop(operation.clone());
        }
        let commands = plan
            .automatic_steps()
            .iter()
            .flat_map(|it| &it.remedy.commands);
        let operations = Vec::from_iter(commands.filter_map(Command::operation).cloned());
        // An agreement covers these operations in this order.
        let mut confirmed = self.progress.confirmed.iter();
        match operations
            .iter()
            .all(|it| confirmed.any(|known| known == it))
        {
            true => Move::Run(Work::Planned(operation.clone()), flags.to_vec()),
            false => Move::Confirm(operations),
        }
    }

    /// The first step's operation with its access flags, unless that step needs the operator.
    pub fn planned<'p>(&self, plan: &'p Plan) -> Option<(&'p Task, &'p [String])> {
        let step = plan.steps.first()?;
        let (operation, access_flags) = step.operation()?;
        // Whether a removed member should join again is a choice, unless this repair removed it for that purpose.
        let was_removed_here = |name| {
            let mut tried = self.progress.tried.iter();
            tried.any(
                |it| matches!(it, Task::Replace { also_remove, .. } if also_remove.contains(name)),
            )
        };
        let is_rejoin = matches!(operation, Task::Replace { member, .. } if was_removed_here(member))
            && step.remedy.choices.iter().all(|it| it.loses.is_none());
        (step.kind == StepKind::Automatic || is_rejoin).then_some((operation, access_flags))
    }

    fn answered<'p>(&self, plan: &'p Plan, healthy: &[&str]) -> Option<(Work, &'p [String])> {
        let mut offered = plan
            .steps
            .first()?
            .remedy
            .choices
            .iter()
            .filter_map(work_of);
        offered.find(|(work, _)| match work {
            // A loss that the comparison did not show when `--keep` was applied is not covered.
            Work::Keep(data) if self.given_up.iter().any(|it| it.covers(data)) => true,
            _ => self.answers.allows(work, plan, healthy),
        })
    }

    /// Uses up the answer that allows `work`, so that nothing is repeated and no later loss is accepted, and leaves only
    /// that choice in the plan. `compared` is what the question said about each member's data.
    pub fn begin(&mut self, work: &Work, plan: &mut Plan, compared: &[KeptData]) {
        match work {
            Work::Planned(operation) => return self.progress.tried.push(operation.clone()),
            Work::Keep(KeptData::Cluster { replaced, .. }) => {
                if self.answers.keep.take().is_some() {
                    self.given_up = compared.to_vec();
                }
                self.given_up.retain(|it| !matches!(it, KeptData::Cluster { replaced: name, .. } if name == replaced));
                self.answers.rejoin.retain(|it| it != replaced);
            }
            Work::Keep(_) => self.answers.keep = None,
            Work::Rejoin(member) => self.answers.rejoin.retain(|it| it != member),
            Work::RemoveDestroyed(member) => self.answers.destroyed.retain(|it| it != member),
        }
        if let Some(PlanEntry { remedy, .. }) = plan.steps.first_mut() {
            remedy
                .choices
                .retain(|it| work_of(it).is_some_and(|(offered, _)| offered == *work));
            remedy.choices.truncate(1);
            remedy.commands = Choice::first_commands(&remedy.choices);
        }
    }

    /// `fresh` is the plan of a new check, if the outcome suggests a second failure.
    pub fn record(
        &mut self,
        (work, flags): (&Work, &[String]),
        outcome: Outcome,
        plan: &mut Plan,
        fresh: Option<&Plan>,
    ) -> After {
        let operation = work.operation();
        self.refusals.clear();
        if let Some((next @ (Task::Restart { .. } | Task::CompareFiles), _)) =
            fresh.and_then(|it| self.planned(it))
            && !self.progress.tried.contains(next)
        {
            // A refused operation may help once the other member is back.
            if !matches!(outcome, Outcome::Failed) {
                self.progress.tried.retain(|it| *it != operation);
            }
            if let Outcome::Halted(refusals) = outcome {
                self.refusals = refusals;
            }
            return After::FreshPlan;
        }
        let refused = Command::run(operation.clone(), flags);
        match outcome {
            Outcome::Done(compared) => {
                self.finish(work, &compared);
                After::NewCheck
            }
            Outcome::NothingToDo => After::NewCheck,
            // The members have started by themselves since the check.
            Outcome::Refused(refusals)
                if refusals.iter().all(|it| it.id == RefusalId::HasQuorum) =>
            {
                After::NewCheck
            }
            Outcome::Refused(refusals) => {
                let (kind, remedy) = step_after(&refusals, refused);
                if kind == StepKind::Automatic && matches!(operation, Task::Restart { .. }) {
                    self.postponed_starts.push(operation);
                }
                self.revise(plan, (kind, remedy), refusals);
                After::RevisedPlan
            }
            Outcome::Halted(refusals) if has_any(&refusals, &DATA_QUESTIONS) => {
                self.revise(plan, step_after(&refusals, refused), refusals);
                After::RevisedPlan
            }
            Outcome::Halted(refusals) => {
                self.refusals = refusals;
                // Only the replay shows this loss, so a new plan would lack the choices that the recovery has printed.
                // And if only the operator may take the next step, the operation has printed it.
                match has_any(
                    &self.refusals,
                    &[RefusalId::NewerDataExists, RefusalId::NotOursToChange],
                ) {
                    true => After::End,
                    false => After::NewCheck,
                }
            }
            Outcome::Failed => After::End,
        }
    }

    fn finish(&mut self, work: &Work, compared: &[String]) {
        let operation = work.operation();
        // The joins in `--rejoin` complete a recovery, so they need no consent that it did not need or has been given.
        if operation == Task::CompareFiles && !self.answers.rejoin.is_empty() {
            // A recovery joins its own members as learners on every release.
            add_new(&mut self.answers.overridden, [RefusalId::VoterBesideOne]);
        }
        if let Work::Keep(KeptData::Member {
            source,
            accept_data_loss: true,
            ..
        }) = work
        {
            // A source that was not listed is left out too, and would get the same question again.
            for name in self
                .answers
                .rejoin
                .iter()
                .chain([source])
                .filter(|it| compared.contains(it))
            {
                self.given_up.push(KeptData::Cluster {
                    replaced: name.clone(),
                    overrides: vec![RefusalId::MoreDataThanHere],
                    own_writes: usize::MAX,
                });
            }
        }
        // A loss that shows only after a change was not part of the question. A stop changes no data.
        if !matches!(operation, Task::Stop { .. }) {
            self.answers.keep = None;
        }
        // These depend on the state of the other members, which has changed.
        let postponed = std::mem::take(&mut self.postponed_starts);
        self.progress.tried.retain(|it| {
            *it == operation
                || !(matches!(it, Task::Resume { .. } | Task::CompareFiles)
                    || postponed.contains(it))
        });
    }

    /// Puts the remedy of `refusals` in the place of the first step. The later steps assumed that it would run, and go too.
    pub fn revise(
        &mut self,
        plan: &mut Plan,
        (kind, remedy): (StepKind, Remedy),
        refusals: Vec<Refusal>,
    ) {
        (self.dropped_steps, self.refusals) = (std::mem::take(&mut plan.steps), refusals);
        if let Some(mut first) = self.dropped_steps.first().cloned() {
            if matches!(first.operation(), Some((Task::CompareFiles, _))) {
                first.members.clear();
            }
            plan.steps = PlanEntry {
                kind,
                remedy,
                conditions: Vec::new(),
                notes: Vec::new(),
                ..first
            }
            .split();
        }
    }

    /// The steps of the plan, and those that a revision has dropped from it.
    pub fn all_steps<'a>(&'a self, plan: &'a Plan) -> impl Iterator<Item = &'a PlanEntry> {
        plan.steps.iter().chain(&self.dropped_steps)
    }

    pub fn forget_revision(&mut self) {
        self.dropped_steps.clear();
    }
}

fn has_any(refusals: &[Refusal], ids: &[RefusalId]) -> bool {
    refusals.iter().any(|it| ids.contains(&it.id))
}

/// Turns refusals into the next step. An operation reads more than a check does, and may name a better one.
pub fn step_after(refusals: &[Refusal], refused: Command) -> (StepKind, Remedy) {
    let mut open = Vec::from_iter(refusals.iter().filter(|it| !it.overridden));
    if let [refusal] = open[..]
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
    // The commands of a choice are refused until the other causes are gone.
    open.sort_by_key(|it| (!it.choices.is_empty(), OVERRIDES.contains(&it.id)));
    let Some(refusal) = open.pop() else {
        let text = "Run this command yourself.";
        return (
            StepKind::Decision,
            Remedy::new(Need::Attention, [], text, [refused]),
        );
    };
    let mut remedy = refusal.to_remedy();
    // Each answer has the flags of the other refusals, so those need no step.
    let earlier = open.into_iter().filter(|it| !OVERRIDES.contains(&it.id));
    remedy.before.splice(..0, earlier.map(Refusal::to_remedy));
    if let Some(flag) = &refusal.override_flag
        && remedy.choices.is_empty()
    {
        let own = remedy
            .commands
            .iter()
            .filter(|it| !it.contains(flag.as_str()))
            .cloned();
        let choices = [
            Choice::new("Correct that, and run the repair again.", own),
            Choice::new(
                format!("Continue although {}.", refusal.id.title()),
                [refused.overriding(flag)],
            ),
        ];
        remedy = remedy.with_choices(choices);
    } else if remedy.commands.is_empty() {
        remedy.commands.push(refused);
    }
    (StepKind::Decision, remedy)
}
