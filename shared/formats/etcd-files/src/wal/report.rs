// SPDX-License-Identifier: Apache-2.0

//! The report on a WAL.

use serde::{Deserialize, Serialize};

use super::identity::WalIdentity;
use crate::fault::{FileFault, Severity, Verdict};

/// The result of checking a WAL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct WalReport {
    pub verdict: Verdict,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<WalIdentity>,
    /// The segments, oldest first.
    pub segments: Vec<SegmentReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_entry: Option<EntryPosition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_entry: Option<EntryPosition>,
    /// The latest term, vote and commit index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hard_state: Option<HardState>,
    /// The newest snapshot record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_snapshot: Option<EntryPosition>,
    /// The segment that the member starts from, when there are older ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_in: Option<String>,
    #[serde(skip)]
    pub(crate) snapshots: Vec<EntryPosition>,
    /// The faults, up to a limit.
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

    /// Returns whether a segment that the member still needs is damaged.
    pub fn has_damage_in_needed_segments(&self) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|fault| fault.severity == Severity::Damage && !fault.is_before_start)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentReport {
    pub name: String,
    pub bytes: u64,
    /// The offset of the end of the last valid record.
    pub used_bytes: u64,
    pub records: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryPosition {
    pub index: u64,
    pub term: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct HardState {
    pub term: u64,
    /// The member that this one voted for in `term`.
    #[serde(with = "crate::hex_id")]
    pub vote: u64,
    /// The index of the last entry known to be committed.
    pub commit: u64,
}
