// SPDX-License-Identifier: Apache-2.0

//! A refusal tells the operator why an operation does not proceed, and what to do instead.

use base::error::ShownError;
use serde::{Deserialize, Serialize};

use super::{Choice, RefusalId};
use crate::Command;
use crate::script::indented;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    pub id: RefusalId,
    /// A sentence that says what is wrong, and names the value that caused it.
    pub sentence: String,
    pub remedy: String,
    /// A manual procedure, in order.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub steps: Vec<String>,
    /// Commands to run, in order. If there are choices, these are the commands of the first.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub commands: Vec<Command>,
    /// Alternatives, of which the operator follows exactly one.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub choices: Vec<Choice>,
    pub override_flag: Option<String>,
    /// Whether the operator passed `override_flag` to continue despite the refusal.
    pub overridden: bool,
}

impl RefusalId {
    /// Whether the refusal ends once the other steps of a plan have repaired or stopped members.
    pub fn awaits_other_steps(self) -> bool {
        matches!(
            self,
            Self::QuorumLost
                | Self::QuorumWouldBeLost
                | Self::ChangeWouldBeRefused
                | Self::UnstartedMember
                | Self::AnotherLearner
                | Self::MemberUnhealthy
        )
    }

    /// Whether the refusal leaves a decision to the operator, and prints the command for each answer.
    pub fn asks_for_consent(self) -> bool {
        matches!(
            self,
            Self::MoreDataThanHere | Self::VoterBesideOne | Self::HeldByAService
        )
    }
}

impl Refusal {
    pub fn new(id: RefusalId, sentence: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            id,
            sentence: sentence.into(),
            remedy: remedy.into(),
            steps: Vec::new(),
            commands: Vec::new(),
            choices: Vec::new(),
            override_flag: id.override_flag().map(str::to_owned),
            overridden: false,
        }
    }

    /// Returns a line that names the advised commands which no test runs.
    pub fn caveat(&self) -> Option<String> {
        let text = format!("{}\n{}", self.remedy, self.steps.join("\n"));
        let of_choices = self.choices.iter().flat_map(|choice| &choice.commands);
        crate::evidence::caveat(&text, self.commands.iter().chain(of_choices))
    }

    pub fn to_error(&self) -> ShownError {
        let mut hint = self.remedy.clone();
        for (number, step) in (1..).zip(&self.steps) {
            hint += &format!("\n  {number}. {step}");
        }
        for (heading, choice) in Choice::with_headings(&self.choices) {
            hint += &format!("\n  {heading}: {}", choice.text());
            for command in &choice.commands {
                hint += &format!("\n    $ {}", indented(command, "    $ ".len()));
            }
        }
        for command in self.commands.iter().filter(|_| self.choices.is_empty()) {
            hint += &format!("\n  $ {}", indented(command, "  $ ".len()));
        }
        hint.extend(self.caveat());
        let error = ShownError::refused(format!("{} ({})", self.sentence, self.id)).with_hint(hint);
        match &self.override_flag {
            Some(flag) if self.choices.is_empty() => {
                error.with_hint(format!("To continue anyway, add `{flag}`."))
            }
            _ => error,
        }
    }

    /// Replaces the commands with alternatives. The most cautious one comes first.
    #[must_use]
    pub fn with_choices(mut self, choices: impl IntoIterator<Item = Choice>) -> Self {
        self.choices = choices.into_iter().collect();
        self.commands = Choice::first_commands(&self.choices);
        self
    }

    #[must_use]
    pub fn with_commands(mut self, commands: impl IntoIterator<Item = impl Into<Command>>) -> Self {
        self.commands.extend(commands.into_iter().map(Into::into));
        self
    }

    /// The refusal for a request that etcd's authentication rejected with `error`.
    pub fn not_permitted(error: &str) -> Self {
        Self::new(
            RefusalId::NotPermitted,
            format!("etcd's authentication rejected a request: {error}"),
            "Pass a user with the root role in `--user NAME`, and check its password.",
        )
    }
}
