// SPDX-License-Identifier: Apache-2.0

//! A concurrent hash table that finds the latest record of each key in bounded memory.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

const SHARDS: usize = 256;
/// The memory limit of all shards together.
const MAX_BYTES: usize = 72 * 1024 * 1024;
const SLOT_BYTES: usize = 16;
const MAX_SLOTS: usize = MAX_BYTES / SLOT_BYTES;
const EMPTY: u64 = u64::MAX;

/// Maps each key to the position of its latest record. Keys are stored as 64-bit keyed hashes, so
/// the chance of a collision among ten million keys is below 1 in 100,000.
///
/// At the memory limit, whole shards are dropped and deferred to another pass over the file.
pub(crate) struct LatestRecords {
    hasher: RandomState,
    shards: Vec<Mutex<Shard>>,
    /// This pass covers the shards `first_shard..end_shard`. `defer_shards` lowers the end.
    first_shard: usize,
    end_shard: AtomicUsize,
    /// The number of slots that all shards have allocated together.
    slots: AtomicUsize,
    max_slots: usize,
}

#[derive(Default)]
struct Shard {
    slots: Vec<Slot>,
    used: usize,
}

#[derive(Clone, Copy)]
struct Slot {
    hash: u64,
    position: u64,
}

/// A record's subtree, its index within the subtree, and whether it is a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordPosition(u64);

impl RecordPosition {
    /// Packs 31 bits of subtree, 32 of record and 1 for a deletion, so that positions sort in revision order.
    pub(crate) fn new(subtree: usize, record: u32, is_tombstone: bool) -> Self {
        let subtree = (subtree as u64) & 0x7fff_ffff;
        Self(subtree << 33 | u64::from(record) << 1 | u64::from(is_tombstone))
    }

    pub(crate) fn subtree(self) -> usize {
        usize::try_from(self.0 >> 33).unwrap_or(usize::MAX)
    }

    pub(crate) fn record(self) -> u32 {
        u32::try_from(self.0 >> 1 & 0xffff_ffff).unwrap_or(u32::MAX)
    }

    pub(crate) fn is_tombstone(self) -> bool {
        self.0 & 1 == 1
    }
}

/// Distinct keys and those whose latest record is not a deletion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyCount {
    pub(crate) distinct: u64,
    pub(crate) live: u64,
}

impl LatestRecords {
    pub(crate) fn new() -> Self {
        Self::with_slots(MAX_SLOTS)
    }

    fn with_slots(max_slots: usize) -> Self {
        Self {
            max_slots,
            hasher: RandomState::new(),
            shards: (0..SHARDS).map(|_| Mutex::default()).collect(),
            first_shard: 0,
            end_shard: AtomicUsize::new(SHARDS),
            slots: AtomicUsize::new(0),
        }
    }

    /// Returns an empty table for the deferred shards, or `None` if there are none.
    pub(crate) fn next_pass(self) -> Option<Self> {
        let first_shard = self.end_shard.load(Ordering::Relaxed);
        (first_shard < SHARDS).then(|| Self {
            hasher: self.hasher,
            first_shard,
            ..Self::with_slots(self.max_slots)
        })
    }

    /// Adds a record of `key`. If the key already has one, returns the older of the two.
    pub(crate) fn put(&self, key: &[u8], position: RecordPosition) -> Option<RecordPosition> {
        let hash = self.hasher.hash_one(key);
        // The top 8 bits select one of the 256 shards.
        let shard = usize::try_from(hash >> 56).unwrap_or(0);
        if shard < self.first_shard || shard >= self.end_shard.load(Ordering::Relaxed) {
            return None;
        }
        let mut guard = self.lock(shard)?;
        // The shard may have been deferred while this thread waited for the lock.
        if shard >= self.end_shard.load(Ordering::Relaxed) {
            return None;
        }
        let slots_before = guard.slots.len();
        let older = guard.put(hash, position);
        let added_slots = guard.slots.len() - slots_before;
        drop(guard);
        if added_slots > 0
            && self.slots.fetch_add(added_slots, Ordering::Relaxed) + added_slots > self.max_slots
        {
            self.defer_shards();
        }
        older
    }

    /// Counts the keys in this pass's shards.
    pub(crate) fn count(&self) -> KeyCount {
        let end_shard = self.end_shard.load(Ordering::Relaxed);
        let mut count = KeyCount::default();
        for shard in self.first_shard..end_shard {
            let Some(guard) = self.lock(shard) else {
                continue;
            };
            for slot in guard.slots.iter().filter(|slot| slot.position != EMPTY) {
                count.distinct += 1;
                count.live += u64::from(!RecordPosition(slot.position).is_tombstone());
            }
        }
        count
    }

