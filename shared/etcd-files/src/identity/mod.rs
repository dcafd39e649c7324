// SPDX-License-Identifier: Apache-2.0

//! Reads the members, versions, raft position and alarms from etcd's small metadata buckets.

mod alarm;
mod known;
mod small;

pub use alarm::{Alarm, AlarmKind};
pub(crate) use known::read_identity;
pub use known::{ConfState, Identity, Member};
pub(crate) use small::{SmallBucket, SmallSink};
