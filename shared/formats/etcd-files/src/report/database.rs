// SPDX-License-Identifier: Apache-2.0

//! The report on one database or snapshot.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::fault::{Fault, Verdict};
use crate::identity::Identity;
use crate::meta_pages::MetaPage;
use crate::mvcc::{HashOutcome, KeyContent, Resource};
use crate::snapshot::Trailer;

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DbReport {
    pub verdict: Verdict,
    /// The file's size, including any trailer.
    pub file_bytes: u64,
    /// The sha256 that `etcdctl snapshot save` puts at the end, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trailer: Option<Trailer>,
    pub meta_pages: Vec<MetaPage>,
    /// The state at the newest valid meta page, or `None` if neither is valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<DbState>,
    /// The faults in the order in which etcd would reach them. The list is capped, unlike `fault_counts`.
    pub faults: Vec<Fault>,
    pub fault_counts: BTreeMap<String, u64>,
    /// The data that the damage makes unreachable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost: Option<LostData>,
    /// The state before the last commit, which is checked only if the newest is damaged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub older_state: Option<OlderState>,
    /// Whether the file changed during the check, which suggests that etcd is running.
    pub changed_while_read: bool,
    /// Whether the file is usable for `etcdutl snapshot restore`.
    pub can_be_restored_from: bool,
}

impl DbReport {
    /// Adds a fault that was found after the pages were checked, and updates the verdict.
    pub(crate) fn add_fault(&mut self, fault: Fault) {
        let name = fault.kind.name().to_owned();
        *self.fault_counts.entry(name).or_default() += 1;
        self.faults.push(fault);
        self.update_verdict();
    }

    pub(crate) fn update_verdict(&mut self) {
        self.verdict =
            Verdict::from_worst_severity(self.faults.iter().map(|fault| fault.severity).max());
        // Pages that were read at different times can disagree even in a sound file.
        if self.changed_while_read {
            self.verdict = Verdict::Unknown;
        }
        self.can_be_restored_from =
            matches!(self.verdict, Verdict::Sound | Verdict::Warning) && self.state.is_some();
    }
}

/// The database's state at one meta page.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DbState {
    pub txid: u64,
    pub sizes: Sizes,
    /// The buckets in key order.
    pub buckets: Vec<BucketUse>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<KeyContent>,
    /// The hash that `etcdctl endpoint hashkv` would report.
    pub hash_kv: HashOutcome,
    /// The hash `etcdutl snapshot status` prints; missing when the file is damaged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_status_hash: Option<u32>,
    pub identity: Identity,
}

/// How the space is used, in the terms of `etcdctl endpoint status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Sizes {
    pub page_bytes: u64,
    /// `dbSize`: pages up to the high-water mark.
    pub db_bytes: u64,
    /// `dbSizeInUse`: pages in use.
    pub in_use_bytes: u64,
    pub free_pages: u64,
}

impl Sizes {
    pub fn free_percent(&self) -> f64 {
        if self.db_bytes == 0 {
            return 0.0;
        }
        (self.db_bytes.saturating_sub(self.in_use_bytes)) as f64 * 100.0 / self.db_bytes as f64
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct BucketUse {
    pub name: String,
    pub records: u64,
    pub key_bytes: u64,
    pub value_bytes: u64,
    pub branch_pages: u64,
    pub leaf_pages: u64,
    pub overflow_pages: u64,
    /// Whether the bucket is stored within its parent's page.
    pub is_inline: bool,
}

/// The data that is known to be unreachable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LostData {
    /// The number of unreachable subtrees of the bucket `key`.
    pub lost_ranges: u64,
    /// Other buckets with lost parts.
    pub other_buckets: Vec<String>,
    /// The number of revisions in the lost ranges that were found in damaged or unused pages.
    pub found_revisions: u64,
    /// The number of distinct keys among those revisions, up to a limit.
    pub found_keys: u64,
    /// How many of `found_keys` lost only history: either a newer revision is readable, or the newest lost
    /// revision is a deletion.
    pub history_only_keys: u64,
    /// The Kubernetes keys that lost their current value, by resource, largest count first.
    pub resources: Vec<LostResource>,
    /// A sample of the keys outside Kubernetes that lost their current value.
    pub other_keys: Vec<String>,
}

/// Objects of one resource that are reachable only through broken pages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LostResource {
    /// The resource as `kubectl get` takes it.
    pub resource: String,
    pub objects: u64,
    pub examples: Vec<Resource>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OlderState {
    pub txid: u64,
    pub is_sound: bool,
    pub current_revision: i64,
    /// The last raft entry applied to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consistent_index: Option<u64>,
}
