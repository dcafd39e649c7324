// SPDX-License-Identifier: Apache-2.0

//! Parses bbolt's pages, meta pages and elements, without I/O. No input causes a panic.

mod bytes;
mod element;
mod meta;
mod packing;
mod page;

pub(crate) use bytes::u64_at;
pub use element::{BranchElement, BucketHeader, LeafElement};
pub use meta::{Meta, MetaFault, NO_FREELIST, detect_page_size};
pub use packing::{is_blank, misplaced_element, packed_end};
pub use page::{PAGE_HEADER_BYTES, PageHeader, PageKind, type_text};
