// SPDX-License-Identifier: Apache-2.0

//! The locks that keep two runs apart: a leased key in etcd, and a file beside the member's data.
//!
//! A run takes them before its first change, and reads them again before every change.

mod holding;
pub mod key;
mod lease;
mod local;

pub(crate) use lease::Lease;
