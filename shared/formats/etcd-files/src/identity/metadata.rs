// SPDX-License-Identifier: Apache-2.0

//! Decodes the members, versions and raft position from a database's metadata buckets.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::alarm::Alarm;
use super::small_bucket::SmallBucket;
use crate::BOOTSTRAP_TERM;
use crate::layout::Revision;
use crate::mvcc::Compaction;

/// etcd 3.4 records neither the term nor the raft configuration. Only the WAL has the cluster id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub members: Vec<Member>,
    /// The hex ids of permanently removed members.
    pub removed_members: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_version: Option<String>,
    /// The schema version, from etcd 3.6.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_version: Option<String>,
    /// The last raft entry applied to the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consistent_index: Option<u64>,
    /// The term of that entry, from etcd 3.5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The voters and learners, from etcd 3.5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conf_state: Option<ConfState>,
    pub alarms: Vec<Alarm>,
    pub auth_is_enabled: bool,
    /// The users that have the role `root`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub root_users: BTreeSet<String>,
    /// The number of leases.
    pub leases: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The id in hex, as etcd prints it.
    pub id: String,
    /// Empty until the member first starts.
    pub name: String,
    pub peer_urls: Vec<String>,
    pub client_urls: Vec<String>,
    pub is_learner: bool,
}

/// Raft's configuration (`raftpb.ConfState`), ids in hex.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfState {
    pub voters: Vec<String>,
    pub learners: Vec<String>,
}

#[derive(Deserialize)]
struct MemberJson {
    id: u64,
    #[serde(default)]
    name: String,
    #[serde(default, rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    #[serde(default, rename = "clientURLs")]
    client_urls: Option<Vec<String>>,
    #[serde(default, rename = "isLearner")]
    is_learner: bool,
}

#[derive(Deserialize)]
struct ConfStateJson {
    #[serde(default)]
    voters: Option<Vec<u64>>,
    #[serde(default)]
    learners: Option<Vec<u64>>,
}

/// An id as etcd prints it: hex without leading zeros.
pub(crate) fn format_id(id: u64) -> String {
    format!("{id:x}")
}

/// `bucket` returns a bucket's records by name.
pub(crate) fn read_identity<'a>(
    bucket: impl Fn(&str) -> Option<&'a SmallBucket>,
    leases: u64,
) -> (Identity, Compaction) {
    let meta = |name: &str| bucket("meta").and_then(|meta| meta.get(name.as_bytes()));
    let number = |name| {
        let bytes: [u8; 8] = meta(name)?.as_slice().try_into().ok()?;
        Some(u64::from_be_bytes(bytes))
    };
    let printable_text = |bytes: &Vec<u8>| {
        let text = String::from_utf8_lossy(bytes).into_owned();
        (!text.is_empty() && !text.chars().any(char::is_control)).then_some(text)
    };
    let main_revision = |name| {
        meta(name)
            .and_then(|value| Revision::parse_main(value))
            .unwrap_or(0)
    };
    let records = |name: &str| bucket(name).into_iter().flatten();
    let mut identity = Identity {
        members: records("members")
            .filter_map(|(_, value)| Member::parse(value))
            .collect(),
        removed_members: records("members_removed")
            .filter_map(|(id, _)| printable_text(id))
            .collect(),
        cluster_version: bucket("cluster")
            .and_then(|cluster| cluster.get(b"clusterVersion".as_slice()))
            .and_then(printable_text),
        storage_version: meta("storageVersion").and_then(printable_text),
        consistent_index: number("consistent_index"),
        term: number("term"),
        conf_state: meta("confState").and_then(|value| conf_state(value)),
        alarms: records("alarm")
            .filter_map(|(key, _)| Alarm::parse(key))
            .collect(),
        auth_is_enabled: bucket("auth")
            .and_then(|auth| auth.get(b"authEnabled".as_slice()))
            .is_some_and(|value| value.as_slice() == [1]),
        root_users: bucket("authUsers")
            .map(super::root_users)
            .unwrap_or_default(),
        leases,
    };
    // A newer `etcdutl snapshot restore` writes these keys too, and etcd 3.4 then never updates them.
    let is_outdated = match &identity.cluster_version {
        Some(version) => ["3.2.", "3.3.", "3.4."]
            .iter()
            .any(|it| version.starts_with(it)),
        None => identity.term == Some(BOOTSTRAP_TERM) && identity.conf_state.is_none(),
    };
    if is_outdated {
        (identity.term, identity.conf_state) = (None, None);
    }
    let compaction = Compaction {
        finished: main_revision("finishedCompactRev"),
        scheduled: main_revision("scheduledCompactRev"),
    };
    (identity, compaction)
}

impl Member {
    /// Decodes a value of the bucket `members`.
    pub fn parse(value: &[u8]) -> Option<Self> {
        let json: MemberJson = serde_json::from_slice(value).ok()?;
        Some(Self {
            id: format_id(json.id),
            name: json.name,
            peer_urls: json.peer_urls.unwrap_or_default(),
            client_urls: json.client_urls.unwrap_or_default(),
            is_learner: json.is_learner,
        })
    }
}

pub(super) fn conf_state(value: &[u8]) -> Option<ConfState> {
    let json: ConfStateJson = serde_json::from_slice(value).ok()?;
    let ids = |ids: Option<Vec<u64>>| ids.unwrap_or_default().into_iter().map(format_id).collect();
    Some(ConfState {
        voters: ids(json.voters),
        learners: ids(json.learners),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_counts_only_if_etcd_keeps_it_up_to_date() {
        for (version, expected) in [("3.4.0", None), ("", None), ("3.5.0", Some(1))] {
            let meta = SmallBucket::from([(b"term".to_vec(), 1_u64.to_be_bytes().to_vec())]);
            let cluster = SmallBucket::from([(b"clusterVersion".to_vec(), version.into())]);
            let bucket = |name: &str| match name {
                "meta" => Some(&meta),
                "cluster" => Some(&cluster),
                _ => None,
            };
            assert_eq!(read_identity(bucket, 0).0.term, expected, "{version}");
        }
    }
}
