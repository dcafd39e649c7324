// SPDX-License-Identifier: Apache-2.0

//! Computes the hash of `etcdctl endpoint hashkv` from a database file.

use serde::Serialize;

use super::latest::RecordPosition;
use crate::check::Sink;
use crate::fault::FaultKind;
use crate::layout::Revision;
use std::sync::{Mutex, PoisonError};

/// The hash of the bucket `key`, as `etcdctl endpoint hashkv` reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct HashKv {
    /// CRC-32C as etcd computes it.
    pub hash: u32,
    /// The last revision that is included.
    pub revision: i64,
    /// The file's compact revision, or [`HashOptions::compacted_at`]. Hashes are comparable only if
    /// this is equal.
    pub compact_revision: i64,
}

/// Selects the revisions to hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HashOptions {
    /// The last revision to include. The default is the newest.
    pub at: Option<i64>,
    /// Hashes the file as if it were compacted at this revision, for comparison with a member that
    /// has compacted further. It has no effect below the file's own compact revision.
    pub compacted_at: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum HashOutcome {
    Computed(HashKv),
    /// The requested revision is compacted, or newer than the file.
    NotComparable {
        /// The requested revision.
        revision: i64,
        /// The file's compact revision, or [`HashOptions::compacted_at`] if that is higher.
        compact_revision: i64,
        current_revision: i64,
    },
    /// The file is damaged, so a hash would be meaningless.
    NotComputed,
}

/// Marks the records whose key has a later record, up to the hashed revision. Threads read the bucket's
/// subtrees in parallel, so each subtree has its own locked bitmap.
pub(crate) struct SupersededRecords {
    subtrees: Vec<Mutex<Vec<u64>>>,
}

impl SupersededRecords {
    pub(crate) fn new(subtrees: usize) -> Self {
        Self {
            subtrees: (0..subtrees).map(|_| Mutex::default()).collect(),
        }
    }

    pub(crate) fn add(&self, position: RecordPosition) {
        let Some(subtree) = self.subtrees.get(position.subtree()) else {
            return;
        };
        let word = position.record() as usize / 64;
        let mut bits = subtree.lock().unwrap_or_else(PoisonError::into_inner);
        if bits.len() <= word {
            bits.resize(word + 1, 0);
        }
        if let Some(bits) = bits.get_mut(word) {
            *bits |= 1 << (position.record() % 64);
        }
    }

    pub(crate) fn bits(&self, subtree: usize) -> Vec<u64> {
        let bits = self.subtrees.get(subtree);
        bits.map(|bits| bits.lock().unwrap_or_else(PoisonError::into_inner).clone())
            .unwrap_or_default()
    }
}

/// Hashes the same records as etcd (`WriteKeyValue` in `mvcc/hash.go`, equivalent since 3.3).
///
/// Records after `revision` are never hashed, and neither is a deletion at exactly `compact_revision`. If at
/// least one key exists at `revision` (`has_live_keys`), the hash also omits all deletions and superseded
/// records up to `compact_revision`.
pub(crate) struct HashSink<'a> {
    pub(crate) superseded: &'a SupersededRecords,
    pub(crate) compact_revision: i64,
    pub(crate) revision: i64,
    pub(crate) has_live_keys: bool,
    /// The index, CRC and byte count of each subtree walked so far. The last is the current subtree.
    pub(crate) hashes: Vec<(usize, u32, u64)>,
    superseded_bits: Vec<u64>,
    record_index: u32,
    hashes_current_record: bool,
}

impl<'a> HashSink<'a> {
    pub(crate) fn new(
        superseded: &'a SupersededRecords,
        compact_revision: i64,
        revision: i64,
        has_live_keys: bool,
    ) -> Self {
        Self {
            superseded,
            compact_revision,
            revision,
            has_live_keys,
            hashes: Vec::new(),
            superseded_bits: Vec::new(),
            record_index: 0,
            hashes_current_record: false,
        }
    }

    fn is_hashed(&self, revision: Revision) -> bool {
        if revision.main > self.revision {
            return false;
        }
        if revision.main == self.compact_revision && revision.is_tombstone {
            return false;
        }
        if revision.main > self.compact_revision || !self.has_live_keys {
            return true;
        }
        let word = self.superseded_bits.get(self.record_index as usize / 64);
        let is_superseded = word.is_some_and(|&word| word & (1 << (self.record_index % 64)) != 0);
        !revision.is_tombstone && !is_superseded
    }

    fn write(&mut self, bytes: &[u8]) {
        if let Some((_, crc, total)) = self.hashes.last_mut() {
            *crc = crc32c::crc32c_append(*crc, bytes);
            *total += bytes.len() as u64;
        }
    }
}

impl Sink for HashSink<'_> {
    fn begin_subtree(&mut self, index: usize) {
        self.superseded_bits = self.superseded.bits(index);
        self.record_index = 0;
        self.hashes.push((index, 0, 0));
    }

    fn record(&mut self, key: &[u8], value_start: &[u8], _value_bytes: u64) -> Option<FaultKind> {
        self.hashes_current_record =
            Revision::parse(key).is_some_and(|revision| self.is_hashed(revision));
        self.record_index = self.record_index.saturating_add(1);
        if self.hashes_current_record {
            self.write(key);
            self.write(value_start);
        }
        None
    }

    fn continue_value(&mut self, piece: &[u8]) {
        if self.hashes_current_record {
            self.write(piece);
        }
    }
}
