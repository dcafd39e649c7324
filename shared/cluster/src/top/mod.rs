// SPDX-License-Identifier: Apache-2.0

//! Reads the data for the `top` command: which keys fill a running cluster, and how often they are written.

mod member;
mod scan;
mod source;

pub use source::read_cluster;
