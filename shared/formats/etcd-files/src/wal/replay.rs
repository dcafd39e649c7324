// SPDX-License-Identifier: Apache-2.0

//! Prepares the replay of a whole WAL, including the entries that its member had stored but did not
//! yet know to be committed.

use std::collections::BTreeMap;

use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::frame::encode_frame;
use super::history::BOOTSTRAP_TERM;
use super::record::{RecordKind, State};
use super::report::{EntryPosition, WalReport};
use super::scan::WalScan;
use super::segment::parse_segment_name;
use crate::AccessChange;
use crate::raft_snapshot::RaftSnapshot;

/// How a copy of a WAL can be replayed to its last entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalReplay {
    /// The last entry, or the raft snapshot that replaced it.
    pub end: EntryPosition,
    /// The points from which the WAL runs to its end without a gap, oldest first.
    pub starts: Vec<ReplayStart>,
    /// Whether the WAL holds every write ever made, so that a replay needs no database.
    pub has_full_history: bool,
    /// An encoded record that marks every entry as committed. Write it after the used bytes of the last
    /// segment in a copy of the WAL. It must never be written to the original.
    pub commit_record: Vec<u8>,
    /// The last entry with a password that only etcd 3.5 and later can replay.
    pub last_hashed_password: Option<u64>,
    /// The requests that change who has every permission, each with its index.
    pub access_changes: Vec<(u64, AccessChange)>,
}

/// A point at which etcd can start reading a WAL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayStart {
    /// The database must contain the entries up to this one.
    pub index: u64,
    /// The file name of the raft snapshot. Before 3.7, etcd needs one unless the index is 0.
    pub raft_snapshot: Option<String>,
    /// The position in [`WalReport::segments`] of the first segment that is needed.
    pub first_segment: usize,
}

impl WalReplay {
    /// Plans the replay of the WAL that `report` describes. Returns `None` if the WAL is empty or damaged.
    pub fn plan(
        scan: &WalScan,
        report: &WalReport,
        raft_snapshots: &[RaftSnapshot],
    ) -> Option<Self> {
        let (end, state) = (scan.history.end(), report.hard_state?);
        if end.index == 0 || report.has_damage_in_needed_segments() {
            return None;
        }
        let mut points = BTreeMap::from([(0, None)]);
        for recorded in &report.snapshots {
            let position = (Some(recorded.index), Some(recorded.term));
            let file = raft_snapshots
                .iter()
                .find(|it| (it.index, it.term) == position);
            points.insert(recorded.index, file.map(|it| it.name.clone()));
        }
        // A replay can start at index 0, which needs no snapshot, or at any snapshot that the WAL records.
        let starts: Vec<_> = points
            .into_iter()
            .filter_map(|(index, raft_snapshot)| {
                let first_segment = report.segments.iter().rposition(|segment| {
                    parse_segment_name(&segment.name).is_some_and(|(_, first)| first <= index)
                })?;
                let has_no_gap =
                    index >= scan.history.offset() && first_segment >= scan.first_segment;
                has_no_gap.then_some(ReplayStart {
                    index,
                    raft_snapshot,
                    first_segment,
                })
            })
            .collect();
        // A restored member's WAL starts at entry 1 too, but it lacks the writes in the restored database. It
        // can be recognised because no other WAL records a snapshot from before the first election.
        let mut snapshots = report.snapshots.iter();
        let is_restored = snapshots.any(|snapshot| snapshot.term == BOOTSTRAP_TERM);
        let committed = State {
            // Entries are written before the state, so a crash can leave the state a term behind.
            term: state.term.max(end.term),
            vote: state.vote,
            commit: end.index,
        };
        let (commit_record, _crc) =
            encode_frame(RecordKind::State, committed.encode_to_vec(), scan.crc);
        Some(Self {
            end,
            has_full_history: !is_restored && starts.iter().any(|start| start.index == 0),
            starts,
            last_hashed_password: scan.last_hashed_password,
            access_changes: scan.access_changes.clone(),
            commit_record,
        })
    }

    /// The starts that an etcd can use, oldest first. From 3.7, it takes the log's last snapshot record.
    pub fn starts_of(&self, reads_snap_files: bool) -> impl Iterator<Item = &ReplayStart> {
        let last = self.starts.last().map(|it| it.index);
        self.starts.iter().filter(move |it| match reads_snap_files {
            true => it.index == 0 || it.raft_snapshot.is_some(),
            false => Some(it.index) == last,
        })
    }
}
