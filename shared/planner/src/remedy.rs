// SPDX-License-Identifier: Apache-2.0

//! What to do about one problem.

use serde::{Deserialize, Serialize};

use crate::Choice;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remedy {
    /// One or two sentences.
    pub text: String,
    /// Commands to run, in order, complete with the access flags in use. If there are choices,
    /// these are the commands of the first, so that a reader who ignores `choices` follows only one.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub commands: Vec<String>,
    /// Alternatives, of which the operator follows exactly one.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub choices: Vec<Choice>,
}

impl Remedy {
    pub fn new(text: impl Into<String>, commands: impl IntoIterator<Item = String>) -> Self {
        Self {
            text: text.into(),
            commands: commands.into_iter().collect(),
            choices: Vec::new(),
        }
    }

    /// Inserts `commands` at the start of the remedy and of each alternative that it offers.
    pub fn prepend_commands(&mut self, commands: &[String]) {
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
    pub fn all_commands(&self) -> impl Iterator<Item = &String> {
        let others = self.choices.iter().skip(1);
        self.commands
            .iter()
            .chain(others.flat_map(|choice| &choice.commands))
    }
}
