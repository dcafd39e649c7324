// SPDX-License-Identifier: Apache-2.0

//! Parses bbolt's pages and etcd's records in them, without I/O. No input causes a panic.

mod bytes;
mod element;
mod key_value;
mod meta;
mod packing;
mod page;
mod revision;

pub(crate) use bytes::u64_at;
pub use element::{BranchElement, BucketHeader, LeafElement, leaf_page};
pub use key_value::KeyValue;
pub use meta::{Meta, MetaFault, NO_FREELIST, detect_page_size};
pub use packing::{is_all_zeros, misplaced_element, packed_end};
pub use page::{PAGE_HEADER_BYTES, PageHeader, PageKind, page_type_name};
pub use revision::Revision;
