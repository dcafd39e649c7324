// SPDX-License-Identifier: Apache-2.0

//! Visits the records of an undamaged bucket, and fails at any damage.

use std::io;

use crate::layout::{
    BranchElement, BucketHeader, PageHeader, PageKind, leaf_page, misplaced_element,
};
use crate::read_ahead::ReadAheadBuffer;

/// No real tree is this deep, but a damaged one can contain a cycle.
const MAX_DEPTH: usize = 32;
/// Limits the size of a page with its overflow pages, because a damaged header can claim any size.
const MAX_NODE_BYTES: u64 = 256 << 20;

/// Gets a key, its value and the value's offset in the file.
type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8], u64) -> io::Result<()>;

pub struct TreeWalker<'a> {
    pub reader: ReadAheadBuffer<'a>,
    pub page_bytes: u64,
    /// The bytes not yet visited. Reading more would mean a cycle, and what remains at the end is free space.
    pub unread_bytes: u64,
}

impl TreeWalker<'_> {
    /// `bucket` is the bucket's value, which is at `offset` in the file.
    pub fn visit_bucket(&mut self, bucket: &[u8], offset: u64, visit: Visit<'_>) -> io::Result<()> {
        let damaged = || damaged_page_error(offset / self.page_bytes);
        let header = BucketHeader::parse(bucket).ok_or_else(damaged)?;
        if header.root != 0 {
            return self.visit_page(header.root, /* depth */ 0, visit);
        }
        // An inline bucket has no root page. Its leaf follows the header.
        let mut records = bucket
            .get(BucketHeader::BYTES..)
            .and_then(leaf_page)
            .ok_or_else(damaged)?;
        records.try_for_each(|(key, value, at)| {
            visit(key, value, offset + BucketHeader::BYTES as u64 + at)
        })
    }

    /// `page` lies `depth` levels under the root of its tree.
    pub fn visit_page(&mut self, page: u64, depth: usize, visit: Visit<'_>) -> io::Result<()> {
        let damaged = || damaged_page_error(page);
        let offset = page.saturating_mul(self.page_bytes);
        let header = PageHeader::parse(self.reader.read(offset, self.page_bytes as usize)?);
        let header = header
            .filter(|it| it.id == page && depth < MAX_DEPTH)
            .ok_or_else(damaged)?;
        let bytes = (u64::from(header.overflow) + 1) * self.page_bytes;
        if bytes > self.unread_bytes.min(MAX_NODE_BYTES) {
            return Err(damaged());
        }
        self.unread_bytes -= bytes;
        let node = self.reader.read(offset, bytes as usize)?;
        if header.kind() != PageKind::Branch {
            let mut records = leaf_page(node).ok_or_else(damaged)?;
            return records.try_for_each(|(key, value, at)| visit(key, value, offset + at));
        }
        if misplaced_element(node, header.count).is_some() {
            return Err(damaged());
        }
        let children = (0..header.count).map(|index| BranchElement::parse(node, index));
        for element in children.collect::<Option<Vec<_>>>().ok_or_else(damaged)? {
            self.visit_page(element.child, depth + 1, visit)?;
        }
        Ok(())
    }
}

pub fn damaged_page_error(page: u64) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("page {page} is damaged"),
    )
}
