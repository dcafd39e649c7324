// SPDX-License-Identifier: Apache-2.0

//! Ties revisions to log entries. An entry carries no revision, but a value that only one entry
//! puts and only one record holds identifies both.

use std::collections::{HashMap, HashSet};

use crate::keys::{Content, KeyId};
use crate::log::Log;
use crate::pages::Record;
use crate::request::Action;

/// The entry that wrote a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Anchor {
    pub revision: i64,
    /// The position of the entry in its log.
    pub entry: usize,
}

/// The puts in a log.
#[derive(Default)]
pub(crate) struct Puts {
    /// The position of the entry, unless several put the same.
    entries: HashMap<(KeyId, Content), Option<usize>>,
    /// The keys of the puts that do not state what they store.
    unstated: HashSet<KeyId>,
}

impl Puts {
    pub fn of(log: &Log) -> Self {
        let mut puts = Self::default();
        for (position, entry) in log.entries.iter().enumerate() {
            for write in entry.request.writes() {
                match write.action {
                    Action::Put(Some(content)) => {
                        let entry = puts.entries.entry((write.key, content));
                        entry.and_modify(|e| *e = None).or_insert(Some(position));
                    }
                    Action::Put(None) => drop(puts.unstated.insert(write.key)),
                    Action::Delete | Action::DeleteUntil(_) => {}
                }
            }
        }
        puts
    }

    pub fn contains(&self, record: &Record) -> bool {
        !record.revision.is_tombstone && self.entries.contains_key(&(record.key, record.content))
    }

    /// Whether no entry can have written this record.
    pub fn excludes(&self, record: &Record) -> bool {
        !record.revision.is_tombstone
            && !self.contains(record)
            && !self.unstated.contains(&record.key)
    }

    /// The anchors among `records`, which are sorted and hold each revision once.
    pub fn anchors<'a>(&self, records: impl Iterator<Item = &'a Record>) -> Vec<Anchor> {
        let mut revisions: HashMap<(KeyId, Content), Option<Anchor>> = HashMap::new();
        for record in records.filter(|record| !record.revision.is_tombstone) {
            let put = (record.key, record.content);
            if let Some(&Some(entry)) = self.entries.get(&put) {
                let revision = record.revision.main;
                let anchor = Some(Anchor { revision, entry });
                let known = revisions.entry(put);
                known.and_modify(|known| *known = None).or_insert(anchor);
            }
        }
        let mut anchors: Vec<_> = revisions.into_values().flatten().collect();
        anchors.sort_by_key(|anchor| (anchor.revision, anchor.entry));
        anchors.dedup();
        without_outliers(&anchors)
    }
}

/// A client can put a value again whose first record or entry is gone. Such a pair does not fit its
/// neighbors.
fn without_outliers(anchors: &[Anchor]) -> Vec<Anchor> {
    let mut kept: Vec<Anchor> = Vec::new();
    for (position, anchor) in anchors.iter().enumerate().rev() {
        let fits = match (kept.last(), position.checked_sub(1)) {
            (Some(next), _) => precedes(*anchor, *next),
            (None, Some(previous)) => precedes(anchors[previous], *anchor),
            (None, None) => anchors.len() == 1,
        };
        kept.extend(fits.then_some(*anchor));
    }
    kept.reverse();
    kept
}

/// An entry creates at most one revision.
fn precedes(a: Anchor, b: Anchor) -> bool {
    let entries = b.entry.saturating_sub(a.entry) as i64;
    (1..=entries).contains(&(b.revision - a.revision))
}

/// The revisions between which the entry at `position` took effect, if it did. Both are exclusive.
/// `end` stands for the entry after the last one of interest.
pub(crate) fn bounds(anchors: &[Anchor], end: Anchor, position: usize) -> (i64, i64) {
    let at = anchors.partition_point(|anchor| anchor.entry < position);
    let next = anchors.get(at).filter(|next| next.entry < end.entry);
    let next = next.copied().unwrap_or(end);
    let previous = at.checked_sub(1).map_or(0, |at| anchors[at].revision);
    let distance = next.entry.saturating_sub(position) as i64;
    let lowest = previous.max(next.revision - distance - 1);
    (lowest, next.revision + i64::from(distance == 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn anchors(pairs: &[(i64, usize)]) -> Vec<Anchor> {
        let pairs = pairs.iter();
        (pairs.map(|&(revision, entry)| Anchor { revision, entry })).collect()
    }

    #[test]
    fn a_value_that_was_put_again_is_no_anchor() {
        let found = anchors(&[(7, 1), (500, 4), (502, 8), (503, 9), (510, 2)]);
        assert_eq!(without_outliers(&found), found[1..4]);
    }

    #[test]
    fn an_entry_lies_between_its_neighbors() {
        let known = anchors(&[(500, 4), (502, 8), (504, 10)]);
        let bounds = |position| bounds(&known[..2], known[2], position);
        assert_eq!(bounds(2), (497, 500));
        assert_eq!(bounds(4), (499, 501));
        assert_eq!(bounds(5), (500, 502));
        assert_eq!(bounds(9), (502, 504));
    }
}
