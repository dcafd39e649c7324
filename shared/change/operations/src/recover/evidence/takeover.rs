// SPDX-License-Identifier: Apache-2.0

//! Lets a recovery finish a replacement during which the cluster lost its quorum. That run may already have removed
//! its member, which then is in no member list.

use base::error::ShownError;
use cluster::target;
use engine::journal::{Event, Journal, Outcome, Run, load_runs};
use engine::lock::ended_run_of;
use engine::{Environment, Kind, Options, StepId};
use member_manager::view::MemberDefinition;
use model::ListedMember;

use super::member::Member;
use crate::recover::Recovery;

/// The unfinished replacements that were started with the same access, apart from their member's own address.
fn interrupted_replacements(options: &Options) -> Vec<Run> {
    let (mut runs, flags) = (
        load_runs(&options.runs_dir).unwrap_or_default(),
        &options.access_flags,
    );
    runs.retain(|run| {
        run.is_unfinished()
            && run.operation == Kind::Replace
            && (run.access_flags == *flags
                || flags.iter().any(|flag| run.access_flags.contains(flag)))
    });
    runs
}

pub(crate) fn reach_replaced_nodes(environment: &mut Environment) {
    for run in interrupted_replacements(&environment.options) {
        environment.add_ssh_destination_of(&run);
    }
}

impl Recovery {
    pub(crate) fn members_being_replaced(&self) -> impl Iterator<Item = ListedMember> {
        let runs = interrupted_replacements(&self.context.options).into_iter();
        let targets = runs.filter_map(|run| {
            Some(
                target::find(
                    &self.context.observation,
                    &run.member,
                    /* is_node */ false,
                )
                .ok()?
                .target,
            )
        });
        targets.map(|it| ListedMember {
            name: it.name,
            peer_urls: it.peer_urls,
            client_urls: it.client_urls,
            ..ListedMember::default()
        })
    }

    /// Notes the nodes whose locks this recovery will take over. If a replacement has only stopped an intact member,
    /// its rollback is the better cure.
    pub(crate) fn find_replacements(&mut self, candidates: &[recovery::Candidate]) {
        for (member, candidate) in self.members.iter_mut().zip(candidates) {
            let is_intact = candidate.is_intact
                && candidate.role == recovery::Role::Voter
                && candidate.presence == recovery::Presence::Down;
            if let Some(lock) = member
                .node
                .as_ref()
                .and_then(|node| node.view.lock.as_ref())
                && let Some(run) = ended_run_of(lock, &self.context.options.runs_dir)
                && run.operation == Kind::Replace
                && run.is_unfinished()
                && !(is_intact && run.furthest <= Some(StepId::Remove))
            {
                member.record.replacement = Some(lock.clone());
            }
        }
    }

    pub(crate) fn replacement_of(&self, member: &Member) -> Option<Run> {
        ended_run_of(
            member.record.replacement.as_ref()?,
            &self.context.options.runs_dir,
        )
    }

    /// Only the replacement saw the member's restart policy before it was disabled.
    pub(crate) fn inherit_restart_policy(
        &self,
        member: &Member,
        definition: &mut MemberDefinition,
    ) {
        if let Some(earlier) = self
            .replacement_of(member)
            .and_then(|run| engine::definition::load(&run.folder).ok()?)
        {
            (definition.restart_policy, definition.restart_maximum) =
                (earlier.restart_policy, earlier.restart_maximum);
        }
    }

    /// Their cluster no longer exists.
    pub(crate) fn close_replacements(&self) -> Result<(), ShownError> {
        for run in self
            .members
            .iter()
            .filter_map(|member| self.replacement_of(member))
            .filter(Run::is_unfinished)
        {
            Journal::open(&self.context.options.runs_dir, &run.run)?.write(Event::Finished {
                outcome: Outcome::Obsolete,
            })?;
        }
        Ok(())
    }
}
