// SPDX-License-Identifier: Apache-2.0

//! The plan for a cluster, as reports show it and as `repair` runs it.

use serde::{Deserialize, Serialize};

use crate::{Action, Command, Remedy, Task};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    pub steps: Vec<PlanEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanEntry {
    pub kind: StepKind,
    /// The ids of the findings that the step addresses.
    pub findings: Vec<String>,
    /// The members that the step is about. It is empty for a step about the cluster.
    pub members: Vec<String>,
    /// What the operator must read or confirm before the step.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub conditions: Vec<String>,
    #[serde(flatten)]
    pub remedy: Remedy,
    /// What the operator must read or do after the step's commands.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub notes: Vec<String>,
    pub stops: Vec<String>,
    /// The members that the step starts, or that can start by themselves afterwards.
    pub starts: Vec<String>,
    pub reconnects: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepKind {
    /// `repair` can run it.
    Automatic,
    Manual,
    /// It has choices, or depends on something that only the operator knows.
    Decision,
}

impl PlanEntry {
    /// Makes a step of each action that has a command or a choice. The others become conditions and notes.
    pub fn split(mut self) -> Vec<Self> {
        let before = std::mem::take(&mut self.remedy.before);
        let after = std::mem::take(&mut self.remedy.after);
        let is_only_text = |it: &Remedy| it.commands.is_empty() && it.choices.is_empty();
        let (mut steps, mut conditions) = (Vec::new(), Vec::new());
        for action in before.into_iter().flat_map(Remedy::into_actions) {
            if is_only_text(&action) {
                conditions.push(action.text);
                conditions.extend(action.caveat);
            } else {
                let conditions = std::mem::take(&mut conditions);
                steps.push(Self {
                    conditions,
                    ..self.beside(self.kind, action)
                });
            }
        }
        let mut last = Self { conditions, ..self };
        for action in after.into_iter().flat_map(Remedy::into_actions) {
            if is_only_text(&action) {
                last.notes.push(action.text);
                last.notes.extend(action.caveat);
            } else {
                let next = last.beside(StepKind::Manual, action);
                steps.push(std::mem::replace(&mut last, next));
            }
        }
        steps.push(last);
        steps
    }

    /// Another step for the same findings and members.
    fn beside(&self, kind: StepKind, remedy: Remedy) -> Self {
        Self {
            kind,
            findings: self.findings.clone(),
            members: self.members.clone(),
            conditions: Vec::new(),
            remedy,
            notes: Vec::new(),
            stops: Vec::new(),
            starts: Vec::new(),
            reconnects: Vec::new(),
        }
    }

    /// The conditions, the action and the notes, in the order in which they are read.
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        let action = std::iter::once(&self.remedy.text);
        self.conditions.iter().chain(action).chain(&self.notes)
    }

    /// The operation with which the step begins to change the cluster, and the access flags that it needs.
    pub fn operation(&self) -> Option<(&Task, &[String])> {
        let mut commands = self.remedy.commands.iter();
        match commands.find(|it| !it.is_read_only())?.action() {
            Action::Run {
                operation,
                access_flags,
            } => Some((operation, access_flags)),
            _ => None,
        }
    }
}

impl Plan {
    /// The steps that `repair` runs before it needs the operator.
    pub fn automatic_steps(&self) -> &[PlanEntry] {
        let automatic = self
            .steps
            .iter()
            .take_while(|it| it.kind == StepKind::Automatic);
        &self.steps[..automatic.count()]
    }

    /// The command that starts the member whose node the first step repairs. Until that start, the member's log
    /// keeps its error, and a new plan begins with the same step.
    pub fn start_after_first_step(&self) -> Option<&Command> {
        let (first, rest) = self.steps.split_first()?;
        let start = rest.iter().find(|it| {
            first.kind == StepKind::Manual
                && first.stops.is_empty()
                && it.findings == first.findings
                && it.members == first.members
        })?;
        start
            .remedy
            .commands
            .iter()
            .find(|it| matches!(it.operation(), Some(Task::Restart { .. })))
    }
}
