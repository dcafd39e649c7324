// SPDX-License-Identifier: Apache-2.0

//! Reads the records in unlinked leaves, which are those that the current tree does not reference.

use super::leaves::{LeafReader, searchable_pages};
use crate::CheckPhase;
use crate::check::WalkContext;
use crate::layout::{KeyValue, PageKind, Revision};

/// Visits the records from `first_revision` on in the leaves that no walk has reached, each with
/// the number of its page.
pub(crate) fn visit_unlinked_records(
    context: &WalkContext<'_>,
    first_revision: i64,
    mut visit: impl FnMut(u64, Revision, KeyValue<'_>),
) {
    context.begin_phase(CheckPhase::FindMissingRevisions, context.source.len());
    let mut reader = LeafReader::new(context);
    let is_wanted =
        |key: &[u8]| Revision::parse(key).is_some_and(|revision| revision.main >= first_revision);
    for page in searchable_pages(context).filter(|page| !context.visited.get(*page)) {
        // Check the header and each record's revision, because this may be an overflow page, which holds
        // arbitrary bytes of a client's value.
        let header = reader.header(page);
        if header.is_some_and(|header| header.id == page && header.kind() == PageKind::Leaf) {
            reader.visit_records(page, is_wanted, |revision, kv| {
                if revision.is_tombstone || kv.mod_revision == revision.main {
                    visit(page, revision, kv);
                }
            });
        }
    }
}

/// Visits the whole records of every page that can be read as a leaf, even if its header is partly damaged.
pub(crate) fn visit_all_leaves(
    context: &WalkContext<'_>,
    is_wanted: impl Fn(&[u8]) -> bool,
    mut visit: impl FnMut(Revision, KeyValue<'_>),
) {
    let mut reader = LeafReader::new(context);
    reader.head_bytes = u32::MAX.into();
    for page in searchable_pages(context) {
        if reader
            .header(page)
            .is_some_and(|header| header.id == page || header.kind() == PageKind::Leaf)
        {
            reader.visit_records(page, &is_wanted, &mut visit);
        }
    }
}
