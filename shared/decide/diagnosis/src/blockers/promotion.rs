// SPDX-License-Identifier: Apache-2.0

//! The reasons to refuse a learner's promotion. The health check advises one only if none applies.
//!
//! Promoting a healthy learner cannot lose the quorum: it adds one vote, and at most one more is needed.

use planner::{Command, Refusal, RefusalId, Task};

use super::{Candidate, cluster, quorum};
use crate::view::learners::has_leader_log;
use crate::view::{ClusterView, MemberView, Target};

impl ClusterView<'_> {
    /// The command that promotes a learner, or the first reason why it would be refused.
    pub(crate) fn try_promote_command(
        &self,
        member: &MemberView<'_>,
    ) -> Result<Command, Box<Refusal>> {
        let candidate = Candidate::new(self.clone(), Target::new(member.listed(), None));
        let operation = Task::Replace {
            member: member.cli_name(),
            also_remove: Vec::new(),
        };
        match candidate.promotion_blockers().into_iter().next() {
            Some(blocker) => Err(Box::new(blocker)),
            None => Ok(Command::run(operation, &self.observation.access.flags)),
        }
    }
}

impl Candidate<'_> {
    /// Whether the target is a working learner, which needs a promotion instead of a replacement.
    pub fn awaits_promotion(&self) -> bool {
        self.entry()
            .is_some_and(|entry| entry.is_learner && entry.is_started())
            && self
                .member()
                .is_some_and(|it| it.health.is_healthy() && !self.view.has_wrong_data(it.id()))
    }

    /// Every blocker of the promotion, the most fundamental first.
    pub fn promotion_blockers(&self) -> Vec<Refusal> {
        let managed = self.managed_by().map(|owner| {
            let sentence = format!("the member list is managed by {}", owner.name());
            let remedy = "Check its log to see why it has not promoted the learner.";
            Refusal::new(RefusalId::NotOursToChange, sentence, remedy)
        });
        let blockers = [
            quorum::no_quorum_refusal(self),
            quorum::list_not_current(self),
            managed,
            cluster::lists_differ(self),
            cluster::hashes_differ(self),
            self.view.full_learner_refusal(),
            self.learner_not_ready(),
        ];
        blockers.into_iter().flatten().collect()
    }

    fn learner_not_ready(&self) -> Option<Refusal> {
        let state = match self.member().filter(|it| it.listed().is_some()) {
            None => "is no longer in the member list",
            Some(member) if member.is_voter() => return None,
            Some(member) if self.view.has_wrong_data(member.id()) => {
                "has data that differs from the cluster's"
            }
            Some(member) if !has_leader_log(&self.view, member) => {
                "has not caught up with the leader"
            }
            Some(_) => return None,
        };
        let sentence = format!("the learner {} {state}", self.target.name);
        let remedy = "Check its state again in a moment.";
        let refusal = Refusal::new(RefusalId::LearnerNotReady, sentence, remedy);
        Some(refusal.with_commands(self.health_command()))
    }
}
