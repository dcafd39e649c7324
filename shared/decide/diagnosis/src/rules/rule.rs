// SPDX-License-Identifier: Apache-2.0

//! Defines a rule, and the builder methods with which the rules assemble their findings.

use std::collections::BTreeMap;
use std::fmt::Display;

use planner::{Choice, Command, Effect, MemberIndex, Need, Refusal, Remedy};

use crate::report::{Evidence, Finding, FindingId, Severity, Subject};
use crate::view::MemberView;

/// The levels of [`Finding::rank`]. An offset, as in `CAUSE + 2`, orders the rules within a level.
/// A member's findings are merged into the one with the highest rank. Those below [`rank::SYMPTOM`]
/// are independent and are never merged.
pub mod rank {
    /// An independent finding. For example, a certificate that expires soon explains no broken database.
    pub const INDEPENDENT: u8 = 10;
    /// An external symptom, such as a refused connection.
    pub(crate) const SYMPTOM: u8 = 20;
    /// The state of the process, such as a crash loop.
    pub const STATE: u8 = 40;
    /// A cause, from the log, the certificate or the member's identity.
    pub(crate) const CAUSE: u8 = 70;
    /// A cause that takes precedence over all others.
    pub(crate) const ROOT: u8 = 95;
}

/// The static description of a rule, which `explain` prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Stable id, such as "member-unreachable".
    pub id: &'static str,
    /// One line: what is wrong.
    pub title: &'static str,
    /// The usual severity; a threshold may raise or lower it.
    pub severity: Severity,
    /// How well the finding explains others. See [`rank`].
    pub rank: u8,
    /// The condition that triggers the rule, with the threshold.
    pub condition: &'static str,
    /// The source of the threshold.
    pub authority: &'static str,
    pub meaning: &'static str,
    /// What to do in general.
    pub remedy: &'static str,
    pub reference: &'static str,
}

impl Rule {
    pub fn finding(&self, subject: Subject, cause: impl Into<String>) -> Finding {
        Finding {
            id: FindingId(self.id.to_owned()),
            severity: self.severity,
            subject,
            title: self.title.to_owned(),
            evidence: Vec::new(),
            cause: cause.into(),
            need: Need::Attention,
            remedy: Remedy::new(self.remedy, []),
            reference: self.reference.to_owned(),
            symptoms: Vec::new(),
            rank: self.rank,
        }
    }
}

impl Finding {
    pub(crate) fn with_evidence(
        mut self,
        source: impl Into<String>,
        text: impl Into<String>,
    ) -> Self {
        self.evidence.push(Evidence {
            source: source.into(),
            text: text.into(),
        });
        self
    }

    /// Adds evidence whose source is a member, as in "status of etcd-n2".
    pub(super) fn with_member_evidence(
        self,
        source: &str,
        member: &MemberView<'_>,
        text: impl Into<String>,
    ) -> Self {
        self.with_evidence(format!("{source} of {}", member.label()), text)
    }

    /// Adds one piece of evidence for each group of members that report the same value.
    pub(crate) fn with_grouped_evidence<K: Display>(
        self,
        source: &str,
        groups: BTreeMap<K, Vec<&str>>,
    ) -> Self {
        groups.into_iter().fold(self, |finding, (value, members)| {
            let source = format!("{source} of {}", members.join(", "));
            finding.with_evidence(source, value.to_string())
        })
    }

    pub(crate) fn with_severity(mut self, severity: Severity) -> Self {
        self.severity = severity;
        self
    }

    pub(super) fn with_rank(mut self, rank: u8) -> Self {
        self.rank = rank;
        self
    }

    pub(crate) fn with_title(mut self, title: impl Into<String>) -> Self {
        self.title = title.into();
        self
    }

    pub(crate) fn with_remedy(mut self, text: impl Into<String>) -> Self {
        self.remedy.text = text.into();
        self
    }

    pub(crate) fn needing(mut self, need: Need) -> Self {
        self.need = need;
        self
    }

    pub(crate) fn with_effects(mut self, effects: Vec<(MemberIndex, Effect)>) -> Self {
        self.remedy.effects.extend(effects);
        self
    }

    /// Says why the operation that would help cannot run. The remedy so far is kept for later, if the other
    /// steps of a plan can remove the blocker.
    pub(crate) fn blocked(mut self, text: String, blocker: Option<Refusal>) -> Self {
        let can_wait = blocker
            .as_ref()
            .is_some_and(|it| it.id.awaits_other_steps());
        // The finding about the quorum says how to restore it.
        let blocker = blocker.filter(|it| it.id != planner::RefusalId::QuorumLost);
        self.remedy = Remedy {
            is_blocked: true,
            later: can_wait.then(|| Box::new(self.remedy)),
            ..Remedy::new(text, blocker.into_iter().flat_map(|it| it.commands))
        };
        self
    }

    pub(crate) fn with_command(self, command: impl Into<Command>) -> Self {
        self.with_commands([command.into()])
    }

    /// Appends commands to run, whichever choice is made.
    pub(crate) fn with_commands(
        mut self,
        commands: impl IntoIterator<Item = impl Into<Command>>,
    ) -> Self {
        for command in commands.into_iter().map(Into::into) {
            for choice in &mut self.remedy.choices {
                choice.commands.push(command.clone());
            }
            self.remedy.commands.push(command);
        }
        self
    }

    /// Replaces the commands with alternatives. The most cautious one comes first.
    pub(crate) fn with_choices(mut self, choices: impl IntoIterator<Item = Choice>) -> Self {
        self.remedy = self.remedy.with_choices(choices);
        self
    }

    /// Adds `other` as a choice. If the remedy has no choices yet, its commands become the first choice,
    /// which is named `label`.
    pub(crate) fn with_alternative(mut self, label: &str, other: Choice) -> Self {
        let mut choices = std::mem::take(&mut self.remedy.choices);
        if choices.is_empty() {
            choices.push(Choice::new(label, self.remedy.commands.clone()));
        }
        choices.push(other);
        self.with_choices(choices)
    }
}
