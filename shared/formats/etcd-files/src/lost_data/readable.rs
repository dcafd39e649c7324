// SPDX-License-Identifier: Apache-2.0

//! Checks which of the records from damaged or unused pages are still reachable through the tree.

use std::collections::{HashMap, HashSet};

use super::found_records::{FoundRecords, RevisionId};
use crate::CheckPhase;
use crate::check::{BucketTree, Mode, Sink, WalkContext, Walker, walk_subtrees};
use crate::fault::FaultKind;
use crate::layout::{KeyValue, Revision};

/// What the reachable tree holds of the records and keys that a search found.
#[derive(Default)]
pub(super) struct ReadableRecords {
    /// The found records that are also reachable.
    pub(super) records: HashSet<RevisionId>,
    /// The newest reachable revision of each key, by [`FoundRecords::key_number`].
    pub(super) newest: HashMap<usize, RevisionId>,
}

impl ReadableRecords {
    fn update_newest(&mut self, key: usize, revision_id: RevisionId) {
        let newest = self.newest.entry(key).or_insert(revision_id);
        *newest = revision_id.max(*newest);
    }

    fn merge(&mut self, other: Self) {
        self.records.extend(other.records);
        for (key, revision_id) in other.newest {
            self.update_newest(key, revision_id);
        }
    }
}

struct ReadableSink<'f> {
    found: &'f FoundRecords,
    readable: ReadableRecords,
}

impl Sink for ReadableSink<'_> {
    fn record(&mut self, key: &[u8], head: &[u8], value_bytes: u64) -> Option<FaultKind> {
        let (revision, kv) = Revision::parse(key).zip(KeyValue::parse(head, value_bytes))?;
        let revision_id = (revision.main, revision.sub);
        if let Some(key) = self.found.key_number(kv.key) {
            self.readable.update_newest(key, revision_id);
            if self.found.contains(revision_id) {
                self.readable.records.insert(revision_id);
            }
        }
        None
    }
}

/// Compares the found records with the reachable part of the bucket `key`.
pub(super) fn find_readable(
    context: &WalkContext<'_>,
    bucket: &BucketTree,
    found: &FoundRecords,
    threads: usize,
) -> ReadableRecords {
    let make_sink = || ReadableSink {
        found,
        readable: ReadableRecords::default(),
    };
    context.begin_phase(CheckPhase::CompareCopies, context.source.len());
    context.revisited.clear();
    let mut walker = Walker::new(context, Mode::Reread);
    let sinks = if bucket.is_inline() {
        let mut sink = make_sink();
        bucket.walk(&mut walker, &mut sink);
        vec![sink]
    } else {
        let (subtrees, _) = bucket.split(&mut walker, threads);
        walk_subtrees(
            context,
            Mode::Reread,
            bucket,
            &subtrees,
            threads,
            |_subtree| true,
            make_sink,
        )
        .sinks
    };
    let mut readable = ReadableRecords::default();
    for sink in sinks {
        readable.merge(sink.readable);
    }
    readable
}
