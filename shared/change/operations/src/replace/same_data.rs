// SPDX-License-Identifier: Apache-2.0

//! Keeps a new member from voting with other data than the cluster's.
//!
//! A leader that still has its first entry sends its log instead of its database. If the two do not match, every
//! new member differs from it. The leader's files show that beforehand, and each learner is compared before it
//! is promoted.

use std::time::Duration;

use base::error::ShownError;
use base::shell::quote;
use cluster::data::{LearnerData, Origin, StoredData, compare_learner};
use diagnosis::blockers::Candidate;
use diagnosis::view::MemberView;
use engine::{Context, Options};
use etcd_files::BOOTSTRAP_TERM;
use etcd_files::contents::{Location, LogGap};
use etcd_files::format::raft_snapshot_position;
use planner::{Choice, Command, KeptData, Refusal, RefusalId};

use crate::nodes;

/// The entries that etcd keeps in memory before its last snapshot (`DefaultSnapshotCatchUpEntries`).
const CATCH_UP_ENTRIES: u64 = 5000;
/// Under writes, a learner that keeps up is a few milliseconds behind.
const CATCH_UP_PAUSES: [Duration; 3] = [
    Duration::from_millis(20),
    Duration::from_millis(100),
    Duration::from_millis(400),
];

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
            let details = std::mem::take(&mut choices[0].details);
            choices[0] = Choice {
                details,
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
            Self::LeaderLog(LogGap::Proved) => format!(
                "the database of {source} has writes that its log lacks, and a new member would receive only that log"
            ),
            Self::LeaderLog(LogGap::Possible) => format!(
                "`--force-new-cluster` dropped writes from the log of {source} that its database may have, and a new \
                 member would receive only that log"
            ),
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
    // Two voters with equal data rule out a forced start, and the learner is compared anyway.
    let distribution = candidate.view.observation.distribution();
    let promotes_itself = distribution.is_some_and(model::Distribution::joins_automatically);
    if candidate.survivors().count() > 1 && candidate.adds_learner() && !promotes_itself {
        return None;
    }
    let leader = sender(candidate)?;
    let files = nodes::files_of(
        context,
        &candidate.view,
        leader,
        /* may_use_pod */ false,
    )
    .await?;
    let sends_database = |name: &String| {
        raft_snapshot_position(name)
            .is_some_and(|(term, index)| term == BOOTSTRAP_TERM || index > CATCH_UP_ENTRIES)
    };
    if snapshot_files(&files).await.iter().any(sends_database) {
        return None;
    }
    let gap = files.log_gap().await.ok()??;
    // The second voter has passed this check, and our own lock has made the log inexact since.
    let is_settled = gap == LogGap::Possible && candidate.survivors().count() > 1;
    (!is_settled).then_some(Mismatch::LeaderLog(gap))
}

/// The names in a member's `snap` directory. It is empty if they cannot be read.
pub(super) async fn snapshot_files(files: &StoredData) -> Vec<String> {
    let (Some(machine), Location::Member { snap_dir, .. }) = (&files.machine, &files.location)
    else {
        return Vec::new();
    };
    let names = machine.list(&snap_dir.to_string_lossy()).await;
    names.unwrap_or_default()
}

/// Compares the target, which is a learner, with the leader.
pub(super) async fn compare_with_leader(
    context: &Context,
    candidate: &Candidate<'_>,
    origin: Origin,
) -> Result<LearnerData, ShownError> {
    let Some((learner, voter)) = candidate.member().zip(sender(candidate)) else {
        return Err(ShownError::unknown("no voter is available to compare with"));
    };
    let (voter, learner) = tokio::try_join!(
        context.cluster.client(voter.endpoint()),
        context.cluster.connect(learner.endpoint())
    )?;
    // A learner rejects logins, but accepts the token of a voter.
    let learner = learner.with_token_of(&voter);
    let mut pauses = CATCH_UP_PAUSES.into_iter();
    loop {
        match (
            compare_learner(&learner, &voter, origin).await?,
            pauses.next(),
        ) {
            (LearnerData::Behind, Some(pause)) => tokio::time::sleep(pause).await,
            (result, _) => return Ok(result),
        }
    }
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
