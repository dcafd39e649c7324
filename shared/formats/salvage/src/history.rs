// SPDX-License-Identifier: Apache-2.0

//! Merges the records of all pages into one history, in which each record has its [`RecordEvidence`].
//!
//! A record is *linked* if a verified tree, which etcd evidently wrote (see `roots`), leads to it. It is
//! *confirmed* if it matches a WAL entry, or is linked in a file that does not predate the last compaction or
//! restore. A tree or leaf *skips* a record if it holds only the record's neighbors, as after a compaction.
//! An *anchor* ties a WAL entry to a revision. The history shows up to which revision the data is complete,
//! and which revisions may be lost.
//!
//! Evidence is ordered: `Fragment` (in no leaf) < `Unlinked` < `Backup` < `Logged` < `Linked` < `Complete`.
//! A database is *authoritative* if no restore separates it from the WALs. If no such file has records, all
//! are. A *run* is a series of records with none lost in between.

use std::ops::RangeInclusive;

use etcd_files::format::Revision;

use crate::anchors::Timeline;
use crate::copies::{
    CompactionSign, Dispute, FoundRecord, RecordCopy, RecordEvidence, best_copies,
};
use crate::database::Database;
use crate::error::SalvageError;
use crate::input::Inputs;
use crate::log::Log;
use crate::overflow::Flaw;
use crate::pages::{Node, Record, is_before, next_sub_revision};
use crate::request::{Action, Request};

/// Unconfirmed records count as a sign of later writes if they continue the history in steps of at
/// most this many revisions. A record that is further away is taken for part of a value.
const MAX_REVISION_GAP: i64 = 256;
/// Limits how many other WALs are compared with the history, because each takes a pass over all records.
const MAX_OTHER_LOGS: usize = 8;

pub(crate) struct History<'a> {
    /// The best copy of each revision, sorted.
    pub records: Vec<FoundRecord<'a>>,
    pub timeline: Timeline<'a>,
    /// Records up to this revision may have been compacted.
    pub compact_revision: i64,
    /// The database whose tree shows which records must exist.
    pub primary: &'a Database,
}

impl<'a> History<'a> {
    /// Builds the history as of the last compaction in `primary`. Without `primary`, uses the last compaction
    /// that any file shows, and chooses the database whose tree has lost the least.
    pub fn build(
        inputs: &'a Inputs,
        primary: Option<&'a Database>,
        log: Option<&'a Log>,
    ) -> Result<Self, SalvageError> {
        let entries = log.map_or(&[][..], |log| &log.entries);
        let linked = anchor_records(inputs, RecordEvidence::Linked);
        let unlinked = anchor_records(inputs, RecordEvidence::Unlinked);
        let timeline = Timeline::new(entries, &inputs.keys, linked, unlinked);
        let compact_revision = match primary {
            Some(database) => database.verified.compact_revision,
            None => last_compaction(inputs, &timeline),
        };
        let most_intact = inputs.authoritative_databases().max_by_key(|db| {
            let tree = &db.verified.tree;
            let coverage = tree.coverage(compact_revision);
            (!db.has_checksum_mismatch(), coverage, tree.intact_until())
        });
        let primary = primary.or(most_intact).ok_or(SalvageError::NoRecords)?;
        // An undamaged (sound) file that ends before the compaction is merely old, so it counts as a backup.
        let evidence_of_linked = |database: &Database| {
            let mut authoritative = inputs.authoritative_databases().chain([primary]);
            let is_authoritative = authoritative.any(|db| std::ptr::eq(db, database));
            let tree = &database.verified.tree;
            let reaches_compaction = tree.intact_until().main > compact_revision;
            let is_merely_old = !reaches_compaction && tree.is_whole() && database.is_sound;
            if !is_authoritative || is_merely_old {
                RecordEvidence::Backup
            } else if reaches_compaction {
                RecordEvidence::Complete
            } else {
                RecordEvidence::Linked
            }
        };
        let databases = &inputs.databases;
        let all_copies = databases
            .iter()
            .flat_map(|db| copies(db, evidence_of_linked(db)));
        let mut history = Self {
            records: best_copies(all_copies.collect(), databases, &timeline)?,
            timeline,
            compact_revision,
            primary,
        };
        // A file that was compacted later lacks records that this history needs, so skip it.
        let usable_dbs = inputs
            .authoritative_databases()
            .filter(|db| db.verified.compact_revision <= compact_revision);
        let others = usable_dbs.clone().filter(|db| !std::ptr::eq(*db, primary));
        history.compare_with_trees(others.chain([primary]));
        history.compare_with_log();
        if let Some(log) = log {
            // Entries outside `log` can contradict a value. They exist if damage split a WAL into parts, or if
            // another member's WAL begins earlier.
            let others = inputs.logs.iter().filter(|other| {
                other.index_before_first < log.index_before_first
                    || other.last_index() > log.last_index()
            });
            for other in others.take(MAX_OTHER_LOGS) {
                let linked = anchor_records(inputs, RecordEvidence::Linked);
                let timeline =
                    Timeline::new(&other.entries, &inputs.keys, linked, std::iter::empty());
                for found in &mut history.records {
                    found.is_damaged |= timeline.contradicts(found.record);
                }
            }
        }
        let successors = history.compare_with_leaves(usable_dbs);
        history.mark_skipped_by_leaves(successors);
        history.mark_complete_records();
        Ok(history)
    }

