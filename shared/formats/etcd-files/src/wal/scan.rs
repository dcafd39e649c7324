// SPDX-License-Identifier: Apache-2.0

//! Decodes a checked write-ahead log into a [`WalHistory`]. A segment is one `.wal` file.

use std::io;
use std::path::Path;

use prost::Message;

use super::events::{Event, EventReader};
use super::history::{BOOTSTRAP_TERM, ChangeKind, EntryKind, LogEntry, MemberChange, WalHistory};
use super::messages::RaftRequest;
use super::record::{FullEntry, State};
use super::report::{EntryPosition, WalReport};
use super::segment::parse_segment_name;
use crate::AccessChange;
use crate::source::FileSource;

pub const ENTRY_CONF_CHANGE: i32 = 1;

/// The history in a WAL's undamaged records, and what is needed to plan their replay.
#[derive(Debug)]
pub struct WalScan {
    pub history: WalHistory,
    /// The running checksum after the last record.
    pub(super) crc: u32,
    /// The position in [`WalReport::segments`] of the first segment that was read.
    pub(super) first_segment: usize,
    /// The index of the last entry with a hashed password, which etcd 3.4 cannot replay.
    pub(super) last_hashed_password: Option<u64>,
    pub(super) access_changes: Vec<(u64, AccessChange)>,
}

impl WalScan {
    /// Reads the WAL in `directory` up to the first damage that its check, `report`, found.
    ///
    /// # Errors
    /// A segment cannot be read, or has changed since the check.
    pub fn read(directory: &Path, report: &WalReport) -> io::Result<Self> {
        // `starts_in` names the first segment that the member needs. Skip older ones if they have a fault.
        let has_old_fault = report.faults.iter().any(|fault| fault.is_before_start);
        let mut first_segment = 0;
        if has_old_fault && let Some(starts_in) = &report.starts_in {
            let position = report.segments.iter().position(|it| it.name == *starts_in);
            first_segment = position.unwrap_or(0);
        }
        let first = report.segments.get(first_segment);
        let mut scan = Self {
            history: match first.and_then(|segment| parse_segment_name(&segment.name)) {
                // Sequence number 0 is the first segment that the member ever wrote.
                Some((0, _)) => WalHistory::from_first_segment(),
                _ => WalHistory::default(),
            },
            first_segment,
            ..Self::empty()
        };
        let own_member_id = report.identity.map_or(0, |identity| identity.member_id);
        let mut reader = EventReader::default();
        for segment in report.segments.iter().skip(first_segment) {
            let file = FileSource::open(&directory.join(&segment.name))?;
            reader.read_checked(&file, segment.used_bytes, |event| {
                match event {
                    Event::Append(entry, _) => scan.add_entry(&entry, entry.request().as_ref())?,
                    Event::State(State { term, vote, commit }) => {
                        let voted_for_another = vote != 0 && vote != own_member_id;
                        scan.history.add_state(term, voted_for_another, commit);
                    }
                    Event::Snapshot { at, .. } => scan.history.add_snapshot(at),
                    Event::DiscardAfter(index) => {
                        while scan.access_changes.pop_if(|(at, _)| *at > index).is_some() {}
                    }
                    Event::Identity(_) | Event::Gap => {}
                }
                Ok(())
            })?;
        }
        scan.crc = reader.crc;
        Ok(scan)
    }

    pub(crate) fn empty() -> Self {
        Self {
            history: WalHistory::default(),
            crc: 0,
            first_segment: 0,
            last_hashed_password: None,
            access_changes: Vec::new(),
        }
    }

