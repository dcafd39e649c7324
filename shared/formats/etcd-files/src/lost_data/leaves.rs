// SPDX-License-Identifier: Apache-2.0

//! Reads records from bbolt pages that are no longer reachable from the root. etcd never changes a
//! revision's record, so an old copy in such a page is still valid.

use crate::Progress;
use crate::check::WalkContext;
use crate::layout::{KeyValue, LeafElement, PageHeader, Revision};
use crate::read_ahead::ReadAheadBuffer;

/// The most pages that are searched. No etcd has that many, but a sparse file can claim any size.
const MAX_SEARCHED_PAGES: u64 = 1 << 26;
/// The most pages that are read for one leaf, because a damaged header can claim any overflow.
const MAX_LEAF_PAGES: u64 = 1024;
/// The bytes of a record that are enough for its key and the start of its value.
const HEAD_BYTES: u64 = 4096;
/// The pages between two progress reports.
const PROGRESS_PAGES: u64 = 4096;

/// Returns the pages after the two meta pages. The iterator reports progress as it advances.
pub(super) fn searchable_pages<'g>(context: &'g WalkContext<'_>) -> impl Iterator<Item = u64> + 'g {
    let end = context.page_limit().min(MAX_SEARCHED_PAGES);
    (2..end).inspect(|page| {
        if page % PROGRESS_PAGES == 0 {
            (context.progress)(Progress::Bytes(PROGRESS_PAGES * context.page_bytes));
        }
    })
}

pub(super) struct LeafReader<'g, 'a> {
    context: &'g WalkContext<'a>,
    reader: ReadAheadBuffer<'a>,
    /// How many more bytes of overflow pages may be read. This budget starts at the size of the file. Real
    /// pages do not overlap, so only wrong headers can use it up.
    overflow_bytes_left: u64,
    /// How much of the last record of a leaf is read.
    pub(super) head_bytes: u64,
}

impl<'g, 'a> LeafReader<'g, 'a> {
    pub(super) fn new(context: &'g WalkContext<'a>) -> Self {
        Self {
            context,
            reader: ReadAheadBuffer::new(context.source),
            overflow_bytes_left: context.source.len(),
            head_bytes: HEAD_BYTES,
        }
    }

    pub(super) fn header(&mut self, page: u64) -> Option<PageHeader> {
        PageHeader::parse(self.read(page, 0)?)
    }

    /// Reads a page as a leaf of the bucket `key`, whatever type it has, and visits the records
    /// whose revision `is_wanted`.
    pub(super) fn visit_records(
        &mut self,
        page: u64,
        is_wanted: impl Fn(&[u8]) -> bool,
        mut visit: impl FnMut(Revision, KeyValue<'_>),
    ) {
        let Some((bytes, count)) = self.leaf(page, &is_wanted) else {
            return;
        };
        for element in revision_elements(bytes, count) {
            let key = element.key(bytes).filter(|key| is_wanted(key));
            let Some(revision) = key.and_then(Revision::parse) else {
                continue;
            };
            let end = element.end_offset().min(bytes.len() as u64);
            let head = bytes.get(to_usize(element.value_offset())..to_usize(end));
            let record = head.and_then(|head| KeyValue::parse(head, element.value_bytes.into()));
            if let Some(kv) = record.filter(|kv| !kv.key.is_empty()) {
                visit(revision, kv);
            }
        }
    }

    /// Returns a leaf's bytes and element count, or `None` if it is unreadable or has no wanted key.
    fn leaf(&mut self, page: u64, is_wanted: impl Fn(&[u8]) -> bool) -> Option<(&[u8], u16)> {
        let head_bytes = self.head_bytes;
        let first_page = self.read(page, 0)?;
        let header = PageHeader::parse(first_page)?;
        let elements = revision_elements(first_page, header.count);
        // A key that lies in an overflow page cannot be ruled out yet.
        let may_be_wanted = |element: LeafElement| element.key(first_page).is_none_or(&is_wanted);
        if !elements.clone().any(may_be_wanted) {
            return None;
        }
        // Read only as far into the overflow pages as the start of the last value.
        let ends = elements.map(|element| {
            element
                .end_offset()
                .min(element.value_offset() + head_bytes)
        });
        let needed_bytes = ends.max()?;
        let page_bytes = self.context.page_bytes;
        let pages = (u64::from(header.overflow) + 1)
            .min(self.context.file_pages - page)
            .min(MAX_LEAF_PAGES);
        let mut overflow_bytes = needed_bytes
            .min(pages * page_bytes)
            .saturating_sub(page_bytes);
        // Once wrong headers have used up the budget, read only the first page.
        if overflow_bytes > self.overflow_bytes_left {
            overflow_bytes = 0;
        }
        self.overflow_bytes_left -= overflow_bytes;
        Some((self.read(page, overflow_bytes)?, header.count))
    }

    fn read(&mut self, page: u64, overflow_bytes: u64) -> Option<&[u8]> {
        let bytes = to_usize(self.context.page_bytes + overflow_bytes);
        self.reader.read(self.context.page_offset(page), bytes).ok()
    }
}

/// The elements whose keys have the length of an encoded revision: 17 bytes, or 18 for a deletion.
fn revision_elements(page: &[u8], count: u16) -> impl Iterator<Item = LeafElement> + Clone {
    (0..count)
        .map_while(|index| LeafElement::parse(page, index))
        .filter(|element| matches!(element.key_bytes, 17 | 18))
}

fn to_usize(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}
