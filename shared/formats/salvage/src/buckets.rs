// SPDX-License-Identifier: Apache-2.0

//! The buckets other than `key`, as one transaction left them. Each commit writes a new list of
//! buckets, so a file usually holds several versions.

use std::collections::BTreeMap;

use etcd_files::format::{BucketHeader, KeyValue, Revision};
use etcd_files::{Alarm, AlarmKind};
use prost::Message;

use crate::bolt::{BoltFile, BucketRecords};
use crate::keys::LeaseId;
use crate::pages::MAX_REVISION;
use crate::version::MinorVersion;

pub(crate) const AUTH_BUCKETS: [&str; 3] = ["auth", "authRoles", "authUsers"];
pub(crate) const SCHEDULED_COMPACTION: &[u8] = b"scheduledCompactRev";
pub(crate) const FINISHED_COMPACTION: &[u8] = b"finishedCompactRev";
pub(crate) const CLUSTER_VERSION: &[u8] = b"clusterVersion";
pub(crate) const CONSISTENT_INDEX: &[u8] = b"consistent_index";

/// `leasepb.Lease`.
#[derive(Message)]
pub(crate) struct Lease {
    #[prost(int64, tag = "1")]
    pub id: i64,
    #[prost(int64, tag = "2")]
    pub ttl_seconds: i64,
}

/// The evidence that etcd wrote a list of buckets, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trust {
    /// No meta page points to the list, but its members include the owner of one of the WALs. Its users and
    /// roles are used only if a write in the WAL confirms their `auth_revision`.
    Unlinked,
    /// The list points to a version of the bucket `key` that etcd evidently wrote, as `roots` decides.
    HasVerifiedTree,
    /// The older meta page points to the list. A client's value can imitate other pages, but not a meta page,
    /// whose offset is fixed.
    PreviousMeta,
    /// The newer meta page points to the list.
    CurrentMeta,
}

/// One version of bbolt's root bucket, which lists the top-level buckets.
pub(crate) struct BucketList {
    pub page: u64,
    pub trust: Trust,
    /// The root page of the bucket `key`, or the list's own page if that bucket is stored inline.
    pub key_root: Option<u64>,
    buckets: BucketRecords,
    pub consistent_index: u64,
    pub compact_revision: i64,
}

/// The readable buckets of a [`BucketList`] other than `key`, by name.
#[derive(Clone, Default)]
pub(crate) struct SmallBuckets(BTreeMap<&'static str, BucketRecords>);

impl BucketList {
    /// Reads the list at `page`. Returns `None` if it or its bucket `meta` is unreadable.
    pub fn read(bolt: &BoltFile, page: u64, trust: Trust) -> Option<Self> {
        let buckets = bolt.buckets_at(page).ok()?;
        let meta = bolt.read_bucket(buckets.get(&b"meta"[..])?).ok()?;
        let revision = |name| meta.get(name).and_then(|value| Revision::parse_main(value));
        let compaction = revision(SCHEDULED_COMPACTION).max(revision(FINISHED_COMPACTION));
        let index = meta.get(CONSISTENT_INDEX);
        let index = index.and_then(|bytes| bytes.as_slice().try_into().ok());
        let key = buckets
            .get(&b"key"[..])
            .and_then(|value| BucketHeader::parse(value));
        Some(Self {
            page,
            trust,
            key_root: key.map(|key| if key.root == 0 { page } else { key.root }),
            buckets,
            consistent_index: index.map_or(0, u64::from_be_bytes),
            compact_revision: compaction.filter(|main| *main < MAX_REVISION).unwrap_or(0),
        })
    }

    /// Reads the buckets other than `key`. Omits one that holds records of another kind, because its
    /// pages may have been reused.
    pub fn small_buckets(&self, bolt: &BoltFile) -> SmallBuckets {
        let read = |name: &'static str| {
            let pairs = bolt.read_bucket(self.buckets.get(name.as_bytes())?).ok()?;
            let is_valid = pairs
                .iter()
                .all(|(key, value)| is_valid_record(name, key, value));
            is_valid.then_some((name, pairs))
        };
        let others = [
            "alarm",
            "cluster",
            "lease",
            "members",
            "members_removed",
            "meta",
        ];
        let names = others.into_iter().chain(AUTH_BUCKETS);
        SmallBuckets(names.filter_map(read).collect())
    }
}

/// Whether a record has the form that etcd writes in `bucket`.
fn is_valid_record(bucket: &str, key: &[u8], value: &[u8]) -> bool {
    match bucket {
        "auth" => {
            matches!((key, value), (b"authEnabled", [0 | 1]))
                || (key == b"authRevision" && value.len() == size_of::<u64>())
        }
        // The first protobuf field of a user or a role is its name, which must equal its key in the bucket.
        // The `KeyValue` parser is reused because its `key` is also field 1.
        "authRoles" | "authUsers" => {
            KeyValue::parse(value, value.len() as u64).is_some_and(|it| it.key == key)
        }
        "lease" => Lease::decode(value).is_ok_and(|lease| lease.id.to_be_bytes() == key),
        "members" | "members_removed" => key.iter().all(u8::is_ascii_hexdigit),
        "meta" if key == b"term" => value.len() == size_of::<u64>(),
        // A key that is a revision shows that the bucket `key` has reused the page.
        _ => Revision::parse(key).is_none(),
    }
}

impl SmallBuckets {
    /// Returns a bucket's records, or none if it could not be read.
    pub fn get(&self, name: &str) -> BucketRecords {
        self.0.get(name).cloned().unwrap_or_default()
    }

    /// Whether all authentication buckets could be read. They may be empty.
    pub fn has_auth_data(&self) -> bool {
        AUTH_BUCKETS.iter().all(|name| self.is_readable(name))
    }

    pub fn is_auth_enabled(&self) -> bool {
        let auth = self.get("auth");
        auth.get(&b"authEnabled"[..]).is_some_and(|on| *on == [1])
    }

    /// Returns the counter that rises when a user or role changes, or authentication is disabled.
    pub fn auth_revision(&self) -> u64 {
        let bytes = self.get("auth").remove(&b"authRevision"[..]);
        bytes
            .and_then(|bytes| bytes.try_into().ok())
            .map_or(0, u64::from_be_bytes)
    }

    pub fn with_auth_data_of(mut self, other: &Self) -> Self {
        self.0
            .extend(AUTH_BUCKETS.map(|name| (name, other.get(name))));
        self
    }

    pub fn is_readable(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub fn cluster_version(&self) -> Option<MinorVersion> {
        MinorVersion::parse(self.get("cluster").get(CLUSTER_VERSION)?)
    }

    pub fn has_corrupt_alarm(&self) -> bool {
        let mut alarms = self.get("alarm").into_keys();
        alarms.any(|key| Alarm::parse(&key).is_some_and(|a| a.alarm == AlarmKind::Corrupt))
    }

    pub fn clear_alarms(&mut self) {
        self.0.remove("alarm");
    }

    /// The time to live of each lease, in seconds.
    pub fn leases(&self) -> impl Iterator<Item = (LeaseId, i64)> + use<> {
        let leases = self.get("lease").into_values();
        let leases = leases.filter_map(|value| Lease::decode(value.as_slice()).ok());
        leases.map(|lease| (LeaseId(lease.id), lease.ttl_seconds))
    }

    /// The ids of the current and the removed members, in hex.
    pub fn member_ids(&self) -> Vec<Vec<u8>> {
        let (current, removed) = (self.get("members"), self.get("members_removed"));
        current.into_keys().chain(removed.into_keys()).collect()
    }
}
