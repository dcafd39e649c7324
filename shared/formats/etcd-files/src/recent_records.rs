// SPDX-License-Identifier: Apache-2.0

//! Compares two databases that stopped at different revisions, without having both files on one machine.
//!
//! Every member of a cluster stores the same record for a revision. A compaction removes records but never
//! changes them, so one differing record proves that two databases differ. The newest records are compared one
//! by one, and the older ones by the sum of their checksums.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::check::{Mode, Sink, WalkContext, Walker, walk_root_bucket};
use crate::fault::FaultKind;
use crate::layout::Revision;
use crate::meta_pages::read_metas;
use crate::source::Source;
use crate::{Comparison, DbState};

/// Limits the size of a summary, which is sent from the node.
const MAX_RECORDS: usize = 20_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentRecords {
    /// The checksums of the newest records, in the order of their revisions.
    newest: Vec<Record>,
    /// The sum of the checksums of all records.
    sum: u32,
    /// `None` during a compaction, when it is unknown which records remain.
    compact_revision: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    /// The main revision and the sub revision.
    revision: (i64, i64),
    checksum: u32,
}

impl RecentRecords {
    /// Reads a database that passed its check with the result `state`. Returns `None` if it has changed since.
    pub(crate) fn read(database: &dyn Source, state: &DbState) -> Option<Self> {
        let metas = read_metas(database);
        let meta = metas.iter().flatten().max_by_key(|meta| meta.txid)?;
        if meta.txid != state.txid {
            return None;
        }
        let context = WalkContext::new(database, meta, &|_progress| {});
        let buckets = walk_root_bucket(&context, meta).buckets;
        let bucket = buckets.iter().find(|bucket| bucket.name == "key")?;
        let content = state.content.as_ref()?;
        let mut reader = Reader {
            compact_revision: content.compact_revision,
            ..Reader::default()
        };
        bucket.walk(&mut Walker::new(&context, Mode::Reread), &mut reader);
        let records = Self {
            sum: sum(reader.newest.iter()).wrapping_add(reader.older_sum),
            newest: reader.newest.into(),
            compact_revision: (!content.compaction_unfinished).then_some(content.compact_revision),
        };
        (read_metas(database) == metas).then_some(records)
    }

    /// Compares the records that both databases have reached.
    pub fn compare(&self, other: &Self) -> Comparison {
        let differs = |record: &Record| {
            let theirs = other.checksum_at(record.revision);
            theirs.is_some_and(|checksum| checksum != record.checksum)
        };
        if self.newest.iter().any(differs) {
            return Comparison::Differs(());
        }
        match self.are_sums_equal(other) {
            Some(true) => Comparison::Agrees,
            Some(false) => Comparison::Differs(()),
            None => Comparison::not_compared(
                "the databases were compacted at different revisions or are too far apart",
            ),
        }
    }

    /// Compares all records up to the last one that both databases have reached.
    fn are_sums_equal(&self, other: &Self) -> Option<bool> {
        if self.compact_revision? != other.compact_revision? {
            return None;
        }
        if self.newest.is_empty() || other.newest.is_empty() {
            // A database without records has none that could differ.
            return Some(true);
        }
        let shared = self
            .newest
            .last()?
            .revision
            .min(other.newest.last()?.revision);
        Some(self.sum_until(shared)? == other.sum_until(shared)?)
    }

    /// Returns `None` if some of the records after `revision` may not be among the newest.
    fn sum_until(&self, revision: (i64, i64)) -> Option<u32> {
        if self.newest.first()?.revision > revision {
            return None;
        }
        let later = self.newest.iter().filter(|it| it.revision > revision);
        Some(self.sum.wrapping_sub(sum(later)))
    }

    /// Whether this database has the newest record of `older`.
    pub fn continue_from(&self, older: &Self) -> bool {
        let newest = older.newest.last();
        newest.is_some_and(|it| self.checksum_at(it.revision) == Some(it.checksum))
    }

    fn checksum_at(&self, revision: (i64, i64)) -> Option<u32> {
        let position = self
            .newest
            .binary_search_by_key(&revision, |it| it.revision);
        Some(self.newest.get(position.ok()?)?.checksum)
    }
}

fn sum<'r>(records: impl Iterator<Item = &'r Record>) -> u32 {
    records.map(|it| it.checksum).fold(0, u32::wrapping_add)
}

#[derive(Default)]
struct Reader {
    compact_revision: i64,
    newest: VecDeque<Record>,
    older_sum: u32,
    is_in_record: bool,
}

impl Sink for Reader {
    fn record(&mut self, key: &[u8], head: &[u8], _value_bytes: u64) -> Option<FaultKind> {
        // Releases differ in whether they keep a deletion at the compact revision.
        let revision =
            Revision::parse(key).filter(|it| !it.is_tombstone || it.main > self.compact_revision);
        self.is_in_record = revision.is_some();
        let Revision { main, sub, .. } = revision?;
        if self.newest.len() == MAX_RECORDS {
            let oldest = self.newest.pop_front()?;
            self.older_sum = self.older_sum.wrapping_add(oldest.checksum);
        }
        self.newest.push_back(Record {
            revision: (main, sub),
            checksum: crc32c::crc32c(head),
        });
        None
    }

    fn continue_value(&mut self, piece: &[u8]) {
        if self.is_in_record
            && let Some(record) = self.newest.back_mut()
        {
            record.checksum = crc32c::crc32c_append(record.checksum, piece);
        }
    }
}
