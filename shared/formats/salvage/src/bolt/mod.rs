// SPDX-License-Identifier: Apache-2.0

//! Reads and writes whole buckets of a bbolt file.

mod read;
mod write;

pub(crate) use read::{BoltFile, BucketRecords};
pub(crate) use write::{BoltWriter, BucketWriter};
