// SPDX-License-Identifier: Apache-2.0

//! What to do about one problem.

use serde::{Deserialize, Serialize};

use crate::{Choice, Command, MemberIndex, Need};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remedy {
    /// One action, in one or two sentences.
    pub text: String,
    /// Commands to run, in order, complete with the access flags in use. If there are choices,
    /// these are the commands of the first, so that a reader who ignores `choices` follows only one.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub commands: Vec<Command>,
    /// Alternatives, of which the operator follows exactly one.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub choices: Vec<Choice>,
    /// A limit of the commands: they are untested, or need a program, a login or a consent.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub caveat: Option<String>,
    /// The actions around this one. In a plan, those without a command are its conditions and notes.
    #[serde(skip)]
    pub before: Vec<Self>,
    #[serde(skip)]
    pub after: Vec<Self>,
    #[serde(skip)]
    pub need: Need,
    /// What following the text and the commands does to the members.
    #[serde(skip)]
    pub effects: Vec<(MemberIndex, Effect)>,
    /// Whether the operation that would help is refused, so that the remedy only explains why.
    #[serde(skip)]
    pub is_blocked: bool,
    /// The `repair` command, if it can list what each choice loses and then ask for one.
    #[serde(skip)]
    pub comparison: Option<Command>,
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
    /// `effects` must name every member that the remedy can stop, start or reconnect, because the planner
    /// checks only those.
    pub fn new(
        need: Need,
        effects: impl IntoIterator<Item = (MemberIndex, Effect)>,
        text: impl Into<String>,
        commands: impl IntoIterator<Item = Command>,
    ) -> Self {
        Self {
            text: text.into(),
            commands: commands.into_iter().collect(),
            choices: Vec::new(),
            caveat: None,
            before: Vec::new(),
            after: Vec::new(),
            need,
            effects: effects.into_iter().collect(),
            is_blocked: false,
            comparison: None,
            later: None,
        }
    }

    /// Like [`Self::new`], for commands that are plain shell lines.
    pub fn with_lines(
        need: Need,
        effects: Vec<(MemberIndex, Effect)>,
        text: impl Into<String>,
        lines: impl IntoIterator<Item = String>,
    ) -> Self {
        Self::new(need, effects, text, lines.into_iter().map(Command::from))
    }

    /// Adds an action that has to precede all others.
    #[must_use]
    pub fn first(mut self, text: impl Into<String>) -> Self {
        self.before.insert(0, Self::new(self.need, [], text, []));
        self
    }

    /// Adds an action that follows all others.
    #[must_use]
    pub fn then(mut self, text: impl Into<String>) -> Self {
        self.after.push(Self::new(self.need, [], text, []));
        self
    }

    #[must_use]
    pub fn untested_on(mut self, platform: &str) -> Self {
        self.caveat = Some(untested_on(platform));
        self
    }

    /// Splits the remedy into its actions, in order.
    pub fn into_actions(mut self) -> Vec<Self> {
        let before = std::mem::take(&mut self.before);
        let after = std::mem::take(&mut self.after);
        let [before, after] =
            [before, after].map(|part| part.into_iter().flat_map(Self::into_actions).collect());
        [before, vec![self], after].concat()
    }

    /// Joins the actions into one text and one list of commands, for output that has no steps.
    #[must_use]
    pub fn flattened(mut self) -> Self {
        for action in std::mem::take(&mut self.before)
            .into_iter()
            .rev()
            .map(Self::flattened)
        {
            self.text = format!("{} {}", action.text, self.text);
            self.prepend_commands(&action.commands);
        }
        for action in std::mem::take(&mut self.after)
            .into_iter()
            .map(Self::flattened)
        {
            self.text = format!("{} {}", self.text, action.text);
            self.append_commands(action.commands);
        }
        self.text
            .extend(self.caveat.take().map(|caveat| format!("\n{caveat}")));
        self
    }

    /// Whether it runs one of our operations, with or without the operator's consent.
    pub fn has_operation(&self) -> bool {
        self.all_commands()
            .any(|command| command.operation().is_some() || command.needs_consent())
    }

    /// Whether it has choices, of which none is expected to lose data.
    pub fn is_free_choice(&self) -> bool {
        !self.choices.is_empty() && self.choices.iter().all(|it| it.loses.is_none())
    }

    /// Appends commands to run, whichever choice is made.
    pub fn append_commands(&mut self, commands: impl IntoIterator<Item = Command>) {
        for command in commands {
            for choice in &mut self.choices {
                choice.commands.push(command.clone());
            }
            self.commands.push(command);
        }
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
            && self.before.is_empty()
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

    /// Replaces the commands with alternatives. The smallest loss comes first, and else the most cautious one.
    #[must_use]
    pub fn with_choices(mut self, choices: impl IntoIterator<Item = Choice>) -> Self {
        self.choices = Choice::ordered_by_loss(choices);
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

/// The caveat for commands that were only checked against a platform's documentation or source.
pub fn untested_on(platform: &str) -> String {
    format!("We have not run these steps on {platform}.")
}
