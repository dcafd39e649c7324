// SPDX-License-Identifier: Apache-2.0

//! Predicts how etcd fails on a database that ends in the middle of a page.

use super::context::WalkContext;
use super::leaf::{DiscardSink, KeyRange, order_fault, visit_leaf_records};
use super::subtree::SubtreeTally;
use crate::fault::{EtcdMessage, panic_messages};
use crate::layout::{BranchElement, LeafElement, PAGE_HEADER_BYTES, PageHeader, PageKind};

/// Stops a page with many zeroed elements from adding a message for each.
const ENOUGH_MESSAGES: usize = 4;
/// No supported machine has larger pages.
const MAX_PAGE_BYTES: u64 = 64 * 1024;

/// Predicts etcd's messages for a file that ends within page `id`. The page's keys belong in `range`,
/// and `stack` lists the pages from the bucket's root to it.
///
/// The rest of a mapped page reads as zeros (mmap(2)), so etcd sees zeroed keys, empty keys and
/// references to page 0. Every message is uncertain, because the result depends on where the file
/// ends. If a leaf appears empty, etcd even starts.
pub(crate) fn truncated_page_messages(
    context: &WalkContext<'_>,
    id: u64,
    range: KeyRange<'_>,
    stack: &[u64],
) -> Vec<EtcdMessage> {
    let page = read_padded_page(context, id).unwrap_or_default();
    let Some(header) = PageHeader::parse(&page) else {
        return EtcdMessage::beyond_file();
    };
    let is_id_in_use = context.visited.get(header.id);
    let mut predictions =
        panic_messages::for_page_header(id, header, context.high_water, is_id_in_use, stack);
    // The file ends within this page, so all of its overflow pages are missing.
    if header.overflow > 0 {
        predictions.extend(EtcdMessage::beyond_file());
    }
    match header.kind() {
        PageKind::Leaf => {
            let count = elements_that_fit(&page, header.count, LeafElement::BYTES);
            let mut tally = SubtreeTally::default();
            let (verify, sink) = (true, &mut DiscardSink);
            let findings = visit_leaf_records(id, &page, count, range, verify, &mut tally, sink);
            let messages = findings
                .faults
                .into_iter()
                .flat_map(|(.., messages)| messages);
            predictions.extend(messages.take(ENOUGH_MESSAGES));
            predictions.extend(EtcdMessage::any_of(ZEROED_RECORD_MESSAGES));
        }
        PageKind::Branch => {
            let count = elements_that_fit(&page, header.count, BranchElement::BYTES);
            let mut previous = None;
            for index in 0..count {
                let element = BranchElement::parse(&page, index);
                let Some((element, key)) = element.and_then(|e| Some((e, e.key(&page)?))) else {
                    break;
                };
                let fault = order_fault(index, key, previous, range);
                let messages = fault.and_then(|kind| {
                    panic_messages::key_order(&kind, PageKind::Branch, element.child, key)
                });
                predictions.extend(messages);
                previous = Some(key);
                if predictions.len() > ENOUGH_MESSAGES {
                    break;
                }
            }
            // A zeroed element points to page 0, which is a meta page.
            predictions.extend(panic_messages::child_on_meta_page());
            // If bbolt reads page 0 as a branch, it follows a child id far beyond the end of the file.
            predictions.extend(EtcdMessage::beyond_file());
            predictions.extend(EtcdMessage::any_of(ZEROED_RECORD_MESSAGES));
        }
        _ => {}
    }
    predictions.dedup();
    for message in &mut predictions {
        message.is_uncertain = true;
    }
    predictions
}

/// The messages that zeroed records cause. They are ordered by the stage of etcd's startup that prints them:
/// walking the pages, decoding the records, and making the first write.
const ZEROED_RECORD_MESSAGES: &[&str] = &[
    "than previous element",
    "than key of the next element in ancestor",
    "out of range",
    "failed to unmarshal mvccpb.KeyValue",
    "cannot unmarshal event",
    "zero-length inode key",
];

/// Returns the page padded with zeros, as a memory map shows it.
fn read_padded_page(context: &WalkContext<'_>, id: u64) -> Option<Vec<u8>> {
    let page_bytes = Some(context.page_bytes).filter(|bytes| *bytes <= MAX_PAGE_BYTES)?;
    let offset = context.page_offset(id);
    let present_bytes = context.source.len().checked_sub(offset)?.min(page_bytes);
    let mut page = vec![0; usize::try_from(page_bytes).ok()?];
    let part = page.get_mut(..usize::try_from(present_bytes).ok()?)?;
    context.source.read_exact_at(offset, part).ok()?;
    Some(page)
}

fn elements_that_fit(page: &[u8], count: u16, element_bytes: usize) -> u16 {
    let capacity = page.len().saturating_sub(PAGE_HEADER_BYTES) / element_bytes;
    u16::try_from(capacity).unwrap_or(u16::MAX).min(count)
}
