// SPDX-License-Identifier: Apache-2.0

//! What it takes to replay a whole log, including the entries that its member had stored but did
//! not yet know to be committed.

use std::io;
use std::path::Path;

use prost::Message;

use super::frame::{Frame, frame_at};
use super::record::{Record, RecordKind, State};
use super::report::{EntryPosition, WalReport};
use super::segment::segment_name;
use crate::raftsnap::RaftSnapshot;
use crate::source::FileSource;
use crate::window::Window;

/// How a copy of a log can be replayed to its last entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WalReplay {
    /// The last entry, or the raft snapshot that replaced it.
    pub end: EntryPosition,
    /// The points from which the log runs to its end without a gap, oldest first.
    pub starts: Vec<ReplayStart>,
    /// Whether the log holds every write ever made, so that a replay needs no database.
    pub has_full_history: bool,
    /// The proposed membership changes, in order. etcd may have rejected some of them.
    pub member_changes: Vec<MemberChange>,
    /// A record that marks every entry as committed. It belongs after the used bytes of the last
    /// segment, and only ever in a copy.
    pub commit_record: Vec<u8>,
}

/// A point at which etcd can start reading a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayStart {
    /// The database must contain the entries up to this one.
    pub index: u64,
    /// The file name of the raft snapshot, unless the index is 0.
    pub raft_snapshot: Option<String>,
    /// The position in [`WalReport::segments`] of the first segment that is needed.
    pub first_segment: usize,
}

/// An entry that adds, promotes or removes a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberChange {
    pub index: u64,
    pub member_id: u64,
    pub is_removal: bool,
    /// Empty unless the entry adds the member.
    pub peer_urls: Vec<String>,
}

/// `raftpb.Entry`.
#[derive(Message)]
struct Entry {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "vec", tag = "4")]
    data: Vec<u8>,
}

/// `raftpb.ConfChange`.
#[derive(Message)]
struct ConfChange {
    #[prost(int32, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    member_id: u64,
    /// The member as JSON.
    #[prost(bytes = "vec", tag = "4")]
    context: Vec<u8>,
}

impl ConfChange {
    fn peer_urls(&self) -> Vec<String> {
        let member: serde_json::Value = serde_json::from_slice(&self.context).unwrap_or_default();
        let urls = member["peerURLs"].as_array().into_iter().flatten();
        urls.filter_map(|url| Some(url.as_str()?.to_owned()))
            .collect()
    }
}

const ENTRY_CONF_CHANGE: i32 = 1;
const CHANGE_REMOVE: i32 = 1;
const CHANGE_UPDATE: i32 = 2;
const RECORD_STATE: i64 = 3;

impl WalReplay {
    /// Reads the log in `directory`, of which `report` is the check. Returns `None` if the log is
    /// empty or damaged.
    ///
    /// # Errors
    /// A segment cannot be read, or has changed since the check.
    pub fn read(
        directory: &Path,
        report: &WalReport,
        raft_snapshots: &[RaftSnapshot],
    ) -> io::Result<Option<Self>> {
        let positions = report.last_entry.into_iter().chain(report.last_snapshot);
        let end = positions.max_by_key(|position| position.index);
        let (Some(end), Some(state)) = (end, report.hard_state) else {
            return Ok(None);
        };
        if report.is_damaged_from_start() {
            return Ok(None);
        }
        let has_old_damage = report.faults.iter().any(|fault| fault.is_before_start);
        let mut names = report.segments.iter().map(|segment| &segment.name);
        let current = names.position(|name| Some(name) == report.starts_in.as_ref());
        let first_sound = current.filter(|_| has_old_damage).unwrap_or(0);

        let mut scan = Scan::default();
        for segment in report.segments.iter().skip(first_sound) {
            scan.read(&directory.join(&segment.name), segment.used_bytes)?;
        }
        // If a snapshot from the leader comes last, no entry leads up to it.
        let gap_end = match scan.last_index == end.index {
            true => scan.gap_end,
            false => end.index,
        };
        let recorded = raft_snapshots.iter().filter_map(|file| {
            let (index, term) = (file.index?, file.term?);
            let is_recorded = report.snapshots.contains(&EntryPosition { index, term });
            is_recorded.then(|| (index, Some(file.name.clone())))
        });
        let starts: Vec<_> = std::iter::once((0, None))
            .chain(recorded)
            .filter_map(|(index, raft_snapshot)| {
                let first_segment = report.segments.iter().rposition(|segment| {
                    segment_name(&segment.name).is_some_and(|(_, first)| first <= index)
                })?;
                (index >= gap_end && first_segment >= first_sound).then_some(ReplayStart {
                    index,
                    raft_snapshot,
                    first_segment,
                })
            })
            .collect();
        // `snapshot restore` also starts a log at entry 1, but on top of existing data. Only it
        // records a snapshot in term 1, because the first election starts term 2.
        let is_restored = report.snapshots.iter().any(|snapshot| snapshot.term == 1);
        let state = State {
            // Entries are written before the state, so a crash can leave the state a term behind.
            term: state.term.max(end.term),
            vote: state.vote,
            commit: end.index,
        };
        Ok(Some(Self {
            end,
            has_full_history: !is_restored && starts.iter().any(|start| start.index == 0),
            starts,
            member_changes: scan.member_changes,
            commit_record: frame(&state, scan.crc),
        }))
    }
}

#[derive(Default)]
struct Scan {
    crc: u32,
    last_index: u64,
    /// The last entry that is missing.
    gap_end: u64,
    member_changes: Vec<MemberChange>,
}

impl Scan {
    fn read(&mut self, segment: &Path, used_bytes: u64) -> io::Result<()> {
        let file = FileSource::open(segment)?;
        let mut window = Window::new(&file);
        let mut offset = 0;
        while offset < used_bytes {
            let Frame::Record(record, next) = frame_at(&mut window, offset) else {
                return Err(io::Error::other("the log has changed since it was checked"));
            };
            (offset, self.crc) = (next, record.crc);
            if record.known_kind() == Some(RecordKind::Entry) {
                self.add(&Entry::decode(record.data())?)?;
            }
        }
        Ok(())
    }

    fn add(&mut self, entry: &Entry) -> io::Result<()> {
        let previous = entry.index.saturating_sub(1);
        if previous > self.last_index {
            self.gap_end = previous;
        }
        self.last_index = entry.index;
        // A new leader overwrites entries that were never committed.
        let changes = &mut self.member_changes;
        changes.truncate(changes.partition_point(|change| change.index < entry.index));
        if entry.kind == ENTRY_CONF_CHANGE {
            let change = ConfChange::decode(entry.data.as_slice())?;
            if change.kind != CHANGE_UPDATE {
                changes.push(MemberChange {
                    index: entry.index,
                    member_id: change.member_id,
                    is_removal: change.kind == CHANGE_REMOVE,
                    peer_urls: change.peer_urls(),
                });
            }
        }
        Ok(())
    }
}

/// The inverse of [`frame_at`], continuing the running checksum `crc`.
fn frame(state: &State, crc: u32) -> Vec<u8> {
    let data = state.encode_to_vec();
    let record = Record {
        kind: RECORD_STATE,
        crc: crc32c::crc32c_append(crc, &data),
        data: Some(data),
    };
    let mut body = record.encode_to_vec();
    let mut length = body.len() as u64;
    body.resize(body.len().next_multiple_of(8), 0);
    let padding = body.len() as u64 - length;
    if padding > 0 {
        length |= (0x80 | padding) << 56;
    }
    [&length.to_le_bytes(), body.as_slice()].concat()
}
