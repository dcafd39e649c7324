// SPDX-License-Identifier: Apache-2.0

//! What a WAL records about its cluster's past, in a form that can be compared with other WALs.
//! An entry is *held* if it is in `WalHistory::entries`, the WAL's last stretch without a gap.
//!
//! The history also shows the two risks of a member whose data was wiped: it may have voted while it had no
//! data, and it may still lack entries that it confirmed before the wipe. Both are judged by when the member
//! first received data from a leader, which `FirstDataArrival` records.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::report::EntryPosition;

/// The term of the entries that a member writes by itself when it creates a cluster. The first
/// election starts term 2.
pub const BOOTSTRAP_TERM: u64 = 1;

/// The entries that raft would load from a WAL, without their contents, and the member's terms and votes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalHistory {
    /// The raft index just before the first held entry.
    offset: u64,
    entries: Vec<LogEntry>,
    /// The latest snapshot that a leader sent in place of entries.
    #[serde(rename = "received")]
    leader_snapshot: Option<EntryPosition>,
    /// Whether the WAL records a snapshot from before the first election, which only a restore writes.
    has_bootstrap_snapshot: bool,
    commit: EntryPosition,
    /// The member's current term, from its latest state record.
    term: u64,
    member_changes: Vec<MemberChange>,
    /// By member id, the term of the first entry in which that member published its client URLs.
    #[serde(rename = "started")]
    first_start_terms: BTreeMap<u64, u64>,
    arrival: FirstDataArrival,
    /// The terms in which the member voted for another member while it had no data.
    #[serde(rename = "blank_votes")]
    votes_without_data: BTreeSet<u64>,
}

/// An entry without its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "PackedEntry", into = "PackedEntry")]
pub struct LogEntry {
    pub term: u64,
    /// The CRC-32C of its content.
    pub checksum: u32,
    pub kind: EntryKind,
}

/// A WAL can have a million entries, so they are serialized without field names.
type PackedEntry = (u64, u32, EntryKind);

impl From<LogEntry> for PackedEntry {
    fn from(entry: LogEntry) -> Self {
        (entry.term, entry.checksum, entry.kind)
    }
}

