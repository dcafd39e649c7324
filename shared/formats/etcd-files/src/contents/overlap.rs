// SPDX-License-Identifier: Apache-2.0

//! Looks up one member's records and entries in the data that is kept. `recovery::containment` judges the result.

use std::cell::LazyCell;
use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use super::facts::{Beginning, Condition, Facts};
use super::read::Contents;
use super::records::{DELETED, Record};
use crate::{EntryKind, LogEntry};

const NEWEST_ITEMS: usize = 2000;
const LAST_PUTS: usize = 500;
const SAMPLED_ITEMS: usize = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Depth {
    /// The newest records and entries, and an even sample of the others. That takes under 400 kB.
    Recent,
    All,
}

/// The digests that travel from the member's node to that of the kept data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Outline {
    pub facts: Facts,
    /// `All` if nothing was left out.
    pub depth: Depth,
    /// Each record says whether it is the last one of its key, and whether the member's log has its value.
    stored: Vec<(Record, bool, bool)>,
    replayed: Vec<(Record, bool, bool)>,
    committed_revision: i64,
    entries: Vec<(u64, LogEntry)>,
    /// The digests of the keys and values that the log puts last, the newest first.
    last_puts: Vec<(u64, u64)>,
    /// The entries that the member did not know to be committed, with the keys that they change.
    unconfirmed: Vec<(u64, LogEntry, Vec<String>)>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Overlap {
    pub kept: Facts,
    pub log: LogOverlap,
    pub stored: RecordOverlap,
    /// The committed writes that are only in the member's log, if their effect is known.
    pub replayed: RecordOverlap,
    /// Whether the replay wrote nothing, or the kept data has its last write, committed or not.
    pub has_last_replayed: bool,
    /// Whether the member's newest record is both in its own log and in the kept data.
    pub has_logged_record: bool,
    /// Whether the member may have deleted a kept key, and compacted the deletion away.
    pub may_hide_deletion: bool,
    /// Whether that is more than a possibility: its whole database lacks a kept key from before its last revision.
    pub lacks_older_key: bool,
    /// Whether the kept log lacks a write, or the term, with which the member's database ends.
    pub log_contradicts_database: bool,
    /// Like [`Facts::is_database_from_log`], for the member's database and the kept log.
    pub is_database_from_kept_log: bool,
    /// The values at the end of the member's log that the kept data would have, if it had applied them.
    pub unmatched_puts: usize,
    /// The keys of the member's last writes, if a leader with the kept log would discard them.
    pub discarded_keys: Vec<String>,
}

impl Overlap {
    /// Completes the overlap with a database by the overlap with the log that was replayed into it.
    #[must_use]
    pub fn with_log(self, replayed: Self) -> Self {
        let log = replayed.kept;
        Self {
            kept: Facts {
                log: log.log,
                log_identity: log.log_identity,
                beginning: log.beginning,
                member_changes: log.member_changes,
                last_index: log.last_index,
                commit_index: log.commit_index,
                ..self.kept
            },
            log: replayed.log,
            discarded_keys: replayed.discarded_keys,
            log_contradicts_database: replayed.log_contradicts_database && !self.stored.has_newest,
            is_database_from_kept_log: replayed.is_database_from_kept_log,
            ..self
        }
    }
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct LogOverlap {
    /// The index of the last request that both logs have, or 0. Requests have unique ids.
    pub last_shared: u64,
    /// Whether both logs cannot be of one uninterrupted cluster.
    pub has_conflict: bool,
    /// The committed writes in whose place the kept log has other entries.
    pub conflicting_writes: usize,
    /// The committed writes past the end of the kept log.
    pub later_writes: usize,
    pub has_later_commit: bool,
    /// The other writes that the kept log lacks, and how many of those came from another member.
    pub uncommitted_writes: usize,
    pub replicated_writes: usize,
    /// The writes that continue the kept log, whether or not the member knew them to be committed.
    pub continuing_writes: usize,
}

/// Counts the member's records by what the kept data has in their place.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct RecordOverlap {
    /// Whether the kept data has the member's newest record.
    pub has_newest: bool,
    /// Another key at this revision, or an older version of this key.
    pub own: usize,
    /// Another value of this key at this revision, and no request in the member's log explains it.
    pub altered: usize,
    /// This key and value, but at another revision.
    pub moved: usize,
    /// Nothing, because the kept data ends earlier.
    pub later: usize,
    /// No such key. It may have been deleted since, before a compaction.
    pub absent: usize,
}