    pub(crate) fn add_entry(
        &mut self,
        entry: &FullEntry,
        request: Option<&RaftRequest>,
    ) -> io::Result<()> {
        let (index, term, data) = (entry.index, entry.term, entry.data.as_slice());
        let is_member_change = entry.kind == ENTRY_CONF_CHANGE;
        if let Some(change) = request.and_then(|it| AccessChange::of(it.auth.as_ref()?)) {
            self.access_changes.push((index, change));
        }
        let is_internal = is_member_change || self.note_request(entry, request);
        // `Generic` entries identify no cluster, because unrelated clusters can write identical ones.
        let kind = if data.is_empty() || term == BOOTSTRAP_TERM {
            EntryKind::Generic
        } else if is_internal {
            EntryKind::Internal
        } else {
            EntryKind::Write
        };
        let checksum = entry.checksum();
        let entry = LogEntry {
            term,
            checksum,
            kind,
        };
        self.history.add_entry(index, entry);
        if is_member_change {
            let change = ConfChange::decode(data)?.to_member_change(EntryPosition { index, term });
            self.history.add_member_change(change);
        }
        Ok(())
    }

    /// Returns whether etcd itself made the entry's request. An unrecognised request counts as a client's. If
    /// the request announces a member's start or holds a hashed password, this also records that fact.
    fn note_request(&mut self, entry: &FullEntry, request: Option<&RaftRequest>) -> bool {
        if let Some(request) = request {
            if request
                .auth
                .as_ref()
                .is_some_and(|auth| auth.has_hashed_password())
            {
                self.last_hashed_password = Some(entry.index);
            }
            if let Some(member) = &request.member_attributes {
                self.history.add_member_start(member.member_id, entry.term);
                return true;
            }
            // Each health check writes an entry to list the alarms.
            request.alarm.is_some() || request.cluster_version.is_some()
        } else if let Ok(request) = V2Request::decode(entry.data.as_slice()) {
            if let Some(member) = request.path.strip_prefix("/0/members/")
                && let Some(hex_id) = member.strip_suffix("/attributes")
                && let Ok(member_id) = u64::from_str_radix(hex_id, 16)
            {
                self.history.add_member_start(member_id, entry.term);
            }
            // etcd sends `SYNC` to expire v2 keys, and `QGET` is a quorum read.
            matches!(request.method.as_str(), "SYNC" | "QGET") || request.path.starts_with("/0/")
        } else {
            false
        }
    }
}

/// `raftpb.ConfChange`.
#[derive(Message)]
pub struct ConfChange {
    #[prost(uint64, tag = "1")]
    pub request_id: u64,
    #[prost(int32, tag = "2")]
    pub kind: i32,
    #[prost(uint64, tag = "3")]
    pub member_id: u64,
    /// The member as JSON.
    #[prost(bytes = "vec", tag = "4")]
    pub context: Vec<u8>,
}

impl ConfChange {
    // These values of `kind` are from `raftpb.ConfChangeType`.
    pub(crate) const ADD_OR_PROMOTE: i32 = 0;
    pub(crate) const REMOVE: i32 = 1;
    const UPDATE: i32 = 2;
    pub(crate) const ADD_LEARNER: i32 = 3;

    fn to_member_change(&self, position: EntryPosition) -> MemberChange {
        let member: serde_json::Value = serde_json::from_slice(&self.context).unwrap_or_default();
        let urls = member["peerURLs"].as_array().into_iter().flatten();
        MemberChange {
            position,
            member_id: self.member_id,
            kind: match self.kind {
                // Every removal that went through the API has a request id.
                Self::REMOVE if self.request_id == 0 => ChangeKind::ForcedRemove,
                Self::REMOVE => ChangeKind::Remove,
                Self::UPDATE => ChangeKind::Update,
                Self::ADD_LEARNER => ChangeKind::AddLearner,
                _ => ChangeKind::AddVoter,
            },
            peer_urls: urls
                .filter_map(|url| Some(url.as_str()?.to_owned()))
                .collect(),
        }
    }
}

/// A v2 request (`etcdserverpb.Request`). Before 3.6, etcd keeps its member list under the v2 path `/0/`.
#[derive(Message)]
struct V2Request {
    #[prost(string, tag = "2")]
    method: String,
    #[prost(string, tag = "3")]
    path: String,
}