impl From<PackedEntry> for LogEntry {
    fn from((term, checksum, kind): PackedEntry) -> Self {
        Self {
            term,
            checksum,
            kind,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryKind {
    /// A new leader's empty entry, or a bootstrap entry. It does not identify a cluster, because two clusters
    /// that were created with the same settings write identical entries of this kind.
    Generic,
    /// A request that etcd made itself. Like every request, it has a unique id.
    Internal,
    /// A request that can change keys, leases or users.
    Write,
}

/// An entry that changes the member list. etcd may have rejected it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberChange {
    pub position: EntryPosition,
    pub member_id: u64,
    pub kind: ChangeKind,
    /// Empty unless the entry adds or updates the member.
    pub peer_urls: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeKind {
    /// Adds a voter, or promotes a learner.
    AddVoter,
    AddLearner,
    Update,
    Remove,
    /// A removal that `--force-new-cluster` wrote without the consent of a quorum.
    ForcedRemove,
}

/// When the member first received data from a leader. It advances from `NotYet` to `TermPending` to `InTerm`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum FirstDataArrival {
    /// The WAL's first segment was purged, so the WAL cannot show the arrival. This state never changes.
    #[default]
    Unknown,
    NotYet,
    /// Data has arrived. The leader's term will be in the next state record, which follows the entries.
    #[serde(rename = "BeforeNextState")]
    TermPending,
    InTerm(u64),
}

impl WalHistory {
    /// Starts a history that is read from the member's first segment, and so shows how the WAL began.
    pub fn from_first_segment() -> Self {
        Self {
            arrival: FirstDataArrival::NotYet,
            ..Self::default()
        }
    }

    /// Adds an entry. If `index` is already held, the old entries from `index` on are dropped first.
    pub fn add_entry(&mut self, index: u64, entry: LogEntry) {
        let kept_count = index.checked_sub(self.offset.saturating_add(1));
        match kept_count.filter(|kept_count| *kept_count <= self.entries.len() as u64) {
            Some(kept_count) => self.entries.truncate(kept_count as usize),
            // The held entries must have no gap. This entry is not adjacent to them, so drop them all.
            None => self.restart_after(index.saturating_sub(1)),
        }
        let changes = &mut self.member_changes;
        changes.truncate(changes.partition_point(|change| change.position.index < index));
        if self.arrival == FirstDataArrival::NotYet && entry.term > BOOTSTRAP_TERM {
            self.arrival = FirstDataArrival::TermPending;
            if !self.entries.is_empty() {
                // Only bootstrap entries precede this one, so it is from the cluster's first leader. No
                // member had data until that election, so the votes up to its term are harmless.
                self.votes_without_data.retain(|term| *term > entry.term);
            }
        }
        self.entries.push(entry);
    }

    /// Records what the last added entry does to the member list.
    pub fn add_member_change(&mut self, change: MemberChange) {
        self.member_changes.push(change);
    }

    /// Records that a member announced its client URLs, which it does at every start.
    pub fn add_member_start(&mut self, member_id: u64, term: u64) {
        self.first_start_terms.entry(member_id).or_insert(term);
    }

    /// Adds a state record, which holds raft's `HardState`: the term, the vote and the commit index.
    pub fn add_state(&mut self, term: u64, has_voted_for_another: bool, commit: u64) {
        self.term = term;
        if commit != self.commit.index {
            self.commit = EntryPosition {
                index: commit,
                term,
            };
        }
        match self.arrival {
            FirstDataArrival::NotYet if has_voted_for_another => {
                self.votes_without_data.insert(term);
            }
            FirstDataArrival::TermPending => self.arrival = FirstDataArrival::InTerm(term),
            _ => {}
        }
    }

    /// Adds a record of a raft snapshot. A member's own snapshot keeps the entries. A leader's snapshot
    /// replaces all held entries, because those that are uncommitted may be outdated.
    pub fn add_snapshot(&mut self, snapshot: EntryPosition) {
        self.has_bootstrap_snapshot |= snapshot.term == BOOTSTRAP_TERM;
        let is_local_snapshot = snapshot.index <= self.offset
            || self.entry(snapshot.index).map(|entry| entry.term) == Some(snapshot.term);
        if is_local_snapshot {
            return;
        }
        self.restart_after(snapshot.index);
        self.leader_snapshot = Some(snapshot);
        if self.arrival == FirstDataArrival::NotYet {
            self.arrival = FirstDataArrival::TermPending;
        }
    }

    fn restart_after(&mut self, index: u64) {
        self.offset = index;
        self.entries.clear();
        self.member_changes.clear();
    }

    pub fn entry(&self, index: u64) -> Option<LogEntry> {
        let position = index.checked_sub(self.offset.checked_add(1)?)?;
        self.entries.get(usize::try_from(position).ok()?).copied()
    }

    /// The held entries with their indexes. There is no gap between them.
    pub fn entries(&self) -> impl Iterator<Item = (u64, LogEntry)> {
        let numbered = self.entries.iter().zip(1..);
        numbered.map(|(entry, number)| (self.offset.saturating_add(number), *entry))
    }

    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// The last entry, or the snapshot that replaced it.
    pub fn end(&self) -> EntryPosition {
        let last_term = self.entries.last().map(|entry| entry.term);
        EntryPosition {
            index: self.offset.saturating_add(self.entries.len() as u64),
            term: last_term
                .or(self.leader_snapshot.map(|snapshot| snapshot.term))
                .unwrap_or(0),
        }
    }

    /// The last index that the member knew to be committed, and the term in which it learned that.
    pub fn commit(&self) -> EntryPosition {
        self.commit
    }

    /// The changes of the member list among the held entries, in order.
    pub fn member_changes(&self) -> &[MemberChange] {
        &self.member_changes
    }

    /// The term in which the WAL first shows `member_id` starting.
    pub fn first_start_term(&self, member_id: u64) -> Option<u64> {
        self.first_start_terms.get(&member_id).copied()
    }

    /// Whether the member has caught up with the leader that first sent it data: its last entry is from that
    /// leader's term or a later one. Until then, a wiped member may lack entries that it confirmed earlier.
    pub fn has_caught_up(&self) -> bool {
        let end_term = self.end().term;
        match self.arrival {
            FirstDataArrival::Unknown => end_term > BOOTSTRAP_TERM,
            FirstDataArrival::NotYet => false,
            FirstDataArrival::TermPending => end_term >= self.term,
            FirstDataArrival::InTerm(term) => end_term >= term,
        }
    }

    /// The first term in which this member voted while it had no data but the cluster did. After a
    /// wipe, that vote can elect a leader that lacks acknowledged writes.
    pub fn first_vote_without_data(&self) -> Option<u64> {
        self.votes_without_data.first().copied()
    }

    /// Whether the entries were applied to a restored database, and not to an empty one. `None` if the WAL
    /// does not begin with the first entry.
    pub fn began_with_restore(&self) -> Option<bool> {
        (self.offset == 0).then_some(self.has_bootstrap_snapshot)
    }

    /// The most writes that the entries after index `after`, up to index `last`, can include. An entry that is
    /// not held counts as a write.
    pub fn max_writes(&self, after: u64, last: u64) -> u64 {
        let in_range = self
            .entries()
            .filter(|(index, _)| after < *index && *index <= last);
        let non_writes = in_range.filter(|(_, entry)| entry.kind != EntryKind::Write);
        last.saturating_sub(after) - non_writes.count() as u64
    }

    pub fn has_writes(&self) -> bool {
        let mut entries = self.entries.iter();
        entries.any(|entry| entry.kind == EntryKind::Write)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(history: &mut WalHistory, indexes: std::ops::RangeInclusive<u64>, term: u64) {
        for index in indexes {
            let entry = LogEntry {
                term,
                checksum: 0,
                kind: EntryKind::Write,
            };
            history.add_entry(index, entry);
        }
    }

    #[test]
    fn only_a_snapshot_from_a_leader_replaces_the_entries() {
        let mut history = WalHistory::default();
        add(&mut history, 11..=30, 2);
        history.add_snapshot(EntryPosition { index: 5, term: 2 });
        history.add_snapshot(EntryPosition { index: 20, term: 2 });
        assert_eq!((history.offset(), history.end().index), (10, 30));

        let from_leader = EntryPosition { index: 25, term: 3 };
        history.add_snapshot(from_leader);
        assert_eq!((history.entry(24), history.end()), (None, from_leader));
    }

    #[test]
    fn a_vote_without_data_is_normal_only_in_the_first_election() {
        for (vote, expected) in [(2, None), (3, Some(3))] {
            let mut history = WalHistory::from_first_segment();
            add(&mut history, 1..=3, BOOTSTRAP_TERM);
            history.add_state(vote, true, 3);
            add(&mut history, 4..=9, 2);
            history.add_state(vote, true, 9);
            assert_eq!(history.first_vote_without_data(), expected);
            assert_eq!(history.has_caught_up(), vote == 2);
        }
    }
}
