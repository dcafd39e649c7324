// SPDX-License-Identifier: Apache-2.0

//! A refusal tells the operator why an operation does not proceed, and what to do instead.

use base::error::ShownError;
use serde::{Deserialize, Serialize};

use super::{Choice, RefusalId};
use crate::script::indented;
use crate::{Command, Need, Remedy};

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
    /// The separate actions, if `remedy` joins several.
    #[serde(skip)]
    pub actions: Option<Box<Remedy>>,
}

impl RefusalId {
    /// The flag that lifts the refusal, for the manual. Some flags do so only where the refusal names them.
    pub fn lifted_by(self) -> Option<&'static str> {
        match self {
            Self::HasQuorum => Some("--overwrite"),
            Self::NewerDataExists => Some("--accept-data-loss"),
            Self::CannotStart => Some("--even-if-would-fail"),
            _ => self.override_flag(),
        }
    }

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
            // Most reasons to doubt a member's identity must not be overridden.
            override_flag: id
                .override_flag()
                .filter(|_| id != RefusalId::NotTheMember)
                .map(str::to_owned),
            overridden: false,
            actions: None,
        }
    }

    /// Refuses to replace a member whose settings are right, but whose data is from a cluster of other machines.
    pub fn other_cluster_data(sentence: impl Into<String>) -> Self {
        let id = RefusalId::NotTheMember;
        Self {
            override_flag: id.override_flag().map(str::to_owned),
            ..Self::new(
                id,
                sentence,
                "Check that you named the right node, and that the other cluster does not need it.",
            )
        }
    }

    pub fn from_remedy(id: RefusalId, sentence: impl Into<String>, remedy: Remedy) -> Self {
        let flat = remedy.clone().flattened();
        Self {
            commands: flat.commands,
            choices: flat.choices,
            actions: Some(Box::new(remedy)),
            ..Self::new(id, sentence, flat.text)
        }
    }

    /// Returns what to do instead, for a plan.
    pub fn to_remedy(&self) -> Remedy {
        // A hint can begin in lower case and lack its full stop.
        let mut text = self.remedy.trim_end_matches([':', '.']).to_owned() + ".";
        if let Some(first) = text.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        let single = || Remedy {
            choices: self.choices.clone(),
            ..Remedy::new(Need::Attention, [], text, self.commands.clone())
        };
        let remedy = self.actions.as_deref().cloned().unwrap_or_else(single);
        self.steps.iter().fold(remedy, Remedy::then)
    }

    /// Returns the remedy with its steps, choices and commands.
    pub fn hint(&self) -> String {
        let mut hint = self.remedy.clone();
        for (number, step) in (1..).zip(&self.steps) {
            hint += &format!("\n  {number}. {step}");
        }
        for (heading, choice) in Choice::with_headings(&self.choices) {
            hint += &format!("\n  {heading}: {}", choice.text().replace('\n', "\n    "));
            hint.extend(choice.details.iter().map(|line| format!("\n    {line}")));
            for command in &choice.commands {
                hint += &format!("\n    $ {}", indented(command, "    $ ".len()));
            }
        }
        for command in self.commands.iter().filter(|_| self.choices.is_empty()) {
            hint += &format!("\n  $ {}", indented(command, "  $ ".len()));
        }

        hint
    }

    pub fn to_error(&self) -> ShownError {
        ShownError::refused(format!("{} ({})", self.sentence, self.id))
            .with_hint(self.hint())
            .with_id(self.id.as_str())
    }

    /// Replaces the commands with alternatives. The smallest loss comes first, and else the most cautious one.
    #[must_use]
    pub fn with_choices(mut self, choices: impl IntoIterator<Item = Choice>) -> Self {
        self.choices = Choice::ordered_by_loss(choices);
        self.commands = Choice::first_commands(&self.choices);
        self
    }

    #[must_use]
    pub fn with_commands(mut self, commands: impl IntoIterator<Item = impl Into<Command>>) -> Self {
        let commands: Vec<Command> = commands.into_iter().map(Into::into).collect();
        if let Some(actions) = &mut self.actions {
            actions.append_commands(commands.clone());
        }
        self.commands.extend(commands);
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
