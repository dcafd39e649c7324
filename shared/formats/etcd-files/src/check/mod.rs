// SPDX-License-Identifier: Apache-2.0

//! Walks and checks every reachable page of a bbolt file.
//!
//! Buckets are split into subtrees that threads walk in parallel. Faults are sorted
//! in the order of etcd's own walk, so the report does not depend on the threads. A walk needs one
//! bit per page, a small record per subtree and a capped list of faults.

mod bitmap;
mod branch;
mod bucket;
mod claim;
mod context;
mod crc;
mod freelist;
mod leaf;
mod parallel;
mod subtree;
mod truncated_page;
mod walker;

pub(crate) use bucket::{BucketTree, RootBucket, walk_root_bucket};
pub(crate) use context::{LostRange, WalkContext, fault_location, format_key};
pub(crate) use crc::append_crc;
pub(crate) use freelist::check_freelist;
pub(crate) use leaf::{DiscardSink, Sink};
pub(crate) use parallel::walk_subtrees;
pub(crate) use subtree::{Subtree, SubtreeTally};
pub(crate) use walker::{Mode, Walker};
