// SPDX-License-Identifier: Apache-2.0

//! Reads what fills a running cluster, and samples its writes.

mod member;
mod scan;
mod source;

pub use source::read_cluster;
