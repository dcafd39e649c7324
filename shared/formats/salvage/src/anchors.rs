// SPDX-License-Identifier: Apache-2.0

//! Ties revisions to WAL entries, which carry no revision themselves. If only one entry puts a
//! value and only one database record holds it, that entry wrote the record's revision.
//!
//! Such a pair is an anchor. The anchors limit which entries can have written the other revisions.

use std::cmp::Reverse;
use std::ops::Range;

use crate::keys::{ContentDigest, KeyId, KeyInterner, LeaseId};
use crate::log::Entry;
use crate::pages::Record;
use crate::request::{Action, Request, Write, is_before_end};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Anchor {
    pub revision: i64,
    /// The position of the entry in its WAL.
    pub entry: usize,
}

const ALL_ENTRIES: Range<usize> = 0..usize::MAX;

/// What an entry can do to a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Put(KeyId, ContentDigest),
    /// A put that keeps the value or the lease, and so does not state what it stores.
    PutUnknownContent(KeyId),
    Delete(KeyId),
    DeleteRange,
    Revoke(LeaseId),
}

/// The entries of a WAL, with the anchors that limit which revisions each can have written.
pub(crate) struct Timeline<'a> {
    pub entries: &'a [Entry],
    pub anchors: Vec<Anchor>,
    /// Every effect of `entries`, with the position of its entry. Sorted for binary search.
    effects: Vec<(Effect, usize)>,
    keys: &'a KeyInterner,
}

impl<'a> Timeline<'a> {
    /// Finds the anchors. `linked` records are those that a verified bbolt tree leads to. An `unlinked`
    /// record is less reliable, so its anchor counts only if it fits between those of the linked records.
    pub fn new<'r>(
        entries: &'a [Entry],
        keys: &'a KeyInterner,
        linked: impl Iterator<Item = &'r Record>,
        unlinked: impl Iterator<Item = &'r Record>,
    ) -> Self {
        let mut effects = Vec::new();
        for (position, entry) in entries.iter().enumerate() {
            if let Request::Revoke(lease) = entry.request {
                effects.push((Effect::Revoke(lease), position));
            }
            for write in entry.request.writes() {
                let effect = match write.action {
                    Action::Put(Some(content)) => Effect::Put(write.key, content),
                    Action::Put(None) => Effect::PutUnknownContent(write.key),
                    Action::Delete => Effect::Delete(write.key),
                    Action::DeleteUntil(_) => Effect::DeleteRange,
                };
                effects.push((effect, position));
            }
        }
        effects.sort_unstable();
        let mut timeline = Self {
            entries,
            anchors: Vec::new(),
            effects,
            keys,
        };
        let mut anchors = longest_chain(timeline.unique_anchors(linked));
        let mut unlinked_anchors = timeline.unique_anchors(unlinked);
        unlinked_anchors.retain(|other| {
            let (before, after) =
                anchors.split_at(anchors.partition_point(|a| a.revision < other.revision));
            before.last().is_none_or(|last| precedes(*last, *other))
                && after.first().is_none_or(|next| precedes(*other, *next))
        });
        anchors.extend(unlinked_anchors);
        timeline.anchors = longest_chain(anchors);
        timeline
    }

    /// Pairs each record with the only entry that puts its value. Omits entries that match several revisions.
    fn unique_anchors<'r>(&self, records: impl Iterator<Item = &'r Record>) -> Vec<Anchor> {
        let mut anchors = Vec::new();
        for record in records.filter(|record| !record.revision.is_tombstone) {
            let put = Effect::Put(record.key, record.content);
            let mut entries = self.entries_with(put, ALL_ENTRIES);
            if let (Some(entry), None) = (entries.next(), entries.next()) {
                let revision = record.revision.main;
                anchors.push(Anchor { revision, entry });
            }
        }
        anchors.sort_unstable_by_key(|anchor| (anchor.entry, anchor.revision));
        anchors.dedup();
        let by_entry = anchors.chunk_by(|a, b| a.entry == b.entry);
        let unique = by_entry.filter(|same_entry| same_entry.len() == 1);
        unique.flatten().copied().collect()
    }

    fn entries_with(&self, effect: Effect, window: Range<usize>) -> impl Iterator<Item = usize> {
        let (from, until) = ((effect, window.start), (effect, window.end));
        let first = self.effects.partition_point(|known| *known < from);
        let rest = self.effects[first..].iter();
        rest.take_while(move |known| **known < until)
            .map(|(_, position)| *position)
    }

    /// The positions of the entries that can have written `revision`.
    fn candidate_entries(&self, revision: i64) -> Range<usize> {
        let split = self.anchors.partition_point(|a| a.revision <= revision);
        let (before, after) = self.anchors.split_at(split);
        // An entry creates at most one revision. If entry 4 wrote revision 500, revision 502 comes from entry
        // 6 or later. The next anchor gives an upper limit in the same way.
        let position_from = |anchor: &Anchor| anchor.entry as i64 + revision - anchor.revision;
        let start_from = |anchor: &Anchor| position_from(anchor).max(0) as usize;
        let end_from = |anchor: &Anchor| (position_from(anchor) + 1).max(0) as usize;
        match (before.last(), after.first()) {
            (None, None) => 0..0,
            (Some(exact), _) if exact.revision == revision => start_from(exact)..end_from(exact),
            (last, next) => last.map_or(0, start_from)..next.map_or(usize::MAX, end_from),
        }
    }

    /// Whether the WAL requests the record's put or deletion, in an entry that can have written its revision.
    /// `lease` is the key's previous lease, whose revocation also deletes the key.
    pub fn confirms(&self, record: &Record, lease: LeaseId) -> bool {
        let window = self.candidate_entries(record.revision.main);
        let has_effect = |effect| {
            !window.is_empty() && self.entries_with(effect, window.clone()).next().is_some()
        };
        if !record.revision.is_tombstone {
            return has_effect(Effect::Put(record.key, record.content));
        }
        let name = self.keys.name(record.key);
        let deletes_key = |write: &Write| match &write.action {
            Action::DeleteUntil(end) => {
                name >= self.keys.name(write.key) && is_before_end(name, end)
            }
            _ => false,
        };
        let mut ranges = self.entries_with(Effect::DeleteRange, window.clone());
        has_effect(Effect::Delete(record.key))
            || (lease != LeaseId::NONE && has_effect(Effect::Revoke(lease)))
            || ranges.any(|entry| self.entries[entry].request.writes().iter().any(deletes_key))
    }

    /// Whether any entry can have stored this value for this key.
    pub fn may_put(&self, record: &Record) -> bool {
        let is_logged = |effect| self.entries_with(effect, ALL_ENTRIES).next().is_some();
        is_logged(Effect::Put(record.key, record.content))
            || is_logged(Effect::PutUnknownContent(record.key))
    }

    /// Whether the record is a put that no entry can have stored, although the WAL covers its revision.
    pub fn contradicts(&self, record: &Record) -> bool {
        let revision = record.revision;
        !revision.is_tombstone && self.covers(revision.main) && !self.may_put(record)
    }

    /// Whether the WAL holds the entry that wrote `revision`.
    pub fn covers(&self, revision: i64) -> bool {
        let ends = self.anchors.first().zip(self.anchors.last());
        ends.is_some_and(|(first, last)| (first.revision..=last.revision).contains(&revision))
    }
}