    /// Defers the last quarter of this pass's shards.
    fn defer_shards(&self) {
        let end_shard = self.end_shard.load(Ordering::Relaxed);
        // Keep at least one shard, so that every pass makes progress.
        let new_end = (end_shard - (end_shard - self.first_shard) / 4).max(self.first_shard + 1);
        if new_end >= end_shard {
            return;
        }
        if self
            .end_shard
            .compare_exchange(end_shard, new_end, Ordering::Relaxed, Ordering::Relaxed)
            .is_ok()
        {
            for shard in new_end..end_shard {
                if let Some(mut guard) = self.lock(shard) {
                    self.slots.fetch_sub(guard.slots.len(), Ordering::Relaxed);
                    *guard = Shard::default();
                }
            }
        }
    }

    fn lock(&self, shard: usize) -> Option<MutexGuard<'_, Shard>> {
        let guard = self.shards.get(shard)?.lock();
        Some(guard.unwrap_or_else(PoisonError::into_inner))
    }
}

impl Shard {
    /// Keeps the newer of two positions, and returns the older.
    fn put(&mut self, hash: u64, position: RecordPosition) -> Option<RecordPosition> {
        // Keep the table at most 7/8 full.
        if (self.used + 1) * 8 > self.slots.len() * 7 {
            self.grow();
        }
        let index = self.find(hash);
        let slot = self.slots.get_mut(index)?;
        if slot.position == EMPTY {
            *slot = Slot {
                hash,
                position: position.0,
            };
            self.used += 1;
            return None;
        }
        let previous = RecordPosition(slot.position);
        slot.position = previous.max(position).0;
        Some(previous.min(position))
    }

    /// The slot of `hash`, or the empty one where it belongs.
    fn find(&self, hash: u64) -> usize {
        let slots = self.slots.len() as u64;
        if slots == 0 {
            return 0;
        }
        // The upper bits selected the shard, so use the lower 32 for the slot.
        let start = ((hash & 0xffff_ffff) * slots) >> 32;
        let mut index = usize::try_from(start).unwrap_or(0);
        loop {
            match self.slots.get(index) {
                Some(slot) if slot.position == EMPTY || slot.hash == hash => return index,
                Some(_) => index += 1,
                None => index = 0,
            }
        }
    }

    fn grow(&mut self) {
        let slots = (self.slots.len() + self.slots.len() / 2).max(64);
        let empty = Slot {
            hash: 0,
            position: EMPTY,
        };
        let old = std::mem::replace(&mut self.slots, vec![empty; slots]);
        for slot in old.into_iter().filter(|slot| slot.position != EMPTY) {
            let index = self.find(slot.hash);
            if let Some(free) = self.slots.get_mut(index) {
                *free = slot;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn put_keeps_the_newer_record_and_returns_the_older() {
        let latest = LatestRecords::new();
        let (a, b) = (
            RecordPosition::new(1, 5, false),
            RecordPosition::new(2, 0, true),
        );
        assert_eq!(latest.put(b"k", b), None);
        assert_eq!(latest.put(b"k", a), Some(a));
        assert_eq!(latest.put(b"j", a), None);
        assert_eq!(
            latest.count(),
            KeyCount {
                distinct: 2,
                live: 1
            }
        );
        assert_eq!((a.subtree(), a.record(), b.is_tombstone()), (1, 5, true));
        assert!(latest.next_pass().is_none());
    }

    #[test]
    fn too_many_keys_are_counted_in_passes() {
        let keys = 100_000usize;
        let mut latest = LatestRecords::with_slots(40_000);
        let mut total = KeyCount::default();
        let mut passes = 0;
        loop {
            for n in 0..keys {
                latest.put(
                    &n.to_be_bytes(),
                    RecordPosition::new(0, n as u32, n % 2 == 0),
                );
            }
            let count = latest.count();
            total.distinct += count.distinct;
            total.live += count.live;
            passes += 1;
            match latest.next_pass() {
                Some(next) => latest = next,
                None => break,
            }
        }
        assert!(passes > 1);
        assert_eq!(
            total,
            KeyCount {
                distinct: keys as u64,
                live: keys as u64 / 2
            }
        );
    }
}
