// SPDX-License-Identifier: Apache-2.0

//! Reads and writes whole buckets of a bbolt file.

mod read;
mod write;

pub use read::{BoltFile, BucketRecords};
pub use write::{BoltWriter, BucketWriter};