    /// Marks the linked records on which [`Self::complete_until`] relies: those of the primary tree up to its
    /// first gap, and the consecutive ones after it. Together they show which keys existed, as one intact tree
    /// does, so a tree that skips one of them must not remove its key.
    fn mark_complete_records(&mut self) {
        let Some(last) = self.complete_until() else {
            return;
        };
        let (tree, pages) = (&self.primary.verified.tree, &self.primary.pages);
        let gap = tree.intact_until();
        if gap.main > self.compact_revision {
            return;
        }
        let revisions = tree.records().map(|at| pages.records[at].revision);
        let before_gap = revisions.take_while(|revision| is_before(*revision, gap));
        let mut positions = Vec::from_iter(before_gap.map(|revision| self.position(revision)));
        positions.extend(self.position(gap)..self.position(Revision::first_of(last + 1)));
        for position in positions {
            if let Some(found) = self.records.get_mut(position)
                && found.evidence == RecordEvidence::Linked
            {
                found.evidence = RecordEvidence::Complete;
            }
        }
    }

    /// The position of the first record at or after `revision`.
    pub fn position(&self, revision: Revision) -> usize {
        (self.records).partition_point(|found| is_before(found.record.revision, revision))
    }

    /// Like [`Self::position`], but faster if the result is `index + 1`.
    fn position_after(&self, index: usize, revision: Revision) -> usize {
        match self.records.get(index + 1) {
            Some(next) if next.record.revision == revision => index + 1,
            _ => self.position(revision),
        }
    }

    /// Marks the records that a verified tree skips, and those that it shows to end their transaction.
    fn compare_with_trees(&mut self, databases: impl Iterator<Item = &'a Database>) {
        for database in databases {
            let tree = &database.verified.tree;
            if let Some(oldest) = tree.root_start {
                self.mark_skipped_by_tree(0, self.position(oldest));
            }
            for run in &tree.runs {
                let records = database.pages.records[run.records.clone()].iter();
                let mut index = self.position(run.first);
                let following = records.skip(1).map(|record| record.revision);
                for next in following.chain([run.until]) {
                    let next_index = self.position_after(index, next);
                    if let Some(found) = self.records.get_mut(index) {
                        found.ends_revision |=
                            ends_transaction(found.record.revision, next, self.compact_revision);
                    }
                    self.mark_skipped_by_tree(index + 1, next_index);
                    index = next_index;
                }
            }
        }
    }

    /// Marks the records at `first..end` as skipped by a tree, if a compaction can explain that.
    fn mark_skipped_by_tree(&mut self, first: usize, end: usize) {
        for found in self.records.get_mut(first..end).unwrap_or_default() {
            if found.record.revision.main <= self.compact_revision {
                found.compaction_sign = CompactionSign::InTree;
            }
        }
    }

    /// Drops the records that cannot be real: unlinked ones after the end of their transaction, and
    /// unconfirmed ones at a revision that the WAL covers. Sets `is_damaged` if the WAL contradicts a value,
    /// and `ends_revision` if the WAL shows that a record is the last of its transaction.
    fn compare_with_log(&mut self) {
        let (timeline, mut ended_revision) = (&self.timeline, 0);
        self.records.retain_mut(|found| {
            let Revision { main, sub, .. } = found.record.revision;
            let is_past_transaction_end =
                main == ended_revision && found.evidence < RecordEvidence::Linked;
            if is_past_transaction_end || (timeline.covers(main) && !found.is_confirmed()) {
                return false;
            }
            found.is_damaged |= timeline.contradicts(found.record);
            if let Ok(index) = timeline.anchors.binary_search_by_key(&main, |a| a.revision) {
                let entry = &timeline.entries[timeline.anchors[index].entry];
                let writes = entry.request.writes();
                // An entry writes at most one record for each of its writes, unless it deletes a range.
                let is_range = |action: &Action| matches!(action, Action::DeleteUntil(_));
                found.ends_revision |= sub + 1 == writes.len() as i64
                    && !writes.iter().any(|write| is_range(&write.action));
            }
            // Up to the compact revision, a record may only seem last because later ones were compacted.
            if found.ends_revision && main > self.compact_revision {
                ended_revision = main;
            }
            true
        });
    }

