// SPDX-License-Identifier: Apache-2.0

//! The part of a bucket that one thread walks, and its totals.

use super::crc::append_crc;
use crate::fault::TreePathStep;

#[derive(Clone, Debug)]
pub(crate) struct Subtree {
    pub(crate) root: u64,
    /// The subtree's keys must be in `from..to`. `None` leaves that end open.
    pub(crate) from: Option<Box<[u8]>>,
    pub(crate) to: Option<Box<[u8]>>,
    /// The path from the file's root page to `root`.
    pub(crate) path: Box<[TreePathStep]>,
    /// The number of leading steps of `path` that are in the root bucket.
    pub(crate) root_bucket_steps: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SubtreeTally {
    pub(crate) records: u64,
    pub(crate) key_bytes: u64,
    pub(crate) value_bytes: u64,
    pub(crate) branch_pages: u64,
    pub(crate) leaf_pages: u64,
    pub(crate) overflow_pages: u64,
    /// CRC-32C over each key followed by its value.
    pub(crate) crc: u32,
}

impl SubtreeTally {
    /// Adds the totals of the next subtree in key order.
    pub(crate) fn append(&mut self, next: &Self) {
        let bytes = next.key_bytes + next.value_bytes;
        self.crc = append_crc(self.crc, next.crc, bytes);
        self.records += next.records;
        self.key_bytes += next.key_bytes;
        self.value_bytes += next.value_bytes;
        self.branch_pages += next.branch_pages;
        self.leaf_pages += next.leaf_pages;
        self.overflow_pages += next.overflow_pages;
    }

    pub(crate) fn pages(&self) -> u64 {
        self.branch_pages + self.leaf_pages + self.overflow_pages
    }
}
