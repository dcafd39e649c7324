// SPDX-License-Identifier: Apache-2.0

//! Rebuilds an etcd database from damaged files.
//!
//! A [`Salvage`] searches every page of every database for records, and chooses a base: the keys at
//! one revision, and the WAL entry that wrote that revision. Real etcd replays the rest of the WAL
//! on that base, and the result is compared with the records that were found. The input files are
//! only read. `docs/development/design/db.md` describes the evidence that each record needs.
//!
//! The modules share these terms:
//! - A *record* is one revision of one key in the bucket `key`. Pages can hold several *copies* of
//!   it.
//! - A *bucket list* is one version of bbolt's root bucket. Each commit writes a new one.
//! - A *verified tree* is a version of the bucket `key` with enough evidence that etcd wrote it.
//!   That evidence is needed because a client's value can imitate a page.
//! - A record is *linked* if a verified tree leads to it, and *confirmed* if such a tree (other
//!   than an old backup's) or the WAL vouches for it.
//! - An *anchor* pairs a revision with the WAL entry that wrote it.

mod anchors;
mod auth;
mod base_keys;
pub mod bolt;
mod buckets;
mod copies;
mod database;
mod error;
mod finish;
mod fragments;
mod guess;
mod history;
mod input;
mod keys;
mod leases;
mod lineage;
mod log;
mod memory;
mod newest;
mod omissions;
mod overflow;
mod pages;
mod past_reads;
mod permissions;
mod plan;
mod request;
mod review;
mod roots;
mod salvage;
mod scan;
mod snapshot;
mod stage;
mod summary;
#[cfg(test)]
mod tests;
mod tree;
mod version;

pub use error::SalvageError;
pub use salvage::{FIRST_VERSION_WITH_PASSWORD_HASHES, Options, Replay, Salvage};
pub use snapshot::{Alarms, write_bumped_snapshot};
pub use stage::{REPLAY_FLAGS, REPLAY_SOCKET, STAGED_DATABASE, STAGED_LOG, is_replay_finished};
pub use summary::{Omission, ResourceKeys, SalvageCompleteness, Summary, unconfirmed_file};
pub use version::MinorVersion;

/// Receives the progress of a long operation.
pub type ProgressCallback<'a> = &'a (dyn Fn(etcd_files::Progress) + Sync);
