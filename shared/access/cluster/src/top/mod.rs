// SPDX-License-Identifier: Apache-2.0

//! Reads the data for the `top` command: which keys fill a running cluster, and how often they are written.

mod contents;
mod estimate;
mod member;
mod scan;
mod source;

pub use contents::add_database_contents;
pub use source::read_cluster;
