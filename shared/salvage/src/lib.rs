// SPDX-License-Identifier: Apache-2.0

//! Rebuilds an etcd database from damaged files.
//!
//! A [`Salvage`] searches every page of every database for records, and chooses a base: the keys at
//! one revision, and the log entry that wrote that revision. Real etcd replays the rest of the log
//! on that base, and the result is compared with the records that were found. The input files are
//! only read. `docs/reference/salvage.md` describes the evidence that each record needs.

mod anchors;
mod auth;
mod bolt;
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
mod settle;
mod snapshot;
mod stage;
mod summary;
#[cfg(test)]
mod tests;
mod tree;
mod version;

pub use error::SalvageError;
pub use salvage::{HASHES_PASSWORDS, Options, Replay, Salvage};
pub use snapshot::write_bumped;
pub use stage::{REPLAY_FLAGS, REPLAY_SOCKET, STAGED_DATABASE, STAGED_LOG, is_replayed};
pub use summary::{Case, Omission, ResourceKeys, Summary, unconfirmed_file};
pub use version::MinorVersion;

/// Receives the progress of a long operation.
pub type Watch<'a> = &'a (dyn Fn(etcd_files::Progress) + Sync);