    /// Marks the records that any leaf, linked or not, shows to end their transaction. Returns each
    /// record's *successor*: the highest position that directly follows it in a leaf, or else its own.
    fn compare_with_leaves(&mut self, databases: impl Iterator<Item = &'a Database>) -> Vec<usize> {
        let mut successors = Vec::from_iter(0..self.records.len());
        for database in databases {
            let leaves = database.pages.records_by_node();
            for run in leaves.flat_map(|leaf| leaf.chunk_by(|_, next| !next.follows_gap)) {
                let mut index = self.position(run[0].revision);
                for pair in run.windows(2) {
                    let next = self.position_after(index, pair[1].revision);
                    if self.has_record_at(index, &pair[0]) && self.has_record_at(next, &pair[1]) {
                        successors[index] = next.max(successors[index]);
                        self.records[index].ends_revision |= next == index + 1
                            && self.records[next].is_confirmed()
                            && ends_transaction(
                                pair[0].revision,
                                pair[1].revision,
                                self.compact_revision,
                            );
                    }
                    index = next;
                }
            }
        }
        successors
    }

    fn has_record_at(&self, position: usize, record: &Record) -> bool {
        let chosen = self.records.get(position).map(|found| found.record);
        chosen.is_some_and(|chosen| chosen.revision == record.revision && chosen.key == record.key)
    }

    /// Marks the records between each record and its successor, if a compaction can have removed them.
    fn mark_skipped_by_leaves(&mut self, mut successors: Vec<usize>) {
        // A verified tree overrules a leaf, so ignore a successor that skips a linked record.
        let mut next_linked = self.records.len();
        for (index, found) in self.records.iter().enumerate().rev() {
            if successors[index] > next_linked {
                successors[index] = index;
            }
            if found.evidence >= RecordEvidence::Linked
                && found.compaction_sign == CompactionSign::None
            {
                next_linked = index;
            }
        }
        let mut skipped_until = 0;
        for (index, found) in self.records.iter_mut().enumerate() {
            if index < skipped_until && found.record.revision.main <= self.compact_revision {
                found.compaction_sign = found.compaction_sign.max(CompactionSign::InUnlinkedLeaf);
            }
            skipped_until = skipped_until.max(successors[index]);
        }
    }

