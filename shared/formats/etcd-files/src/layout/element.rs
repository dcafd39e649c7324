// SPDX-License-Identifier: Apache-2.0

//! Parses the elements of bbolt's branch and leaf pages, and the header of a bucket. An element's `pos` field
//! is the distance from the element to its key.

use super::{PageHeader, PageKind, misplaced_element};
use serde::Serialize;

use super::bytes::{u32_at, u64_at};
use super::page::PAGE_HEADER_BYTES;

const BUCKET_FLAG: u32 = 1;

/// One child of a branch page: `u32 pos, u32 ksize, u64 pgid`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BranchElement {
    /// The key's offset within the page.
    pub key_offset: u64,
    pub key_bytes: u32,
    pub child: u64,
}

/// One key of a leaf page: `u32 flags, u32 pos, u32 ksize, u32 vsize`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeafElement {
    pub is_bucket: bool,
    /// The key's offset within the page. The value follows the key.
    pub key_offset: u64,
    pub key_bytes: u32,
    pub value_bytes: u32,
}

/// The start of a bucket's value: `u64 root, u64 sequence`. If `root` is 0, the bucket's only page follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct BucketHeader {
    pub root: u64,
    /// A counter etcd does not use.
    pub sequence: u64,
}

impl BranchElement {
    pub const BYTES: usize = 16;

    /// Reads element `index` of the branch page at the start of `page`.
    pub fn parse(page: &[u8], index: u16) -> Option<Self> {
        let offset = PAGE_HEADER_BYTES + usize::from(index) * Self::BYTES;
        Some(Self {
            key_offset: offset as u64 + u64::from(u32_at(page, offset)?),
            key_bytes: u32_at(page, offset + 4)?,
            child: u64_at(page, offset + 8)?,
        })
    }

    pub fn key(self, page: &[u8]) -> Option<&[u8]> {
        slice(page, self.key_offset, self.key_bytes)
    }
}

impl LeafElement {
    pub const BYTES: usize = 16;

    /// Reads element `index` of the leaf page at the start of `page`.
    pub fn parse(page: &[u8], index: u16) -> Option<Self> {
        let offset = PAGE_HEADER_BYTES + usize::from(index) * Self::BYTES;
        let element = page.get(offset..offset + Self::BYTES)?;
        Some(Self {
            is_bucket: u32_at(element, 0)? & BUCKET_FLAG != 0,
            key_offset: offset as u64 + u64::from(u32_at(element, 4)?),
            key_bytes: u32_at(element, 8)?,
            value_bytes: u32_at(element, 12)?,
        })
    }

    pub fn record_bytes(self) -> u64 {
        u64::from(self.key_bytes) + u64::from(self.value_bytes)
    }

    /// Returns the value's offset within the page.
    pub fn value_offset(self) -> u64 {
        self.key_offset + u64::from(self.key_bytes)
    }

    /// Returns the offset of the value's end within the page.
    pub fn end_offset(self) -> u64 {
        self.value_offset() + u64::from(self.value_bytes)
    }

    pub fn key(self, page: &[u8]) -> Option<&[u8]> {
        slice(page, self.key_offset, self.key_bytes)
    }

    /// Returns the key followed by the value, or `None` if they are outside the page.
    pub fn record(self, page: &[u8]) -> Option<&[u8]> {
        let from = usize::try_from(self.key_offset).ok()?;
        let to = usize::try_from(self.end_offset()).ok()?;
        page.get(from..to)
    }
}

/// The records of an undamaged leaf page, each with its key, its value and the value's offset in the page.
pub fn leaf_page(page: &[u8]) -> Option<impl Iterator<Item = (&[u8], &[u8], u64)>> {
    let header = PageHeader::parse(page).filter(|it| it.kind() == PageKind::Leaf)?;
    let record = |index| {
        let element = LeafElement::parse(page, index)?;
        let (key, value) = element.record(page)?.split_at(element.key_bytes as usize);
        Some((key, value, element.value_offset()))
    };
    // Records that are packed cannot overlap, and all are within the page if the last one is.
    let is_whole = misplaced_element(page, header.count).is_none()
        && header
            .count
            .checked_sub(1)
            .is_none_or(|last| record(last).is_some());
    is_whole.then(|| (0..header.count).map_while(record))
}

impl BucketHeader {
    pub const BYTES: usize = 16;

    pub fn parse(value: &[u8]) -> Option<Self> {
        Some(Self {
            root: u64_at(value, 0)?,
            sequence: u64_at(value, 8)?,
        })
    }
}

fn slice(page: &[u8], offset: u64, bytes: u32) -> Option<&[u8]> {
    let from = usize::try_from(offset).ok()?;
    page.get(from..from.checked_add(usize::try_from(bytes).ok()?)?)
}