impl Contents {
    pub fn outline(&self, depth: Depth) -> Outline {
        let [stored, mut replayed] = [&self.stored, &self.replay.records].map(|records| {
            let is_last = |record: &Record| {
                records
                    .latest_of(record.key, i64::MAX)
                    .map(Record::position)
                    == Some(record.position())
            };
            select(&records.all, depth)
                .map(|record| {
                    (
                        *record,
                        is_last(record),
                        self.log.first_put(record.content()).is_some(),
                    )
                })
                .collect::<Vec<_>>()
        });
        let entries: Vec<_> = select(&self.log.entries, depth)
            .map(|entry| (entry.index, entry.id))
            .collect();
        let is_all = [stored.len(), replayed.len(), entries.len()]
            == [
                self.stored.all.len(),
                self.replay.records.all.len(),
                self.log.entries.len(),
            ];
        if !self.facts.is_replay_exact {
            replayed.clear();
        }
        let mut puts = Vec::from_iter(&self.log.puts);
        puts.sort_unstable_by_key(|put| std::cmp::Reverse(put.index));
        let commit = self.facts.commit_index.max(self.facts.applied_index());
        let unconfirmed = self.log.after(commit).iter().rev().take(NEWEST_ITEMS);
        Outline {
            unconfirmed: unconfirmed
                .map(|entry| (entry.index, entry.id, entry.effect.keys()))
                .collect(),
            last_puts: puts.iter().take(LAST_PUTS).map(|put| put.content).collect(),
            facts: self.facts.clone(),
            depth: if is_all { Depth::All } else { depth },
            committed_revision: self.replay.committed_revision,
            stored,
            replayed,
            entries,
        }
    }

    pub fn overlap(&self, member: &Outline) -> Overlap {
        let committed = member
            .replayed
            .partition_point(|(record, ..)| record.revision <= member.committed_revision);
        let may_hide_deletion = self.may_hide_deletion(member);
        Overlap {
            kept: self.facts.clone(),
            log: self.log_overlap(member),
            unmatched_puts: self.unmatched_puts(&member.last_puts),
            discarded_keys: self.discarded_keys(member),
            stored: self.record_overlap(&member.stored),
            replayed: self.record_overlap(&member.replayed[..committed]),
            has_last_replayed: member
                .replayed
                .last()
                .is_none_or(|(record, ..)| self.has(record)),
            has_logged_record: member
                .stored
                .last()
                .is_some_and(|(record, _, is_logged)| *is_logged && self.has(record)),
            may_hide_deletion,
            lacks_older_key: may_hide_deletion
                && member.depth == Depth::All
                && [member.facts.database, self.facts.database] == [Condition::Whole; 2],
            log_contradicts_database: self.log_contradicts_database(member),
            is_database_from_kept_log: self.log.may_have_written(
                member.stored.iter().map(|(record, ..)| record),
                &member.facts,
            ),
        }
    }

    /// This needs neither a kept log nor a replay. It also counts the puts of transactions that failed.
    fn unmatched_puts(&self, puts: &[(u64, u64)]) -> usize {
        let ages = HashMap::<_, _>::from_iter(
            puts.iter()
                .copied()
                .enumerate()
                .rev()
                .map(|(age, put)| (put, age)),
        );
        let records = self.stored.all.iter().chain(&self.replay.records.all);
        let newest_shared = records
            .filter_map(|it| Some((*ages.get(&it.content())?, it.revision)))
            .min();
        let (later, revision) = newest_shared.unwrap_or((puts.len(), 1));
        // A compaction removes the values that were replaced, so their absence shows nothing.
        if revision >= self.facts.compact_revision && self.facts.database == Condition::Whole {
            later
        } else {
            0
        }
    }

    fn discarded_keys(&self, member: &Outline) -> Vec<String> {
        let mut discarded = Vec::new();
        // Only a log that ends in a later term overrules another.
        let ends = self.log.entries.last().zip(member.entries.last());
        if ends.is_none_or(|(kept, (_, own))| kept.id.term <= own.term) {
            return discarded;
        }
        for (index, entry, keys) in &member.unconfirmed {
            let is_replaced = self.log.entry(*index).is_some_and(|kept| kept != *entry);
            if is_replaced || *index > self.facts.last_index {
                discarded.extend(keys.iter().cloned());
            }
        }
        discarded.sort_unstable();
        discarded.dedup();
        discarded
    }

    fn log_overlap(&self, member: &Outline) -> LogOverlap {
        let mut overlap = LogOverlap::default();
        // etcd does not sync its log for a commit alone, so the database can show a later one.
        let commit = member.facts.commit_index.max(member.facts.applied_index());
        for &(index, entry) in member
            .entries
            .iter()
            .filter(|_| self.facts.log != Condition::Absent)
        {
            let writes = usize::from(entry.kind == EntryKind::Write);
            if self
                .log
                .entries
                .last()
                .is_some_and(|last| index > self.facts.last_index && entry.term >= last.id.term)
            {
                overlap.continuing_writes += writes;
            }
            match self.log.entry(index) {
                Some(kept) if kept == entry && entry.kind == EntryKind::Generic => {}
                Some(kept) if kept == entry => overlap.last_shared = index,
                // A leader writes each index only once in its term.
                Some(kept) if index <= commit || kept.term == entry.term => {
                    overlap.has_conflict = true;
                    overlap.conflicting_writes += writes;
                }
                None if index <= self.facts.last_index.max(self.facts.applied_index()) => {}
                None if index <= commit => {
                    overlap.has_later_commit = true;
                    overlap.later_writes += writes;
                }
                _ => {
                    overlap.uncommitted_writes += writes;
                    overlap.replicated_writes +=
                        writes * usize::from(member.facts.follower_terms.contains(&entry.term));
                }
            }
        }
        overlap
    }

