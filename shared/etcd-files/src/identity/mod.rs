// SPDX-License-Identifier: Apache-2.0

//! Reads the members, versions, raft position and alarms from etcd's small metadata buckets.

mod alarm;
mod metadata;
mod small_bucket;

pub use alarm::{Alarm, AlarmKind};
pub(crate) use metadata::read_identity;
pub use metadata::{ConfState, Identity, Member};
pub(crate) use small_bucket::{SmallBucket, SmallBucketSink};
