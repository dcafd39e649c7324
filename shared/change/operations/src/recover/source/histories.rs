// SPDX-License-Identifier: Apache-2.0

//! Handles members that hold different data. It compares the running members, and builds the commands with
//! which the user chooses the data to restore (the *source*) and accepts a loss. A *history* is a group of
//! running members whose data is not known to differ. A *position* is an index into `Recovery::members`.

use base::shell::quote;
use diagnosis::view::History;
use planner::{Refusal, RefusalId};
use recovery::{Evidence, choices};

use crate::recover::Recovery;
use crate::recover::evidence::member::Member;
use crate::recover::record::Choices;

impl Recovery {
    fn history_index(&self, histories: &[History<'_>], member: &Member) -> Option<usize> {
        let observed = member.find_in(&self.context.observation)?;
        histories.iter().position(|history| {
            let mut members = history.members().iter();
            members.any(|m| std::ptr::eq(m.observed, observed))
        })
    }

    /// The positions of the members that answer with other data than `member`.
    pub(crate) fn members_differing_from(&self, member: &Member) -> Vec<usize> {
        let view = self.context.view();
        let histories = view.histories();
        let Some(own) = self.history_index(&histories, member) else {
            return Vec::new();
        };
        let differs = |position: &usize| {
            let other = self.history_index(&histories, &self.members[*position]);
            other.is_some_and(|other| other != own)
        };
        (0..self.members.len()).filter(differs).collect()
    }

    /// Returns the revision up to which the member at position `source` has all of `member`'s writes. `None`
    /// unless they are in different histories, and HashKV shows that `source` lacks none of those writes.
    pub(crate) fn revision_shared_with_source(
        &self,
        member: &Member,
        source: usize,
    ) -> Option<i64> {
        let view = self.context.view();
        let histories = view.histories();
        let own = self.history_index(&histories, member)?;
        let chosen = self.history_index(&histories, &self.members[source])?;
        let is_contained = own != chosen && histories[chosen].has_all_writes_of(&histories[own]);
        is_contained.then(|| histories[own].revision())
    }

    /// Stores each `revision_shared_with_source` for `resume`, because stopped members cannot serve HashKV.
    pub(crate) fn record_shared_revisions(&mut self) {
        for position in 0..self.members.len() {
            let member = &self.members[position];
            if let Some(source) = self.requested_source()
                && let Some(revision) = self.revision_shared_with_source(member, source)
            {
                self.members[position].record.shared_revision = Some(revision);
            }
        }
    }

    /// Returns a refusal with a command for each history, or `None` if there is no choice to make.
    pub(crate) fn choice_refusal(&self, evidence: &Evidence) -> Option<Refusal> {
        let refusal = evidence.blocker(self.record.choices.accept_data_loss)?;
        let is_about_source = matches!(refusal.id, RefusalId::ClustersDiffer | RefusalId::NoSource);
        if !evidence.needs_choice() || !is_about_source {
            return None;
        }
        self.with_source_choices(refusal)
    }

    /// Adds a command for each history, or returns `None` if no member can be the source.
    pub(crate) fn with_source_choices(&self, refusal: Refusal) -> Option<Refusal> {
        // Work out what a recovery from each member would restore and lose.
        let sources = 0..self.members.len();
        let evidence_by_source: Vec<_> = sources
            .map(|source| self.survey_for(Some(source)).evidence())
            .collect();
        let offered = choices(&evidence_by_source, |name| self.source_command(name, false));
        (!offered.is_empty()).then(|| refusal.with_choices(offered))
    }

    pub(crate) fn source_command(&self, name: &str, accept_data_loss: bool) -> planner::Command {
        let overwrite = accept_data_loss && diagnosis::view::has_quorum(&self.context.observation);
        let line = self.rerun_command("recover", |flags| {
            (flags.source, flags.overwrite) = (Some(name.to_owned()), overwrite);
            flags.accept_data_loss |= accept_data_loss;
        });
        let data = planner::KeptData::Member {
            source: name.to_owned(),
            salvage: self.record.choices.salvage,
            overwrite,
            accept_data_loss,
        };
        planner::Command::keep(data, &self.context.options.access_flags, line)
    }

    /// If the refusal says that newer data would be lost, adds the command with `--accept-data-loss`. That
    /// command starts a recovery, so a resumed run does not get it. Nor does a refusal with its own command.
    pub(crate) fn with_consent_command(&self, refusal: Refusal) -> Refusal {
        let needs_consent = refusal.id == RefusalId::NewerDataExists && refusal.commands.is_empty();
        if !needs_consent || self.resumed_in.is_some() {
            return refusal;
        }
        let command = self.rerun_command("recover", |flags| flags.accept_data_loss = true);
        refusal.with_commands([command])
    }

    /// Builds the command line for `verb` with the flags of this recovery, after `change` has edited them.
    pub(crate) fn rerun_command(&self, verb: &str, change: impl FnOnce(&mut Choices)) -> String {
        let mut flags = self.record.choices.clone();
        change(&mut flags);
        let mut words = vec![verb.to_owned()];
        if let Some(name) = &flags.source {
            words.push(format!("--source {}", quote(name)));
        }
        for name in &flags.destroyed {
            words.push(format!("--destroyed {}", quote(name)));
        }
        for (flag, path) in [
            ("--snapshot", flags.snapshot),
            ("--etcdutl", flags.etcdutl),
            ("--etcd-binary", flags.etcd_binary),
        ] {
            words.extend(path.map(|path| format!("{flag} {}", quote(&path.to_string_lossy()))));
        }
        for (flag, is_set) in [
            ("--auth-was-off", flags.auth_was_off),
            ("--salvage", flags.salvage),
            (
                "--accept-data-loss",
                flags.accept_data_loss && !flags.overwrite,
            ),
            ("--overwrite", flags.overwrite && !flags.from_other_cluster),
            ("--from-other-cluster", flags.from_other_cluster),
        ] {
            words.extend(is_set.then(|| flag.to_owned()));
        }
        self.context.options.command_with_flags(&words.join(" "))
    }
}