/// Returns the longest sequence in which each anchor [`precedes`] the next. This drops the false
/// anchors that arise when a client repeats a put whose first record or entry is gone.
fn longest_chain(mut anchors: Vec<Anchor>) -> Vec<Anchor> {
    anchors.sort_unstable_by_key(|anchor| (anchor.revision, Reverse(anchor.entry)));
    // This is the longest increasing subsequence. `ends` has the best last anchor for each length.
    let (mut ends, mut previous) = (Vec::<usize>::new(), Vec::new());
    for (position, anchor) in anchors.iter().enumerate() {
        let length = ends.partition_point(|end| precedes(anchors[*end], *anchor));
        previous.push(ends[..length].last().copied());
        match ends.get_mut(length) {
            Some(end) => *end = position,
            None => ends.push(position),
        }
    }
    let chain = std::iter::successors(ends.last().copied(), |index| previous[*index]);
    let mut chain: Vec<_> = chain.map(|index| anchors[index]).collect();
    chain.reverse();
    chain
}

/// Whether `a` can come before `b`, given that an entry creates at most one revision.
fn precedes(a: Anchor, b: Anchor) -> bool {
    let entry_distance = b.entry.saturating_sub(a.entry) as i64;
    (1..=entry_distance).contains(&(b.revision - a.revision))
}

/// Returns exclusive bounds for the revision that the entry at `position` may have written. `end` holds the
/// first entry and revision after those of interest, and acts as the last anchor.
pub(crate) fn revision_bounds(anchors: &[Anchor], end: Anchor, position: usize) -> (i64, i64) {
    let index = anchors.partition_point(|anchor| anchor.entry < position);
    let next = anchors.get(index).filter(|next| next.entry < end.entry);
    let next = next.copied().unwrap_or(end);
    let previous_revision = anchors[..index].last().map_or(0, |anchor| anchor.revision);
    let distance = next.entry.saturating_sub(position) as i64;
    // Each of the `distance` entries up to `next` raised the revision by at most one.
    let lower_bound = previous_revision.max(next.revision - distance - 1);
    // At distance 0, the entry wrote `next.revision` itself, so the exclusive bound is one higher.
    (lower_bound, next.revision + i64::from(distance == 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn anchors(pairs: &[(i64, usize)]) -> Vec<Anchor> {
        let pairs = pairs.iter();
        (pairs.map(|&(revision, entry)| Anchor { revision, entry })).collect()
    }

    #[test]
    fn the_chain_drops_anchors_that_contradict_their_neighbors() {
        let found = anchors(&[(7, 1), (500, 4), (502, 8), (503, 9), (510, 2)]);
        assert_eq!(longest_chain(found.clone()), found[1..4]);
    }

    #[test]
    fn an_entry_lies_between_its_neighbors() {
        let known = anchors(&[(500, 4), (502, 8), (504, 10)]);
        let bounds = |position| revision_bounds(&known[..2], known[2], position);
        assert_eq!(bounds(2), (497, 500));
        assert_eq!(bounds(4), (499, 501));
        assert_eq!(bounds(5), (500, 502));
        assert_eq!(bounds(9), (502, 504));
    }
}
