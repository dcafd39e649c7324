// SPDX-License-Identifier: Apache-2.0

//! Reads the data for the `top` command: which keys fill a running cluster, and how often they are written.

mod contents;
mod estimate;
mod member;
mod scan;
mod source;

pub use contents::add_database_contents;
pub(crate) use member::{MemberReader, is_compacted};
pub(crate) use source::choose_member;
pub use source::{context_that_was_read, read_cluster};
