// SPDX-License-Identifier: Apache-2.0

//! The plan for a cluster, as reports show it and as `repair` runs it.

use serde::{Deserialize, Serialize};

use crate::{Command, Operation, Remedy};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    pub kind: StepKind,
    /// The ids of the findings that the step addresses.
    pub findings: Vec<String>,
    /// The members that the step is about. It is empty for a step about the cluster.
    pub members: Vec<String>,
    #[serde(flatten)]
    pub remedy: Remedy,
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

impl Step {
    /// Makes a step of each action of the remedy.
    pub fn split(mut self) -> Vec<Self> {
        let (before, after) = (
            std::mem::take(&mut self.remedy.before),
            std::mem::take(&mut self.remedy.after),
        );
        let to_steps = |remedies: Vec<Remedy>, kind| {
            let actions = remedies.into_iter().flat_map(Remedy::into_actions);
            Vec::from_iter(actions.map(|remedy| Self {
                kind,
                findings: self.findings.clone(),
                members: self.members.clone(),
                remedy,
                stops: Vec::new(),
                starts: Vec::new(),
                reconnects: Vec::new(),
            }))
        };
        let (before, after) = (
            to_steps(before, self.kind),
            to_steps(after, StepKind::Manual),
        );
        [before, vec![self], after].concat()
    }
}

impl Plan {
    /// The steps that `repair` runs before it needs the operator.
    pub fn automatic_steps(&self) -> &[Step] {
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
            .find(|it| matches!(it.operation(), Some(Operation::Restart { .. })))
    }
}
