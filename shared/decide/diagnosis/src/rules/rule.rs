// SPDX-License-Identifier: Apache-2.0

//! Defines a rule, and the builder methods with which the rules assemble their findings.

use std::collections::BTreeMap;
use std::fmt::Display;

use planner::{Choice, Command, Effect, MemberIndex, Need, Refusal, RefusalId, Remedy};

use crate::distributions::HasProcedures as _;
use crate::report::{Evidence, Finding, FindingId, Severity, Subject};
use crate::view::{ClusterView, MemberView};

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
    /// What the remedy provides. The planner derives its effect on the finding's own member from this.
    pub need: Need,
    /// What to do in general, in one or two sentences.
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
            remedy: Remedy::new(self.need, [], self.remedy, []),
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
        self.remedy.need = need;
        self
    }

    pub(crate) fn with_effects(mut self, effects: Vec<(MemberIndex, Effect)>) -> Self {
        self.remedy.effects.extend(effects);
        self
    }

    /// Says why the operation that would help cannot run.
    pub(crate) fn blocked(mut self, text: impl Into<String>) -> Self {
        self.remedy = Remedy {
            is_blocked: true,
            ..Remedy::new(self.remedy.need, [], text, [])
        };
        self
    }

    /// Advises the blocker's remedy instead. The remedy so far is kept for later, if the other steps of a plan
    /// can remove the blocker.
    pub(crate) fn blocked_by(mut self, warning: &str, blocker: &Refusal) -> Self {
        let (need, mut remedy) = (self.remedy.need, blocker.to_remedy());
        let reason = format!("{warning}: {} ({}).", blocker.sentence, blocker.id);
        if blocker.id == RefusalId::QuorumLost {
            // The finding about the quorum says how to restore it.
            remedy = Remedy::new(need, [], format!("{warning}: {}.", blocker.sentence), []);
        } else if blocker.actions.is_some() {
            remedy = remedy.first(reason);
        } else {
            remedy.text = format!("{reason} {}", remedy.text);
        }
        let later = blocker
            .id
            .awaits_other_steps()
            .then(|| Box::new(self.remedy));
        self.remedy = Remedy {
            need,
            is_blocked: true,
            later,
            ..remedy
        };
        self
    }

    pub(crate) fn then(mut self, text: impl Into<String>) -> Self {
        self.remedy = self.remedy.then(text);
        self
    }

    pub(crate) fn with_command(self, command: Command) -> Self {
        self.with_commands([command])
    }

    /// Appends commands that only read, or that check the cluster themselves.
    pub(crate) fn with_commands(mut self, commands: impl IntoIterator<Item = Command>) -> Self {
        self.remedy.append_commands(commands);
        self
    }

    /// Appends commands of other programs, which check nothing.
    pub(crate) fn with_script(
        self,
        effects: impl IntoIterator<Item = (MemberIndex, Effect)>,
        lines: impl IntoIterator<Item = String>,
    ) -> Self {
        self.with_effects(effects.into_iter().collect())
            .with_commands(lines.into_iter().map(Command::from))
    }

    /// Appends etcdctl commands that start and stop no member.
    pub(crate) fn with_etcdctl(
        mut self,
        view: &ClusterView<'_>,
        lines: impl IntoIterator<Item = String>,
    ) -> Self {
        for line in lines {
            self.remedy.caveat = view
                .observation
                .procedures()
                .etcdctl_note()
                .map(str::to_owned);
            self = self.with_script([], [line]);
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
