// SPDX-License-Identifier: Apache-2.0

//! Finds records that a well-formed tree has lost. If a disk drops a write, the page keeps its earlier
//! content, which can be a valid part of an older tree. etcd starts on such a file without an error.

mod applied;
mod change;
mod revisions;
mod tail;

pub use applied::compare_with_log;
pub(crate) use revisions::check_revisions;
