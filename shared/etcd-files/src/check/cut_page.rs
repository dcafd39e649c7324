// SPDX-License-Identifier: Apache-2.0

use super::ground::Ground;
use super::leaf::{CountingSink, leaf_records, order_fault};
use super::unit::UnitTally;
use crate::fault::{EtcdText, dies};
use crate::layout::{BranchElement, LeafElement, PAGE_HEADER_BYTES, PageHeader, PageKind};

/// No supported machine has larger pages.
const MOST_BYTES: u64 = 64 * 1024;

/// Predicts etcd's messages for a file that ends within page `id`.
///
/// The rest of a mapped page reads as zeros (mmap(2)), so etcd sees zeroed keys, empty keys and
/// references to page 0. Every message is uncertain, because the result depends on where the file
/// ends. If a leaf appears empty, etcd even starts.
pub(crate) fn says_of_cut_page(
    ground: &Ground<'_>,
    id: u64,
    (from, to): (Option<&[u8]>, Option<&[u8]>),
    stack: &[u64],
) -> Vec<EtcdText> {
    let Some(page) = padded(ground, id) else {
        return EtcdText::beyond_file();
    };
    let Some(header) = PageHeader::parse(&page) else {
        return EtcdText::beyond_file();
    };
    let claimed = ground.visited.get(header.id);
    let mut texts = dies::of_header(id, header, ground.high_water, claimed, stack);
    if header.overflow > 0 {
        texts.extend(EtcdText::beyond_file());
    }
    match header.kind() {
        PageKind::Leaf => {
            let count = fitting(&page, header.count, LeafElement::BYTES);
            let mut tally = UnitTally::default();
            let sink = &mut CountingSink;
            let found = leaf_records((id, &page), count, (from, to), true, &mut tally, sink);
            let says = found.faults.into_iter().flat_map(|(.., says)| says);
            texts.extend(says.take(4));
            texts.extend(EtcdText::any_of(GARBAGE));
        }
        PageKind::Branch => {
            let count = fitting(&page, header.count, BranchElement::BYTES);
            let mut previous = None;
            for index in 0..count {
                let element = BranchElement::parse(&page, index);
                let Some((element, key)) = element.and_then(|e| Some((e, e.key(&page)?))) else {
                    break;
                };
                let fault = order_fault(index, key, previous, from, to);
                let says = fault
                    .and_then(|kind| dies::key_order(&kind, PageKind::Branch, element.child, key));
                texts.extend(says);
                previous = Some(key);
                if texts.len() > 4 {
                    break;
                }
            }
            texts.extend(dies::child_on_meta_page());
            // Read as a branch, page 0 has a first child far beyond the end of the file.
            texts.extend(EtcdText::beyond_file());
            texts.extend(EtcdText::any_of(GARBAGE));
        }
        _ => {}
    }
    texts.dedup();
    for text in &mut texts {
        text.is_uncertain = true;
    }
    texts
}

/// The messages that zeroed records cause, in the order of etcd's start: the page walk, decoding,
/// and the first write.
const GARBAGE: &[&str] = &[
    "than previous element",
    "than key of the next element in ancestor",
    "out of range",
    "failed to unmarshal mvccpb.KeyValue",
    "cannot unmarshal event",
    "zero-length inode key",
];

/// Returns the page padded with zeros, as a memory map shows it.
fn padded(ground: &Ground<'_>, id: u64) -> Option<Vec<u8>> {
    let page_bytes = Some(ground.page_bytes).filter(|bytes| *bytes <= MOST_BYTES)?;
    let offset = ground.offset(id);
    let held = ground.source.len().checked_sub(offset)?.min(page_bytes);
    let mut page = vec![0; usize::try_from(page_bytes).ok()?];
    let part = page.get_mut(..usize::try_from(held).ok()?)?;
    ground.source.read_exact_at(offset, part).ok()?;
    Some(page)
}

fn fitting(page: &[u8], count: u16, element_bytes: usize) -> u16 {
    let room = page.len().saturating_sub(PAGE_HEADER_BYTES) / element_bytes;
    u16::try_from(room).unwrap_or(u16::MAX).min(count)
}
