// SPDX-License-Identifier: Apache-2.0
//! The member list, as the v2 store, the log and the database record it.

use std::collections::{BTreeMap, BTreeSet};

use incidents::script::Release;
use prost::Message;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha1::{Digest as _, Sha1};

use super::wal::{CONF_CHANGE, ConfState, Entry};

pub const ADD_VOTER: i32 = 0;
pub const REMOVE: i32 = 1;
pub const ADD_LEARNER: i32 = 3;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    pub id: u64,
    #[serde(rename = "peerURLs")]
    pub peer_urls: Vec<String>,
    #[serde(rename = "isLearner", skip_serializing_if = "std::ops::Not::not")]
    pub is_learner: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(rename = "clientURLs", skip_serializing_if = "Vec::is_empty")]
    pub client_urls: Vec<String>,
    #[serde(rename = "isPromote", skip_serializing_if = "std::ops::Not::not")]
    pub is_promotion: bool,
}

#[derive(Message)]
pub struct ConfChange {
    #[prost(uint64, required, tag = "1")]
    pub request: u64,
    #[prost(int32, required, tag = "2")]
    pub kind: i32,
    #[prost(uint64, required, tag = "3")]
    pub member: u64,
    /// A [`Member`] as JSON.
    #[prost(bytes = "vec", tag = "4")]
    pub context: Vec<u8>,
}

impl ConfChange {
    pub fn adding(member: &Member) -> Self {
        Self {
            request: 0,
            kind: if member.is_learner {
                ADD_LEARNER
            } else {
                ADD_VOTER
            },
            member: member.id,
            context: serde_json::to_vec(member).unwrap(),
        }
    }

    pub fn removing(member: u64) -> Self {
        Self {
            kind: REMOVE,
            member,
            ..Self::default()
        }
    }

    pub fn entry(&self, term: u64, index: u64) -> Entry {
        Entry {
            kind: CONF_CHANGE,
            term,
            index,
            data: self.encode_to_vec(),
        }
    }
}

#[derive(Clone, Default)]
pub struct Membership {
    pub members: BTreeMap<u64, Member>,
    pub removed: BTreeSet<u64>,
    pub version: Option<String>,
}

pub fn hashed_id(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(*Sha1::digest(bytes).first_chunk().unwrap())
}

impl Membership {
    /// Derives the ids from `--initial-cluster`, as etcd does.
    pub fn initial(list: &str, token: &str) -> Self {
        let mut membership = Self::default();
        for (name, url) in list.split(',').filter_map(|it| it.split_once('=')) {
            let member = Member {
                id: hashed_id(format!("{url}{token}").as_bytes()),
                peer_urls: vec![url.to_owned()],
                name: name.to_owned(),
                ..Member::default()
            };
            membership.members.insert(member.id, member);
        }
        membership
    }

    pub fn derived_cluster_id(&self) -> u64 {
        hashed_id(&Vec::from_iter(
            self.members.keys().flat_map(|id| id.to_be_bytes()),
        ))
    }

    /// The entries with which the log of a new cluster begins.
    pub fn bootstrap_entries(&self, release: Release) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (member, index) in self.members.values().zip(1..) {
            let mut entry = ConfChange::adding(member).entry(1, index);
            // Its protobuf library omits the request id, which is not set.
            if release == Release::V3_7 {
                entry.data.drain(..2);
            }
            entries.push(entry);
        }
        entries
    }

    pub fn named(&self, name: &str) -> Option<&Member> {
        self.members.values().find(|member| member.name == name)
    }

    pub fn voters(&self) -> Vec<u64> {
        self.conf_state().voters
    }

    pub fn quorum(&self) -> usize {
        self.voters().len() / 2 + 1
    }

    pub fn conf_state(&self) -> ConfState {
        let ids = self.members.keys();
        let (learners, voters) = ids.partition(|id| self.members[id].is_learner);
        ConfState { voters, learners }
    }

    pub fn to_v2_store(&self) -> Vec<u8> {
        let leaf = |value: Value| json!({"Value": value.to_string()});
        let (mut members, mut removed) = (json!({}), json!({}));
        for (id, member) in &self.members {
            let raft = json!({"peerURLs": member.peer_urls, "isLearner": member.is_learner});
            let published = json!({"name": member.name, "clientURLs": member.client_urls});
            members[format!("{id:x}")] =
                json!({"Children": {"raftAttributes": leaf(raft), "attributes": leaf(published)}});
        }
        for id in &self.removed {
            removed[format!("{id:x}")] = json!({"Value": ""});
        }
        let mut cluster =
            json!({"members": {"Children": members}, "removed_members": {"Children": removed}});
        if let Some(version) = &self.version {
            cluster["version"] = json!({"Value": version});
        }
        let store = json!({"Root": {"Children": {"0": {"Children": cluster}}}});
        store.to_string().into_bytes()
    }

    pub fn from_v2_store(bytes: &[u8]) -> Self {
        let store: Value = serde_json::from_slice(bytes).unwrap();
        let cluster = &store["Root"]["Children"]["0"]["Children"];
        let children = |name: &str| {
            let nodes = cluster[name]["Children"].as_object().unwrap().iter();
            nodes.map(|(id, node)| (u64::from_str_radix(id, 16).unwrap(), node))
        };
        let mut members = BTreeMap::new();
        for (id, node) in children("members") {
            let [raft, published] = ["raftAttributes", "attributes"].map(|name| {
                let text = node["Children"][name]["Value"].as_str().unwrap();
                serde_json::from_str::<Member>(text).unwrap()
            });
            let member = Member {
                id,
                name: published.name,
                client_urls: published.client_urls,
                ..raft
            };
            members.insert(id, member);
        }
        Self {
            members,
            removed: children("removed_members").map(|(id, _)| id).collect(),
            version: cluster["version"]["Value"].as_str().map(str::to_owned),
        }
    }
}