    fn record_overlap(&self, records: &[(Record, bool, bool)]) -> RecordOverlap {
        let mut overlap = RecordOverlap {
            has_newest: records.last().is_some_and(|(record, ..)| self.has(record)),
            ..RecordOverlap::default()
        };
        let contents = LazyCell::new(|| {
            let mut contents: Vec<_> = self
                .stored
                .all
                .iter()
                .chain(&self.replay.records.all)
                .map(Record::content)
                .collect();
            contents.sort_unstable();
            contents
        });
        let last_replayed = self
            .replay
            .records
            .all
            .last()
            .filter(|_| self.has_replayed_revisions());
        let last_revision = self
            .facts
            .revision
            .max(last_replayed.map_or(0, |record| record.revision));
        let (compacted, is_whole) = (
            self.facts.compact_revision,
            self.facts.database == Condition::Whole,
        );
        for (record, is_last, is_logged) in records {
            let count = match self.record_at(record) {
                Some(kept) if kept.content() == record.content() => continue,
                Some(kept)
                    if !is_logged
                        && kept.key == record.key
                        && kept.value != DELETED
                        && record.value != DELETED =>
                {
                    &mut overlap.altered
                }
                Some(_) => &mut overlap.own,
                None if record.revision > last_revision => {
                    overlap.later += 1;
                    continue;
                }
                None if record.revision > compacted && is_whole => &mut overlap.own,
                // A compaction keeps the last change of each key that still exists.
                None => match self
                    .stored
                    .latest_of(record.key, compacted)
                    .filter(|kept| is_whole && kept.value != DELETED)
                {
                    Some(kept) if kept.position() < record.position() => &mut overlap.own,
                    Some(_) => continue,
                    None => {
                        overlap.absent += usize::from(*is_last && record.value != DELETED);
                        continue;
                    }
                },
            };
            if contents.binary_search(&record.content()).is_ok() {
                overlap.moved += 1;
            } else {
                *count += 1;
            }
        }
        overlap
    }

    fn has_replayed_revisions(&self) -> bool {
        self.is_continued || self.facts.is_replay_exact
    }

    fn record_at(&self, record: &Record) -> Option<&Record> {
        let replayed = || {
            self.replay
                .records
                .at(record.position())
                .filter(|_| self.has_replayed_revisions())
        };
        self.stored.at(record.position()).or_else(replayed)
    }

    fn has(&self, record: &Record) -> bool {
        self.record_at(record)
            .is_some_and(|kept| kept.content() == record.content())
    }

    fn may_hide_deletion(&self, member: &Outline) -> bool {
        let (revision, newest) = (
            member.facts.revision,
            member
                .stored
                .last()
                .map_or(1, |(record, ..)| record.revision),
        );
        if member.depth == Depth::Recent {
            return revision > newest;
        }
        let mut keys: Vec<_> = member
            .stored
            .iter()
            .map(|(record, ..)| record.key)
            .collect();
        keys.sort_unstable();
        let mut older = self
            .stored
            .latest()
            .filter(|kept| kept.revision <= revision && kept.value != DELETED);
        older.any(|kept| keys.binary_search(&kept.key).is_err())
    }

    /// A log often reaches further back than the records, which a compaction removes.
    fn log_contradicts_database(&self, member: &Outline) -> bool {
        let identity = &member.facts.identity;
        let applied = identity.consistent_index.unwrap_or(member.facts.last_index);
        let terms = identity
            .term
            .filter(|term| *term > 0)
            .zip(self.log.entry(applied));
        if terms.is_some_and(|(term, kept)| term != kept.term) {
            return true;
        }
        let mut puts = member
            .stored
            .iter()
            .map(|(record, ..)| record)
            .filter(|record| record.value != DELETED);
        let is_unlogged = |record: &Record| {
            self.record_at(record).is_none() && self.log.first_put(record.content()).is_none()
        };
        if !puts.next_back().is_some_and(is_unlogged) {
            return false;
        }
        let has_no_gap_after = |index| {
            self.log.after(index).len() as u64 == self.facts.last_index.saturating_sub(index)
        };
        (self.facts.beginning == Beginning::Empty && has_no_gap_after(0))
            || puts.any(|older| {
                self.log
                    .first_put(older.content())
                    .is_some_and(|index| index <= applied && has_no_gap_after(index))
            })
    }
}

fn select<T>(items: &[T], depth: Depth) -> impl Iterator<Item = &T> {
    let older = if depth == Depth::All {
        0
    } else {
        items.len().saturating_sub(NEWEST_ITEMS)
    };
    items[..older]
        .iter()
        .step_by(older.div_ceil(SAMPLED_ITEMS).max(1))
        .chain(&items[older..])
}
