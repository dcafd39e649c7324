// SPDX-License-Identifier: Apache-2.0

//! What to do about one problem.

use serde::{Deserialize, Serialize};

use crate::{Choice, Command, MemberIndex};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remedy {
    /// One or two sentences.
    pub text: String,
    /// Commands to run, in order, complete with the access flags in use. If there are choices,
    /// these are the commands of the first, so that a reader who ignores `choices` follows only one.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub commands: Vec<Command>,
    /// Alternatives, of which the operator follows exactly one.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub choices: Vec<Choice>,
    /// What following the text and the commands does to the members.
    #[serde(skip)]
    pub effects: Vec<(MemberIndex, Effect)>,
    /// Whether the operation that would help is refused, so that the remedy only explains why.
    #[serde(skip)]
    pub is_blocked: bool,
    /// What to do once the other members no longer block it.
    #[serde(skip)]
    pub later: Option<Box<Self>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Stop,
    /// Starts or restarts the member, whatever its state.
    Start,
    /// Removes the member's fault. It then reconnects if it runs, and starts if it has a supervisor.
    Cure,
    /// Has the consequences of a cure, but through a change elsewhere, such as a peer's new certificate.
    Expose,
}

impl Remedy {
    pub fn new(text: impl Into<String>, commands: impl IntoIterator<Item = Command>) -> Self {
        Self {
            text: text.into(),
            commands: commands.into_iter().collect(),
            ..Self::default()
        }
    }

    /// Builds a remedy from lines that only the operator runs.
    pub fn manual(text: impl Into<String>, lines: impl IntoIterator<Item = String>) -> Self {
        Self::new(text, lines.into_iter().map(Command::from))
    }

    #[must_use]
    pub fn with_effects(
        mut self,
        effects: impl IntoIterator<Item = (MemberIndex, Effect)>,
    ) -> Self {
        self.effects.extend(effects);
        self
    }

    /// Whether it has an operation, and needs nothing from the operator.
    pub fn is_automatic(&self) -> bool {
        let mut changes = self
            .commands
            .iter()
            .filter(|it| !it.is_read_only())
            .peekable();
        self.choices.is_empty()
            && changes.peek().is_some()
            && changes.all(|it| it.operation().is_some())
    }

    /// Inserts `commands` at the start of the remedy and of each alternative that it offers.
    pub fn prepend_commands(&mut self, commands: &[Command]) {
        for choice in &mut self.choices {
            choice.commands.splice(..0, commands.iter().cloned());
        }
        self.commands.splice(..0, commands.iter().cloned());
    }

    /// Replaces the commands with alternatives. The most cautious one comes first.
    #[must_use]
    pub fn with_choices(mut self, choices: impl IntoIterator<Item = Choice>) -> Self {
        self.choices = choices.into_iter().collect();
        self.commands = Choice::first_commands(&self.choices);
        self
    }

    /// Returns the commands of all choices. The choices are alternatives, so do not run these in sequence.
    pub fn all_commands(&self) -> impl Iterator<Item = &Command> {
        let others = self.choices.iter().skip(1);
        self.commands
            .iter()
            .chain(others.flat_map(|choice| &choice.commands))
    }
}
