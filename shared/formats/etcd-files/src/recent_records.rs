// SPDX-License-Identifier: Apache-2.0

//! Compares two databases that stopped at different revisions, without having both files on one machine.
//!
//! Every member of a cluster stores the same record for a revision. A compaction removes records but never
//! changes them, so one differing record proves that two databases differ.

use serde::{Deserialize, Serialize};

use crate::check::{Mode, Sink, WalkContext, Walker, walk_root_bucket};
use crate::fault::FaultKind;
use crate::layout::Revision;
use crate::meta_pages::read_metas;
use crate::source::Source;

/// Limits the size of a summary, which is sent from the node.
const MAX_RECORDS: usize = 20_000;

/// The checksums of a database's newest records, in the order of their revisions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentRecords(Vec<Record>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    /// The main revision and the sub revision.
    revision: (i64, i64),
    checksum: u32,
}

impl RecentRecords {
    /// Reads a database that passed its check at transaction `txid`. Returns `None` if it has changed since.
    pub(crate) fn read(database: &dyn Source, txid: u64) -> Option<Self> {
        let metas = read_metas(database);
        let meta = metas.iter().flatten().max_by_key(|meta| meta.txid)?;
        if meta.txid != txid {
            return None;
        }
        let context = WalkContext::new(database, meta, &|_progress| {});
        let buckets = walk_root_bucket(&context, meta).buckets;
        let bucket = buckets.iter().find(|bucket| bucket.name == "key")?;
        let mut walker = Walker::new(&context, Mode::Reread);
        let mut records = Self::default();
        if bucket.is_inline() {
            bucket.walk(&mut walker, &mut records);
        } else {
            let depth = bucket.split_depth(&context);
            let (subtrees, _) = walker.split_into_subtrees(bucket, depth);
            // The newest records are in the last subtrees, so most of a large file is not read.
            for subtree in subtrees.iter().rev() {
                walker.walk(&bucket.name, bucket.order, subtree, &mut records);
                if records.0.len() >= MAX_RECORDS {
                    break;
                }
            }
        }
        records.0.sort_by_key(|record| record.revision);
        let excess = records.0.len().saturating_sub(MAX_RECORDS);
        records.0.drain(..excess);
        (read_metas(database) == metas).then_some(records)
    }

    /// Whether the two databases store different records for the same revision.
    pub fn conflict_with(&self, other: &Self) -> bool {
        self.0.iter().any(|record| {
            let theirs = other.checksum_at(record.revision);
            theirs.is_some_and(|checksum| checksum != record.checksum)
        })
    }

    /// Whether this database has the newest record of `older`.
    pub fn continue_from(&self, older: &Self) -> bool {
        let newest = older.0.last();
        newest.is_some_and(|it| self.checksum_at(it.revision) == Some(it.checksum))
    }

    fn checksum_at(&self, revision: (i64, i64)) -> Option<u32> {
        let position = self.0.binary_search_by_key(&revision, |it| it.revision);
        Some(self.0.get(position.ok()?)?.checksum)
    }
}

impl Sink for RecentRecords {
    fn record(&mut self, key: &[u8], head: &[u8], _value_bytes: u64) -> Option<FaultKind> {
        if let Some(Revision { main, sub, .. }) = Revision::parse(key) {
            self.0.push(Record {
                revision: (main, sub),
                checksum: crc32c::crc32c(head),
            });
        }
        None
    }

    fn continue_value(&mut self, piece: &[u8]) {
        if let Some(record) = self.0.last_mut() {
            record.checksum = crc32c::crc32c_append(record.checksum, piece);
        }
    }
}
