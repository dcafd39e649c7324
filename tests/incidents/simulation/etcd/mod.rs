// SPDX-License-Identifier: Apache-2.0
//! A simulated etcd, which keeps real database, log and snapshot files. It has the decisions of the real server, and
//! none of its concurrency. The real runner shows where the two differ.

mod api;
mod apply;
mod membership;
mod raft;
mod restore;
mod server;
mod start;
mod store;
mod wal;

pub use api::{Call, Progress};
pub use restore::restore_snapshot;
pub use server::{Exit, Network, Pid, Settings};
