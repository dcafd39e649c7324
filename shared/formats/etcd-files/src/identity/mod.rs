// SPDX-License-Identifier: Apache-2.0

//! Reads the members, versions, raft position and alarms from etcd's small metadata buckets.

mod alarm;
mod metadata;
mod remote;
mod small_bucket;
mod users;

pub use alarm::{Alarm, AlarmKind};
pub(crate) use metadata::read_identity;
pub use metadata::{ConfState, Identity, Member};
pub(crate) use remote::lacks_key_bucket;
pub use remote::{DatabaseState, read_database_state, read_last_record};
pub(crate) use small_bucket::{SmallBucket, SmallBucketSink};
pub use users::{AccessChange, ROOT, root_users};
