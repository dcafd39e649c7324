// SPDX-License-Identifier: Apache-2.0

//! The results of checks. Their JSON form is stable.

mod database;
mod files;

pub use database::{BucketUse, DbReport, DbState, LostData, LostResource, OlderState, Sizes};
pub use files::{FilesKind, FilesReport};
