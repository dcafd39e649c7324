// SPDX-License-Identifier: Apache-2.0

//! Parses and encodes the header of a bbolt page.

use super::bytes::{u16_at, u32_at, u64_at};

pub const PAGE_HEADER_BYTES: usize = 16;

const BRANCH: u16 = 0x01;
const LEAF: u16 = 0x02;
const META: u16 = 0x04;
const FREELIST: u16 = 0x10;

/// The header of a page: `u64 id, u16 flags, u16 count, u32 overflow`, little endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageHeader {
    /// The page's id, which equals its position in a sound file.
    pub id: u64,
    pub flags: u16,
    /// The number of elements.
    pub count: u16,
    /// The number of following pages that continue this one.
    pub overflow: u32,
}

/// What a page holds, when exactly one type bit is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PageKind {
    /// Keys and child pages.
    Branch,
    /// Keys and values.
    Leaf,
    Meta,
    Freelist,
    /// No such type, or several at once.
    Unknown,
}

impl PageHeader {
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        Some(Self {
            id: u64_at(bytes, 0)?,
            flags: u16_at(bytes, 8)?,
            count: u16_at(bytes, 10)?,
            overflow: u32_at(bytes, 12)?,
        })
    }

    pub fn encode(id: u64, kind: PageKind, count: u16, overflow: u32) -> Vec<u8> {
        let flags = match kind {
            PageKind::Branch => BRANCH,
            PageKind::Leaf => LEAF,
            PageKind::Meta => META,
            PageKind::Freelist => FREELIST,
            PageKind::Unknown => 0,
        };
        let (flags, count) = (flags.to_le_bytes(), count.to_le_bytes());
        [
            &id.to_le_bytes()[..],
            &flags,
            &count,
            &overflow.to_le_bytes(),
        ]
        .concat()
    }

    pub fn kind(self) -> PageKind {
        match self.flags {
            BRANCH => PageKind::Branch,
            LEAF => PageKind::Leaf,
            META => PageKind::Meta,
            FREELIST => PageKind::Freelist,
            _ => PageKind::Unknown,
        }
    }

    /// Returns whether bbolt before 1.3.7 would walk this page as a branch or a leaf. Those releases test one
    /// type bit at a time, and ignore the other bits.
    pub fn has_tree_bit(self) -> bool {
        self.flags & (BRANCH | LEAF) != 0
    }
}

/// The type as bbolt names it in its messages (`page.typ`, bbolt 1.3.3 to 1.5.0).
pub fn page_type_name(flags: u16) -> String {
    if flags & BRANCH != 0 {
        "branch".to_owned()
    } else if flags & LEAF != 0 {
        "leaf".to_owned()
    } else if flags & META != 0 {
        "meta".to_owned()
    } else if flags & FREELIST != 0 {
        "freelist".to_owned()
    } else {
        format!("unknown<{flags:02x}>")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_needs_sixteen_bytes() {
        assert_eq!(PageHeader::parse(&[0; 15]), None);
        let mut bytes = [0; 16];
        bytes[0] = 7;
        bytes[8] = 2;
        bytes[10] = 3;
        bytes[12] = 1;
        let header = PageHeader::parse(&bytes).unwrap();
        assert_eq!(
            header,
            PageHeader {
                id: 7,
                flags: 2,
                count: 3,
                overflow: 1
            }
        );
        assert_eq!(header.kind(), PageKind::Leaf);
    }

    #[test]
    fn two_type_bits_give_an_unknown_kind() {
        let header = PageHeader {
            id: 1,
            flags: 3,
            count: 0,
            overflow: 0,
        };
        assert_eq!(header.kind(), PageKind::Unknown);
        assert_eq!(page_type_name(0), "unknown<00>");
        assert_eq!(page_type_name(0x10), "freelist");
    }
}
