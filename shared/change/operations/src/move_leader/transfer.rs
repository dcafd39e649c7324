// SPDX-License-Identifier: Apache-2.0

//! The step that transfers the leadership to the *successor*, and moves it back if that isolates a voter.
//!
//! The checks cannot always prevent this, because etcd can report a link between two followers as
//! connected although it drops every packet.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::view::{ClusterView, MemberView};
use engine::journal::Run;
use engine::{Failure, Step, StepId, StepText};
use model::MemberId;
use planner::{Refusal, RefusalId};
use serde::{Deserialize, Serialize};

use super::LeadershipTransfer;
use crate::calls::transfer_leadership;
use crate::steps::ClusterOperation as _;

/// How long to poll until the members report the successor as their leader.
const CONFIRMATION_SECONDS: u32 = 15;
/// How long a voter may take to follow the new leader. Its clients cannot use it meanwhile.
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(10);

/// The cluster just before the transfer. It is stored so that a resumed run can still move back.
#[derive(Debug, Serialize, Deserialize)]
pub struct TransferRecord {
    leader: MemberId,
    healthy_voters: Vec<MemberId>,
}

impl TransferRecord {
    const FILE: &str = "transfer.json";

    /// Returns `None` if the run has not requested a transfer yet.
    pub(super) fn load(run: &Run) -> Result<Option<Self>, ShownError> {
        let is_stored = run.begun_at.is_some() && run.folder.join(Self::FILE).exists();
        Ok(is_stored.then(|| run.read_json(Self::FILE)).transpose()?)
    }
}

pub(super) struct TransferStep {
    pub to: MemberId,
}

#[async_trait(?Send)]
impl Step<LeadershipTransfer> for TransferStep {
    fn id(&self) -> StepId {
        StepId::MoveLeader
    }

    fn is_done(&self, operation: &LeadershipTransfer) -> bool {
        self.successor_leads(operation)
            && self.isolated_voter(operation).is_none()
            && check_voters_remain(operation).is_ok()
    }

    fn describe(&self, operation: &LeadershipTransfer) -> StepText {
        let (view, name) = (operation.context.view(), operation.successor_name());
        let leader = view.current_leader().map(MemberView::id);
        let arguments = format!("move-leader {}", self.to);
        let effect = format!(
            "Transfer the leadership to {name}. Writes can fail during the transfer. No data \
             changes, so no snapshot is taken."
        );
        StepText::new(effect, [view.commands().etcdctl(leader, &arguments)])
    }

    async fn run(&self, operation: &mut LeadershipTransfer) -> Result<(), Failure> {
        // The successor may already lead because of an interrupted run, or win an election during `recheck`.
        if !self.successor_leads(operation) {
            operation.recheck().await?;
        }
        check_voters_remain(operation)?;
        let request_error = match self.successor_leads(operation) {
            true => None,
            false => {
                let (context, candidate) = (&operation.context, operation.candidate());
                let leader = candidate.view.current_leader();
                let record = TransferRecord {
                    leader: leader.ok_or_else(|| context.no_survivor_error())?.id(),
                    healthy_voters: candidate.survivors().map(MemberView::id).collect(),
                };
                context
                    .journal()?
                    .save_json(TransferRecord::FILE, &record)?;
                operation.record = Some(record);
                operation.has_requested = true;
                let error =
                    transfer_leadership(&operation.context, &operation.context.view(), self.to)
                        .await?
                        .err();
                if let Some(denied) = error.as_ref().filter(|it| it.contains("permission denied")) {
                    return engine::refuse(Refusal::not_permitted(denied));
                }
                error
            }
        };
        let name = operation.successor_name();
        let health = operation.context.options.health_command();
        let cause = request_error.unwrap_or_else(|| {
            "the transfer was confirmed, but an election may have followed".to_owned()
        });
        let timeout_error = ShownError::failed(format!("{name} has not become the leader"))
            .caused_by(cause)
            .with_hint(format!("Check the cluster:\n  {health}"));
        // Ask the members who leads, because the response to the transfer request can be lost.
        let began = Instant::now();
        let poll_result = engine::poll(operation, CONFIRMATION_SECONDS, async |operation| {
            operation.observe(/* with_hashes */ false).await?;
            check_voters_remain(operation)?;
            let is_overdue = self.successor_leads(operation) && began.elapsed() > FOLLOW_TIMEOUT;
            let keeps_waiting = !self.is_done(operation) && !is_overdue;
            Ok(keeps_waiting.then(|| timeout_error.clone()))
        })
        .await;
        let Some(sentence) = self.move_back_if_isolated(operation).await? else {
            return poll_result;
        };
        let remedy = "Check the peer URLs of both members, and any firewall between them.";
        let refusal = Refusal::new(RefusalId::NoSuccessor, sentence, remedy);
        engine::refuse(refusal.with_commands([health]))
    }
}

