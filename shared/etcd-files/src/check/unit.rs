// SPDX-License-Identifier: Apache-2.0

//! The unit of work of a parallel walk, which is one subtree of a bucket, and its totals.

use super::crc::append_crc;
use crate::fault::TreePathStep;

/// A subtree that one thread walks.
#[derive(Clone, Debug)]
pub(crate) struct Unit {
    /// The root page of the subtree.
    pub(crate) page: u64,
    /// The subtree's keys must be in `from..to`. `None` leaves that end open.
    pub(crate) from: Option<Box<[u8]>>,
    pub(crate) to: Option<Box<[u8]>>,
    /// The path from the file's root page to `page`.
    pub(crate) path: Box<[TreePathStep]>,
    /// The number of leading steps of `path` that are in the root bucket.
    pub(crate) root_steps: usize,
}

/// The totals of a subtree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct UnitTally {
    pub(crate) records: u64,
    pub(crate) key_bytes: u64,
    pub(crate) value_bytes: u64,
    pub(crate) branch_pages: u64,
    pub(crate) leaf_pages: u64,
    pub(crate) overflow_pages: u64,
    /// CRC-32C over each key followed by its value.
    pub(crate) crc: u32,
}

impl UnitTally {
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
