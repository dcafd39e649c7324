// SPDX-License-Identifier: Apache-2.0

//! Finds the keys in which two sets of data differ now. The sides first compare a digest for each group of keys,
//! so only the names in groups that differ have to leave a node.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::facts::{Condition, Facts};
use super::read::Contents;
use super::records::{DELETED, Record, Records, digest};

const GROUP_BITS: u32 = 14;

#[derive(Debug, Serialize, Deserialize)]
pub struct KeyGroups {
    pub facts: Facts,
    pub keys: u64,
    digests: BTreeMap<u16, u64>,
}

/// What stands for the content of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyMeasure {
    Value,
    /// Its revisions and its version, which etcd's API reports without sending the value.
    Revisions,
}

/// The digest of each key, the digest of its content, and its printable name.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Keys(Vec<(u64, u64, Box<str>)>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    OnlyInFirst,
    Differs,
    OnlyInSecond,
}

impl Contents {
    pub fn key_groups(&self) -> KeyGroups {
        let (mut digests, mut keys) = (vec![0; 1 << GROUP_BITS], 0);
        for (_, record, value) in self.live_keys() {
            digests[usize::from(group_of(record.key))] ^= combine([record.key, value, 0]);
            keys += 1;
        }
        let digests = (0..)
            .zip(digests)
            .filter(|(_, digest)| *digest != 0)
            .collect();
        KeyGroups {
            facts: self.facts.clone(),
            keys,
            digests,
        }
    }

    /// Lists the keys in the sorted `groups`, or else all keys.
    pub fn keys(&self, groups: Option<&[u16]>, measure: KeyMeasure) -> Keys {
        let mut keys = Keys::default();
        for (records, record, value) in self.live_keys() {
            if groups.is_none_or(|groups| groups.binary_search(&group_of(record.key)).is_ok()) {
                let (name, details) = records.details(record);
                match measure {
                    KeyMeasure::Value => keys.0.push((record.key, value, printable(name).into())),
                    KeyMeasure::Revisions => keys.add(
                        name,
                        details.create_revision,
                        record.revision,
                        details.version,
                    ),
                }
            }
        }
        keys
    }

    /// Like [`Keys::visit_changes`], but it copies only the names that differ.
    pub fn visit_changes(&self, second: &Self, mut visit: impl FnMut(Change, String)) {
        let [first, second] = [self, second].map(|side| {
            side.live_keys()
                .map(|(records, record, value)| (record.key, value, (records, record)))
        });
        for (change, (records, record)) in changes(first, second) {
            visit(change, printable(records.details(record).0));
        }
    }

    /// The last change and the value of each key that exists, in the order of the keys' digests.
    pub(super) fn live_keys(&self) -> impl Iterator<Item = (&Records, &Record, u64)> {
        let (stored, replayed) = (&self.stored, &self.replay.records);
        let pairs = join(stored.latest(), replayed.latest(), |record| record.key);
        let latest = pairs.filter_map(move |pair| match pair {
            (Some(old), Some(new))
                if !self.is_continued
                    && old.value != new.value
                    && self.log.first_put(old.content()).is_none() =>
            {
                // Either file may have the later write. A value that equals neither has the key listed.
                Some((stored, old, combine([old.value, new.value, 0])))
            }
            // The database may have deleted the key, and compacted the deletion away.
            (None, Some(new)) if new.value != DELETED && self.may_have_compacted(new) => {
                Some((replayed, new, combine([DELETED, new.value, 0])))
            }
            (_, Some(new)) => Some((replayed, new, new.value)),
            (old, None) => old.map(|old| (stored, old, old.value)),
        });
        latest.filter(|(_, _, value)| *value != DELETED)
    }

    /// Whether the database may have applied this write of an older log, although it has no record of it.
    fn may_have_compacted(&self, replayed: &Record) -> bool {
        !self.is_continued
            && self.facts.database == Condition::Whole
            && self.facts.is_database_ahead_of_log()
            && replayed.revision < self.facts.compact_revision
    }
}

impl KeyGroups {
    /// The groups that differ, in order.
    pub fn differing(&self, other: &Self) -> Vec<u16> {
        (0..1 << GROUP_BITS)
            .filter(|group| self.digests.get(group) != other.digests.get(group))
            .collect()
    }
}

impl Keys {
    /// Adds a key as [`KeyMeasure::Revisions`] describes it.
    pub fn add(&mut self, name: &[u8], create_revision: i64, mod_revision: i64, version: i64) {
        let content = combine([create_revision, mod_revision, version].map(i64::cast_unsigned));
        self.0.push((digest(name), content, printable(name).into()));
    }

    pub fn count(&self) -> u64 {
        self.0.len() as u64
    }

    pub fn visit_changes(self, second: Self, mut visit: impl FnMut(Change, String)) {
        let [first, second] = [self.0, second.0].map(|mut keys| {
            keys.sort_unstable_by_key(|(key, ..)| *key);
            keys.into_iter()
        });
        changes(first, second).for_each(|(change, name)| visit(change, name.into()));
    }
}

fn changes<T, I: Iterator<Item = (u64, u64, T)>>(
    first: I,
    second: I,
) -> impl Iterator<Item = (Change, T)> {
    join(first, second, |(key, ..)| *key).filter_map(|pair| match pair {
        (Some((_, a, name)), Some((_, b, _))) => (a != b).then_some((Change::Differs, name)),
        (Some((.., name)), None) => Some((Change::OnlyInFirst, name)),
        (None, second) => second.map(|(.., name)| (Change::OnlyInSecond, name)),
    })
}

/// Pairs the items of two sequences that are sorted by `key`.
fn join<T, I: Iterator<Item = T>>(
    first: I,
    second: I,
    key: impl Fn(&T) -> u64,
) -> impl Iterator<Item = (Option<T>, Option<T>)> {
    let (mut first, mut second) = (first.peekable(), second.peekable());
    std::iter::from_fn(move || {
        let order = match (first.peek(), second.peek()) {
            (None, None) => return None,
            (Some(a), Some(b)) => key(a).cmp(&key(b)),
            _ => Ordering::Equal,
        };
        Some((
            first.next_if(|_| order.is_le()),
            second.next_if(|_| order.is_ge()),
        ))
    })
}

fn group_of(key: u64) -> u16 {
    (key >> (u64::BITS - GROUP_BITS)) as u16
}

fn combine(numbers: [u64; 3]) -> u64 {
    digest(numbers.map(u64::to_le_bytes).as_flattened())
}

pub(super) fn printable(name: &[u8]) -> String {
    match str::from_utf8(name) {
        Ok(text) if !text.contains(|c: char| c.is_control() || c == '\\') => text.to_owned(),
        _ => name.escape_ascii().to_string(),
    }
}
