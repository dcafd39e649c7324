// SPDX-License-Identifier: Apache-2.0

//! Keeps a new member from voting with other data than the cluster's.
//!
//! A leader that still has its first entry sends its log instead of its database. If the two do not match, every
//! new member differs from it. The leader's files show that beforehand, and each learner is compared before it
//! is promoted.

use base::error::ShownError;
use base::shell::quote;
use cluster::data::{Effort, compare_learner};
use diagnosis::blockers::Candidate;
use diagnosis::view::MemberView;
use engine::{Context, Failure, Options};
use etcd_files::Comparison;
use etcd_files::contents::LogGap;
use planner::{Action, Choice, Command, KeptData, Refusal, RefusalId};

use crate::nodes;

/// Why a new member would not have the cluster's data.
#[derive(Clone, Debug)]
pub(super) enum Mismatch {
    LeaderLog(LogGap),
    /// The learner has joined, and the text says what differs.
    Learner(String),
}

impl Mismatch {
    /// Adds the refusal. The recovery takes the place of any choice that keeps the cluster and joins the member.
    pub fn add_to(&self, all: &mut Vec<Refusal>, candidate: &Candidate<'_>, options: &Options) {
        all.retain(|it| it.id != RefusalId::VoterBesideOne);
        let Some(question) = all.iter_mut().find(|it| !it.choices.is_empty()) else {
            // A learner acknowledges nothing, so whatever only it has was never a write of the cluster.
            let is_learner = candidate.entry().is_some_and(|entry| entry.is_learner);
            return all.push(self.refusal(candidate, options, is_learner));
        };
        let mut choices = std::mem::take(&mut question.choices);
        (question.commands, question.override_flag) = (Vec::new(), None);
        let refusal = self.refusal(candidate, options, /* accept_data_loss */ true);
        if let Some(recovery) = refusal.choices.first() {
            let keeps_cluster = |choice: &Choice| {
                let mut actions = choice.commands.iter().map(Command::action);
                actions.any(|it| {
                    matches!(
                        it,
                        Action::Keep {
                            data: KeptData::Cluster { .. },
                            ..
                        }
                    )
                })
            };
            let position = choices.iter().position(keeps_cluster).unwrap_or(0);
            let replaced = &mut choices[position];
            *replaced = Choice {
                details: std::mem::take(&mut replaced.details),
                lost_objects: replaced.lost_objects,
                ..recovery.clone()
            };
        }
        all.push(refusal.with_choices(choices));
    }

    pub fn refusal(
        &self,
        candidate: &Candidate<'_>,
        options: &Options,
        accept_data_loss: bool,
    ) -> Refusal {
        let source = sender(candidate).map(MemberView::cli_name);
        let source = source.unwrap_or_default();
        let sentence = match self {
            Self::LeaderLog(gap) => gap.describe(&source),
            Self::Learner(what) => format!(
                "the data of the learner {} differs from that of {source}: {what}",
                candidate.target.name
            ),
        };
        let line = candidate
            .view
            .recover_command_with(&format!(" --source {} --overwrite", quote(&source)));
        let label = format!(
            "Rebuild the cluster from the database of {source}, which interrupts it for a moment."
        );
        let data = KeptData::Member {
            source,
            salvage: false,
            overwrite: true,
            accept_data_loss,
        };
        let command = Command::keep(data, &options.access_flags, line.into());
        let remedy =
            "Do not add a member by hand. A recovery gives every member the same database.";
        let mut choice = Choice::new(label, [command]);
        if accept_data_loss {
            choice = choice.with_loss("any data that only the other nodes have");
        }
        Refusal::new(RefusalId::LogDiffers, sentence, remedy).with_choices([choice])
    }
}

/// The voter that leads once the target is gone, and therefore sends the data.
fn sender<'c, 'a>(candidate: &'c Candidate<'a>) -> Option<&'c MemberView<'a>> {
    let leader = candidate.leader();
    let mut survivors = candidate.survivors();
    survivors
        .find(|member| Some(member.id()) == leader)
        .or_else(|| candidate.most_advanced())
}

/// Reads the leader's files, if its node is reached.
pub(super) async fn check_leader_log(
    context: &Context,
    candidate: &Candidate<'_>,
) -> Option<Mismatch> {
    let leader = sender(candidate)?;
    let files = nodes::files_of(
        context,
        &candidate.view,
        leader,
        /* may_use_pod */ false,
    )
    .await?;
    let gap = files.gap_for_new_member().await?;
    // The second voter has passed this check, and our own lock has made the log inexact since.
    let is_settled = gap == LogGap::Possible && candidate.survivors().count() > 1;
    (!is_settled).then_some(Mismatch::LeaderLog(gap))
}

/// Compares the target, which is a learner, with the leader.
pub(super) async fn compare_with_leader(
    context: &Context,
    candidate: &Candidate<'_>,
) -> Result<Comparison<String>, ShownError> {
    let Some((learner, voter)) = candidate.member().zip(sender(candidate)) else {
        return Err(ShownError::unknown("no voter is available to compare with"));
    };
    let (voter, learner) = tokio::try_join!(
        context.cluster.client(voter.endpoint()),
        context.cluster.connect(learner.endpoint())
    )?;
    // A learner rejects logins, but accepts the token of a voter.
    let learner = learner.with_token_of(&voter);
    Ok(compare_learner(&learner, &voter, Effort::AllKeys).await?)
}

/// Why a promotion has to wait.
pub(super) fn not_compared_yet(why: &str) -> Failure {
    Failure::failed(format!(
        "the learner's data was not compared, because {why}"
    ))
}

pub(super) fn not_compared(candidate: &Candidate<'_>, error: &ShownError) -> Refusal {
    let sentence = format!(
        "the data of the learner {} could not be compared: {}",
        candidate.target.name,
        error.message()
    );
    let remedy =
        "Check that this machine reaches its client port, and that your user may read every key.";
    Refusal::new(RefusalId::HashUnknown, sentence, remedy)
}
