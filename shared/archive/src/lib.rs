// SPDX-License-Identifier: Apache-2.0

//! Unpacks an etcd snapshot from a zip or gzip file, which is recognized by its content.
//!
//! The name of an entry is never used as a path, and only the snapshot is written.

mod temporary;
#[cfg(test)]
mod tests;
mod unpack;

pub use temporary::Temporary;
pub use unpack::unpack;
