// SPDX-License-Identifier: Apache-2.0

//! Searches for copies of the records that damage has made unreachable.

use std::collections::BTreeSet;

use super::found_records::FoundRecords;
use super::leaves::{LeafReader, searchable_pages};
use crate::check::{LostRange, WalkContext};
use crate::layout::Revision;

/// Searches the broken pages, and those that the tree does not reference, for records of the lost `ranges`.
/// The ranges must be sorted by their first key.
pub(super) fn search_lost_ranges(context: &WalkContext<'_>, ranges: &[&LostRange]) -> FoundRecords {
    let mut reader = LeafReader::new(context);
    let mut found = FoundRecords::default();
    let broken: BTreeSet<u64> = ranges.iter().map(|lost| lost.page).collect();
    for page in searchable_pages(context) {
        if found.is_full() {
            break;
        }
        if broken.contains(&page) || !context.visited.get(page) {
            let is_wanted = |key: &[u8]| is_lost(key, ranges);
            reader.visit_records(page, is_wanted, |revision, kv| found.add(revision, kv.key));
        }
    }
    found
}

/// Returns whether `key` is a revision within one of the ranges.
fn is_lost(key: &[u8], ranges: &[&LostRange]) -> bool {
    if Revision::parse(key).is_none() {
        return false;
    }
    // Subtrees do not overlap: only the last range that begins at or before the key counts.
    let before =
        ranges.partition_point(|range| range.from.as_deref().is_none_or(|from| from <= key));
    let range = before.checked_sub(1).and_then(|last| ranges.get(last));
    range.is_some_and(|range| range.to.as_deref().is_none_or(|to| key < to))
}
