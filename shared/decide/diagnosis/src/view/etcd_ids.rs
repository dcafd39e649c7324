// SPDX-License-Identifier: Apache-2.0

//! The ids that a start with `--initial-cluster-state=new` creates, recomputed from flags.
//!
//! Member id = first 8 bytes (big endian) of the SHA-1 over the sorted peer URLs, concatenated,
//! and the cluster token; cluster id = the same over the sorted member ids as 8 big-endian bytes
//! each (server/etcdserver/api/membership/member.go computeMemberID, cluster.go genID). Names are
//! not part of it. `member add` mixes in the time, so ids of added members cannot be recomputed.

use std::collections::BTreeMap;

use model::{ClusterId, EtcdConfig, MemberId};
use sha1::{Digest, Sha1};

/// The ids that a process's flags would produce with an empty data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootstrapIds {
    pub cluster: ClusterId,
    /// Id of the process's own member; `None` where its name is not in the list.
    pub member: Option<MemberId>,
    /// Name and id of every member in the flags' list.
    pub members: Vec<(String, MemberId)>,
    pub token: String,
}

/// `--initial-cluster` as name → peer URLs; a name may be given several times, one URL each.
pub fn parse_initial_cluster(text: &str) -> BTreeMap<String, Vec<String>> {
    let mut members: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for part in text.split(',') {
        if let Some((name, url)) = part.trim().split_once('=') {
            let urls = members.entry(name.to_owned()).or_default();
            urls.push(url.trim().to_owned());
        }
    }
    members
}

/// Computes a cluster's id from the ids of its initial members.
pub fn cluster_id(members: impl IntoIterator<Item = MemberId>) -> ClusterId {
    let mut ids: Vec<_> = members.into_iter().collect();
    ids.sort_unstable();
    let bytes = Vec::from_iter(ids.iter().flat_map(|id| id.0.to_be_bytes()));
    ClusterId(sha1_prefix(&bytes))
}

/// The ids that a `new` start with these flags creates; `None` without `--initial-cluster`.
pub fn bootstrap_ids(config: &EtcdConfig) -> Option<BootstrapIds> {
    let list = parse_initial_cluster(config.get("initial-cluster")?);
    if list.is_empty() {
        return None;
    }
    let token = config.cluster_token();
    let mut members = Vec::new();
    for (name, mut urls) in list {
        urls.sort();
        let id = sha1_prefix((urls.concat() + token).as_bytes());
        members.push((name, MemberId(id)));
    }
    let own_name = config.name();
    let own_entry = members.iter().find(|(name, _)| name == own_name);
    Some(BootstrapIds {
        cluster: cluster_id(members.iter().map(|(_, id)| *id)),
        member: own_entry.map(|(_, id)| *id),
        members,
        token: token.to_owned(),
    })
}

fn sha1_prefix(bytes: &[u8]) -> u64 {
    Sha1::digest(bytes)
        .iter()
        .take(8)
        .fold(0, |value, byte| value << 8 | u64::from(*byte))
}
