// SPDX-License-Identifier: Apache-2.0

//! The alternatives that a remedy or a refusal offers to the operator.

use serde::{Deserialize, Serialize};

use crate::Command;

/// One of several ways forward that exclude each other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    /// What the choice does or when it applies, as one or more sentences.
    pub label: String,
    /// The data that the choice gives up, worded to follow "This loses".
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub loses: Option<String>,
    /// How many objects the choice loses, if the data was compared.
    #[serde(skip)]
    pub lost_objects: Option<u64>,
    /// Lines that name the objects which the choice loses, if the data was compared.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub details: Vec<String>,
    /// The commands to run, in order.
    #[serde(default)]
    pub commands: Vec<Command>,
    /// The `repair` command that makes this choice in place of `commands`, and goes on with the rest of the plan.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub answer: Option<Command>,
}

impl Choice {
    pub fn new(label: impl Into<String>, commands: impl IntoIterator<Item = Command>) -> Self {
        Self {
            label: label.into(),
            commands: commands.into_iter().collect(),
            ..Self::default()
        }
    }

    #[must_use]
    pub fn with_loss(mut self, what: impl Into<String>) -> Self {
        self.loses = Some(what.into());
        self
    }

    /// Returns the label, followed by a sentence about any lost data.
    pub fn text(&self) -> String {
        match &self.loses {
            Some(what) => format!("{} This loses {what}.", self.label),
            None => self.label.clone(),
        }
    }

    /// The commands that a person is shown.
    pub fn shown_commands(&self) -> &[Command] {
        match &self.answer {
            Some(answer) => std::slice::from_ref(answer),
            None => &self.commands,
        }
    }

    /// Pairs each choice with its heading. Letters are used because numbers would suggest steps.
    pub fn with_headings(choices: &[Self]) -> impl Iterator<Item = (String, &Self)> {
        ('A'..).zip(choices).map(|(letter, choice)| match letter {
            'A' => ("choice A".to_owned(), choice),
            _ => (format!("or choice {letter}"), choice),
        })
    }

    /// Puts the smallest loss first. A choice whose loss was not counted keeps its place.
    pub(super) fn ordered_by_loss(choices: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut choices = Vec::from_iter(choices);
        let is_counted = |choice: &Self| choice.lost_objects.is_some();
        let mut counted = Vec::from_iter(choices.iter().filter(|it| is_counted(it)).cloned());
        counted.sort_by_key(|it| it.lost_objects);
        for (place, choice) in choices.iter_mut().filter(|it| is_counted(it)).zip(counted) {
            *place = choice;
        }
        choices
    }

    pub(super) fn first_commands(choices: &[Self]) -> Vec<Command> {
        choices.first().map_or_default(|it| it.commands.clone())
    }
}