impl TransferStep {
    /// Whether the successor is healthy, and every healthy voter follows it.
    fn successor_leads(&self, operation: &LeadershipTransfer) -> bool {
        let candidate = operation.candidate();
        let healthy = || candidate.survivors();
        healthy().any(|voter| voter.id() == self.to)
            && healthy().all(|voter| voter.leader() == Some(self.to))
    }

    /// The name of a voter that was healthy before, and now responds but does not follow the successor.
    fn isolated_voter<'a>(&self, operation: &'a LeadershipTransfer) -> Option<&'a str> {
        let (view, record) = (operation.context.view(), operation.record.as_ref()?);
        let isolated = view.voters().find(|voter| {
            // A voter can know its leader without receiving entries, so it must also be healthy. The previous
            // leader is exempt: it has just reached the successor, and may fail a read merely by being slow.
            let follows = voter.leader() == Some(self.to)
                && (voter.health.is_healthy() || voter.id() == record.leader);
            record.healthy_voters.contains(&voter.id()) && voter.answers_as_listed && !follows
        });
        isolated.map(|voter| voter.label())
    }

    /// If a voter is isolated, tries to give the leadership back to the previous leader, and describes the
    /// result. Returns `None` if no voter is isolated.
    pub(super) async fn move_back_if_isolated(
        &self,
        operation: &mut LeadershipTransfer,
    ) -> Result<Option<String>, Failure> {
        let isolated = self.isolated_voter(operation);
        let isolated = isolated.filter(|_| self.successor_leads(operation));
        let (Some(isolated), Some(record)) = (isolated, &operation.record) else {
            return Ok(None);
        };
        let (previous, successor) = (record.leader, operation.successor_name());
        let problem = format!("{isolated} did not follow {successor} as the leader");
        // The previous leader may have been wiped or restored while the run was interrupted.
        operation.observe(/* with_hashes */ true).await?;
        let view = operation.context.view();
        if let Some(blocker) = view.leadership_blocker(view.member(previous)) {
            return Ok(Some(format!(
                "{problem}, but the leadership was not moved back: {}",
                blocker.sentence
            )));
        }
        Ok(Some(
            match transfer_leadership(&operation.context, &view, previous).await? {
                Ok(()) => format!("{problem}, so the leadership was moved back"),
                Err(error) => format!("{problem}, and moving the leadership back failed: {error}"),
            },
        ))
    }
}

/// Says which of the voters in `record` have left the cluster, if any have.
pub(super) fn describe_removed_voters(
    view: &ClusterView<'_>,
    record: Option<&TransferRecord>,
) -> Option<String> {
    let recorded = record.iter().flat_map(|it| &it.healthy_voters);
    let gone = recorded.filter(|id| view.voters().all(|voter| voter.id() != **id));
    let gone = Vec::from_iter(gone.map(MemberId::to_string));
    let which = match (gone.is_empty(), view.quorum.voters) {
        (_, 0) => return None, // The member list is unknown.
        (false, _) => gone.join(", "),
        // A run never begins with a single voter, so the other voters have left since then.
        (true, 1) => "all but one".to_owned(),
        (true, _) => return None,
    };
    Some(format!(
        "voters have left the cluster since the transfer began ({which})"
    ))
}

/// Refuses if a voter has left. A member that was wiped or started with `--force-new-cluster` can lead a
/// cluster of its own, which would look like a finished transfer.
fn check_voters_remain(operation: &LeadershipTransfer) -> Result<(), Failure> {
    let Some(sentence) =
        describe_removed_voters(&operation.context.view(), operation.record.as_ref())
    else {
        return Ok(());
    };
    let remedy = "Unless you removed them, a member was started with other data or with \
                  `--force-new-cluster`. Check the cluster.";
    let health = operation.context.options.health_command();
    engine::refuse(Refusal::new(RefusalId::NoSuccessor, sentence, remedy).with_commands([health]))
}
