// SPDX-License-Identifier: Apache-2.0

use serde::{Deserialize, Serialize};

use super::identity::WalIdentity;
use crate::fault::Severity;
use crate::filefault::FileFault;
use crate::report::Verdict;

/// Everything about a WAL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct WalReport {
    /// The judgement on the log alone.
    pub verdict: Verdict,
    /// Whose log it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<WalIdentity>,
    /// The segments in their order.
    pub segments: Vec<SegmentReport>,
    /// The first entry held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_entry: Option<EntryPosition>,
    /// The last entry held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_entry: Option<EntryPosition>,
    /// What raft has promised.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hard_state: Option<HardState>,
    /// The newest snapshot the log knows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_snapshot: Option<EntryPosition>,
    /// The segment that the member starts from, when there are older ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_in: Option<String>,
    /// All snapshots the log knows.
    #[serde(skip)]
    pub(crate) snapshots: Vec<EntryPosition>,
    /// What is wrong; capped.
    pub faults: Vec<FileFault>,
}

impl WalReport {
    /// The snapshot records that etcd accepts: those that are committed.
    pub(crate) fn committed_snapshots(&self) -> impl Iterator<Item = u64> {
        let commit = self.hard_state.map_or(0, |state| state.commit);
        self.snapshots
            .iter()
            .map(|snapshot| snapshot.index)
            .filter(move |index| *index <= commit)
    }

    /// Whether something is damaged that the member needs, and not only segments before it.
    pub fn is_damaged_from_start(&self) -> bool {
        let mut damages = self
            .faults
            .iter()
            .filter(|fault| fault.severity == Severity::Damage);
        damages.any(|fault| !fault.is_before_start)
    }
}

/// One segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentReport {
    /// The file name.
    pub name: String,
    /// Bytes of the file.
    pub bytes: u64,
    /// Bytes up to the end of the last sound record.
    pub used_bytes: u64,
    /// Records read.
    pub records: u64,
}

/// An entry of the raft log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryPosition {
    /// Its index.
    pub index: u64,
    /// Its term.
    pub term: u64,
}

/// Raft's hard state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct HardState {
    /// The term.
    pub term: u64,
    /// Whom this member voted for in it, in hex.
    #[serde(with = "crate::report::hex_id")]
    pub vote: u64,
    /// The last committed entry it knew of.
    pub commit: u64,
}
