// SPDX-License-Identifier: Apache-2.0

//! Finds gaps in the revisions after a compaction.
//!
//! etcd raises the revision only for a transaction that writes a record, numbers the records of a
//! transaction from 0, and removes records only up to the compact revision.

use std::ops::RangeInclusive;

use crate::layout::Revision;

/// A summary of records that were read in order. Threads summarize neighboring subtrees separately.
#[derive(Clone, Debug)]
pub(super) struct Sequence {
    first: Revision,
    /// Whether `--bump-revision` wrote the first record, which may then follow any revision.
    begins_with_bump: bool,
    last: Revision,
    /// The first and the last revision that lack a record.
    pub(super) missing: Option<RangeInclusive<i64>>,
}

impl Sequence {
    pub(super) fn from_record(revision: Revision, is_bump: bool) -> Self {
        Self {
            first: revision,
            begins_with_bump: is_bump,
            last: revision,
            missing: None,
        }
    }

    /// The start of the history after a compaction. An empty store is at revision 1.
    pub(super) fn after_compaction(compact_revision: i64) -> Self {
        Self::from_record(
            Revision::first_of(compact_revision.max(1)),
            /* is_bump */ false,
        )
    }

    pub(super) fn append(&mut self, next: &Self) {
        let between = gap(self.last, next.first).filter(|_| !next.begins_with_bump);
        // Keep the start of the earliest gap, and extend the range to the end of each later one.
        for range in between.iter().chain(&next.missing) {
            let first = self.missing.as_ref().unwrap_or(range).start();
            self.missing = Some(*first..=*range.end());
        }
        self.last = next.last;
    }
}

/// The revisions that lack a record between two neighboring records.
fn gap(before: Revision, after: Revision) -> Option<RangeInclusive<i64>> {
    if after.main == before.main {
        return (after.sub - before.sub > 1).then_some(after.main..=after.main);
    }
    // If `after` is not the first record of its transaction, its own revision lacks a record too.
    let last = after.main - i64::from(after.sub == 0);
    (before.main < last).then(|| before.main + 1..=last)
}
