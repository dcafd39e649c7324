// SPDX-License-Identifier: Apache-2.0

//! The results of checks. Their JSON form is stable.

mod database;
mod whole;

pub use database::{
    BucketUse, DbReport, HeldState, LostData, LostResource, MetaPage, OlderState, Sizes, Trailer,
};
pub use whole::{FilesKind, FilesReport};