    /// Returns the last record at or after `revision` that is probably real. Such a record matches a WAL
    /// entry, or lies in a leaf and closely follows `revision` or another such record.
    pub fn last_plausible_record(&self, mut revision: i64) -> Option<&FoundRecord<'a>> {
        let mut last = None;
        for found in &self.records[self.position(Revision::first_of(revision))..] {
            let main = found.record.revision.main;
            let is_deletion = found.record.revision.is_tombstone;
            // A deletion must follow without a gap, because a flipped bit in its revision cannot be detected.
            // Only a put repeats its revision in its value.
            let max_gap = if is_deletion { 1 } else { MAX_REVISION_GAP };
            let is_plausible = found.evidence == RecordEvidence::Logged
                || (found.evidence != RecordEvidence::Fragment && main - revision <= max_gap);
            if is_plausible {
                revision = main;
                last = Some(found);
            }
        }
        last
    }

    /// Returns the highest revision whose state is known in full, if any. That needs a tree that is
    /// intact up to the compact revision, or up to a point from which no revision is missing.
    pub fn complete_until(&self) -> Option<i64> {
        // An empty etcd is at revision 1, so the first record has revision 2.
        let first_uncompacted = Revision::first_of(self.compact_revision.max(1) + 1);
        let intact_until = self.primary.verified.tree.intact_until();
        let mut expected = intact_until.min(first_uncompacted);
        let start = self.position(expected);
        // If the tree breaks off just after the last record of a transaction, expect the next transaction.
        if let Some(previous) = self.records[..start].last()
            && previous.ends_revision
            && next_sub_revision(previous.record.revision) == expected
        {
            expected = Revision::first_of(expected.main + 1);
        }
        let later = self.records[start..].iter();
        for found in later.filter(|found| found.is_confirmed()) {
            let is_disputed = found.dispute >= Dispute::Value;
            let is_usable = !found.is_damaged && !found.replaces_damaged_copy && !is_disputed;
            if !is_usable || is_before(expected, found.record.revision) {
                break;
            }
            expected = found.next_revision();
        }
        let last_complete = expected.main - 1;
        let reaches_compaction = last_complete >= self.compact_revision;
        (reaches_compaction && !self.primary.has_checksum_mismatch()).then_some(last_complete)
    }

    pub fn has_whole_revision(&self, revision: i64) -> bool {
        let records = &self.records[self.position(Revision::first_of(revision))..];
        for (sub, found) in (0..).zip(records) {
            let found_revision = found.record.revision;
            let is_next = (found_revision.main, found_revision.sub) == (revision, sub);
            if !is_next || found.is_damaged || !found.is_confirmed() {
                return false;
            } else if found.ends_revision {
                return true;
            }
        }
        false
    }

    /// Returns the ranges of revisions whose records may be lost, sorted and without overlap.
    pub fn lost_revisions(&self) -> Vec<RangeInclusive<i64>> {
        // Up to the compact revision, missing revisions are normal, so only gaps in the tree show a loss.
        let mut lost = Vec::new();
        let mut gap_start = self.primary.verified.tree.intact_until();
        for run in &self.primary.verified.tree.runs {
            if is_before(gap_start, run.first) {
                lost.push((gap_start.main, run.first.main.min(self.compact_revision)));
            }
            gap_start = gap_start.max(run.until);
        }
        lost.push((gap_start.main, self.compact_revision));
        // After the compact revision, every revision must have its records.
        let mut expected = Revision::first_of(self.compact_revision + 1);
        for found in self.records.iter().filter(|found| found.is_confirmed()) {
            let revision = found.record.revision;
            if is_before(expected, revision) {
                lost.push((expected.main, revision.main));
            }
            lost.extend(found.is_damaged.then_some((revision.main, revision.main)));
            expected = expected.max(found.next_revision());
        }
        lost.retain(|(first, last)| first <= last);
        lost.sort_unstable();
        let mut merged: Vec<RangeInclusive<i64>> = Vec::new();
        for (first, last) in lost {
            match merged.last_mut().filter(|range| first <= *range.end()) {
                Some(range) => *range = *range.start()..=last.max(*range.end()),
                None => merged.push(first..=last),
            }
        }
        merged
    }
}

/// Whether the record at `revision` is the last of its transaction, given that `next` follows it on a page. No
/// revision is skipped after the compaction, so a later `next` has a flipped bit and may be of that transaction.
fn ends_transaction(revision: Revision, next: Revision, compact_revision: i64) -> bool {
    let latest = Revision::first_of(revision.main.max(compact_revision) + 1);
    next.main > revision.main && !is_before(latest, next)
}

/// The records with the `wanted` evidence to match with WAL entries, except the certainly damaged ones.
fn anchor_records(inputs: &Inputs, wanted: RecordEvidence) -> impl Iterator<Item = &Record> {
    inputs
        .comparable_databases()
        .flat_map(|db| copies(db, RecordEvidence::Linked))
        .filter(move |(record, evidence)| *evidence == wanted && record.flaw < Flaw::Certain)
        .map(|(record, _)| record)
}

/// Pairs each record with its evidence. Those that a verified tree leads to get the evidence `if_linked`.
fn copies(database: &Database, if_linked: RecordEvidence) -> impl Iterator<Item = RecordCopy<'_>> {
    let pages = &database.pages;
    let positions = pages.nodes.values().flat_map(|node| match node {
        Node::Leaf(leaf) => leaf.records.clone(),
        Node::Branch(_) => 0..0,
    });
    let in_leaves = positions.map(move |index| match database.verified.is_linked[index] {
        true => (&pages.records[index], if_linked),
        false => (&pages.records[index], RecordEvidence::Unlinked),
    });
    let fragments = pages.fragments.iter();
    in_leaves.chain(fragments.map(|record| (record, RecordEvidence::Fragment)))
}

/// Returns the highest compaction that may have reached the files. The page that records it can be
/// lost, so a request in a WAL counts as well.
fn last_compaction(inputs: &Inputs, timeline: &Timeline<'_>) -> i64 {
    let last_anchored_revision = timeline.anchors.last().map_or(0, |anchor| anchor.revision);
    let highest = inputs.verified_revision().max(last_anchored_revision);
    let entries = inputs.logs.iter().flat_map(|log| &log.entries);
    let requested = entries.filter_map(|entry| match entry.request {
        Request::Compact { revision } if revision <= highest => Some(revision),
        _ => None,
    });
    let stored = inputs
        .authoritative_databases()
        .map(|db| db.verified.compact_revision);
    stored.chain(requested).fold(0, i64::max)
}
