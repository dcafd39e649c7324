// SPDX-License-Identifier: Apache-2.0
//! `quota.json`, the file beside the journal from which a quota change is resumed or rolled back.

use base::error::ShownError;
use diagnosis::view::{ClusterView, Target};
use engine::Context;
use engine::journal::Run;
use member_manager::quota::QuotaChange;
use model::MemberId;
use serde::{Deserialize, Serialize};

use super::report::format_size;

const FILE: &str = "quota.json";

/// The progress of a quota change. It is empty in a run without `--quota`.
#[derive(Default, Serialize, Deserialize)]
pub struct QuotaRecord {
    /// The new quota, or 0 if the run does not change it.
    pub bytes: u64,
    /// The members that had another quota, in the order of their restarts.
    pub(super) members: Vec<Voter>,
    /// Each change is stored before it is made, and removed after it was undone.
    pub(super) changes: Vec<Change>,
    /// Whether the member of the last change may be down, or about to restart.
    pub is_restarting: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Voter {
    pub id: MemberId,
    pub target: Target,
}

/// The edit of one member's settings, with the quota that it had before.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Change {
    pub member: Voter,
    pub old_bytes: u64,
    pub change: QuotaChange,
}

impl QuotaRecord {
    /// Loads the record of `run`, one execution of `defrag`. It is empty if none was saved.
    pub(super) fn load(run: &Run) -> Result<Self, ShownError> {
        match run.begun_at.is_some() && run.folder.join(FILE).exists() {
            true => Ok(run.read_json(FILE)?),
            false => Ok(Self::default()),
        }
    }

    /// Plans a change to a quota of `wanted` bytes, or continues an unfinished change to that quota. Refuses
    /// if an unfinished change has another quota. It also refuses to continue one if `wanted` is `None`,
    /// because a plain `defrag` from cron must not restart etcd.
    pub(super) fn open(
        context: &Context,
        view: &ClusterView<'_>,
        wanted: Option<u64>,
    ) -> Result<Self, ShownError> {
        let bytes = wanted.unwrap_or(0);
        let stored = Self::load(&context.run())?;
        if stored.has_changed_a_member() {
            if stored.bytes == bytes {
                return Ok(stored);
            }
            let quota = format_size(stored.bytes);
            let (resume, rollback) = (context.resume_command(), context.rollback_command());
            let message = format!("an unfinished run is raising the quota to {quota}");
            let hint = format!("Finish it first:\n  {resume}\nOr roll it back:\n  {rollback}");
            return Err(ShownError::refused(message).with_hint(hint));
        }
        if bytes == 0 {
            return Ok(Self::default());
        }
        let mut voters = Vec::from_iter(view.voters());
        voters.retain(|voter| voter.reported_quota() != Some(bytes));
        // The leader restarts last.
        voters.sort_by_key(|voter| voter.leader() == Some(voter.id()));
        let members = voters.iter().map(|voter| Voter {
            id: voter.id(),
            target: crate::nodes::resolve_member(voter).target,
        });
        Ok(Self {
            bytes,
            members: members.collect(),
            ..Self::default()
        })
    }

    pub(super) fn save(&self, context: &Context) -> Result<(), ShownError> {
        match self.bytes {
            // A run without `--quota` only writes the file to clear an earlier plan.
            0 if !context.run().folder.join(FILE).exists() => Ok(()),
            _ => Ok(context.journal()?.save_json(FILE, self)?),
        }
    }

    pub(super) fn new_quota(&self) -> Option<u64> {
        (self.bytes != 0).then_some(self.bytes)
    }

    /// Whether the settings of any member may already have the new quota.
    pub(super) fn has_changed_a_member(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Whether this member is restarted with the new quota.
    pub(super) fn includes(&self, id: MemberId) -> bool {
        self.members.iter().any(|voter| voter.id == id)
    }

    /// The member whose restart has not been confirmed.
    pub(super) fn restarting_member(&self) -> Option<&Voter> {
        self.is_restarting.then_some(&self.changes.last()?.member)
    }
}
