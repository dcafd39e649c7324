// SPDX-License-Identifier: Apache-2.0

//! What a look at etcd's files brings, as data with a stable JSON.

mod database;
pub(crate) mod hex_id;
mod verdict;
mod whole;

pub use database::{
    BucketUse, DbReport, HeldState, LostData, LostResource, MetaPage, OlderState, Sizes, Trailer,
};
pub use verdict::Verdict;
pub use whole::{FilesKind, FilesReport};
