// SPDX-License-Identifier: Apache-2.0

//! Collects the requests that a database claims to have applied after the last write in its tree
//! (the `key` bucket). If one of them should have changed a key, the database has lost that write.

use std::collections::BTreeSet;

use super::change::{Change, Fingerprint};
use crate::wal::{Request, Write};

pub(super) enum LastWrite {
    Record(Change),
    /// A compaction removed the last record. It was a deletion, because a key's latest put is always kept.
    Compacted,
}

/// The WAL entries that follow the tree's last write. Those up to the database's consistent index count as
/// *applied*. The later ones are *replayed*: etcd applies them when it starts.
pub(super) struct AppliedLogTail {
    last_write: LastWrite,
    consistent_index: u64,
    last_added_index: u64,
    /// The index and request of each applied entry that is certainly newer than `last_write`. Entries carry
    /// no revision, so several may match `last_write`. This list starts after the latest match.
    applied: Vec<(u64, Request)>,
    replayed_changes: BTreeSet<Change>,
    /// Whether a replayed put keeps the key's old value, which the WAL does not show.
    replays_unknown_put: bool,
    /// Whether a replayed entry deletes a range or revokes a lease. The WAL does not show their keys.
    replays_unknown_deletion: bool,
    /// The index of a replayed entry that may have made `last_write`, a sign of an outdated consistent index.
    pub(super) replayed_last_write_index: Option<u64>,
}

impl AppliedLogTail {
    pub(super) fn new(last_write: LastWrite, consistent_index: u64) -> Self {
        Self {
            last_write,
            consistent_index,
            last_added_index: 0,
            applied: Vec::new(),
            replayed_changes: BTreeSet::new(),
            replays_unknown_put: false,
            replays_unknown_deletion: false,
            replayed_last_write_index: None,
        }
    }

    /// Adds the entry at `index`. Call it in the order in which the entries were written.
    pub(super) fn add(&mut self, index: u64, request: Request) {
        // Start again after a gap in the log, because a missing entry may have made the last write.
        if index.saturating_sub(self.last_added_index) > 1 {
            self.applied.clear();
        }
        // A new leader overwrites entries that were never committed.
        let kept_count = self.applied.partition_point(|(entry, _)| *entry < index);
        self.applied.truncate(kept_count);
        self.last_added_index = index;
        let is_applied = index <= self.consistent_index;
        let mut writes = request.writes.iter();
        let may_be_last_write = writes.any(|write| self.last_write.may_result_from(write));
        // Forget the earlier requests if they cannot prove a loss. If this request disarms an alarm or
        // disables authentication, etcd may have rejected them. If it made `last_write`, their changes are
        // already in the tree.
        if request.lifts_restriction || (is_applied && may_be_last_write) {
            self.applied.clear();
        } else if is_applied {
            if !request.writes.is_empty() {
                self.applied.push((index, request));
            }
        } else if !self.applied.is_empty() {
            // An entry that etcd will replay matters only if an applied write may be lost.
            // Any deletion matches `Compacted`, so only a `Record` can identify the entry.
            if may_be_last_write && matches!(self.last_write, LastWrite::Record(_)) {
                self.replayed_last_write_index = Some(index);
            }
            for write in &request.writes {
                self.note_replayed_write(write);
            }
        }
    }

    fn note_replayed_write(&mut self, write: &Write) {
        match (Change::from_write(write), write) {
            (Some(change), _) => drop(self.replayed_changes.insert(change)),
            (None, Write::Put { .. }) => self.replays_unknown_put = true,
            (None, Write::Delete { .. } | Write::RevokeLease) => {
                self.replays_unknown_deletion = true;
            }
        }
    }

    /// Returns the applied entries after the last write, or none if the log ends before the consistent index.
    pub(super) fn applied(&self) -> &[(u64, Request)] {
        match self.last_added_index < self.consistent_index {
            true => &[],
            false => &self.applied,
        }
    }

    /// Whether a replayed entry may have made this change.
    pub(super) fn may_replay(&self, change: &Change) -> bool {
        self.replayed_changes.contains(change)
            || match change {
                Change::Put { .. } => self.replays_unknown_put,
                Change::Delete { .. } => self.replays_unknown_deletion,
            }
    }
}

impl LastWrite {
    fn may_result_from(&self, write: &Write) -> bool {
        match (self, write) {
            (Self::Compacted, Write::Delete { .. } | Write::RevokeLease) => true,
            (
                Self::Record(Change::Put { key, value }),
                Write::Put {
                    key: put_key,
                    value: put_value,
                },
            ) => {
                let put_value = put_value.as_ref();
                key == put_key && put_value.is_none_or(|put| Fingerprint::from_value(put) == *value)
            }
            (Self::Record(Change::Delete { key }), _) => {
                write.deletes(key) || matches!(write, Write::RevokeLease)
            }
            _ => false,
        }
    }
}
