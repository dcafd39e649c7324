// SPDX-License-Identifier: Apache-2.0

//! Collects, in bounded memory, the records found in pages that are damaged or no longer part of the tree.

use std::collections::HashMap;

use crate::layout::Revision;

/// The search stops when it reaches any of these limits.
const MAX_KEYS: usize = 50_000;
const MAX_KEY_BYTES: usize = 16 * 1024 * 1024;
const MAX_RECORDS: usize = 500_000;

/// Main and sub revision.
pub(super) type RevisionId = (i64, i64);

/// The distinct records that a search found, and their keys.
#[derive(Default)]
pub(super) struct FoundRecords {
    records: HashMap<RevisionId, Record>,
    /// Numbers each distinct key, so that its records need not store a copy of it.
    keys: HashMap<Vec<u8>, usize>,
    key_bytes: usize,
}

#[derive(Clone, Copy)]
pub(super) struct Record {
    /// The number that [`FoundRecords`] assigned to the record's key.
    pub(super) key: usize,
    pub(super) is_deletion: bool,
}

impl FoundRecords {
    pub(super) fn is_full(&self) -> bool {
        self.keys.len() >= MAX_KEYS
            || self.key_bytes >= MAX_KEY_BYTES
            || self.records.len() >= MAX_RECORDS
    }

    pub(super) fn add(&mut self, revision: Revision, key: &[u8]) {
        if self.is_full() {
            return;
        }
        let next = self.keys.len();
        let number = self.key_number(key).unwrap_or_else(|| {
            self.key_bytes += key.len();
            self.keys.insert(key.to_vec(), next);
            next
        });
        let record = Record {
            key: number,
            is_deletion: revision.is_tombstone,
        };
        self.records
            .entry((revision.main, revision.sub))
            .or_insert(record);
    }

    pub(super) fn key_number(&self, key: &[u8]) -> Option<usize> {
        self.keys.get(key).copied()
    }

    pub(super) fn contains(&self, revision_id: RevisionId) -> bool {
        self.records.contains_key(&revision_id)
    }

    pub(super) fn remove(&mut self, revision_id: RevisionId) {
        self.records.remove(&revision_id);
    }

    pub(super) fn records(&self) -> &HashMap<RevisionId, Record> {
        &self.records
    }

    /// Returns the sorted keys with their numbers.
    pub(super) fn keys(&self) -> Vec<(&[u8], usize)> {
        let numbered = self.keys.iter();
        let mut keys: Vec<_> = numbered.map(|(key, n)| (key.as_slice(), *n)).collect();
        keys.sort_unstable();
        keys
    }
}
