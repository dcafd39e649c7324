// SPDX-License-Identifier: Apache-2.0

//! What a member's files still hold of deleted objects. On a node, only the selected objects are sent.

mod clock;
mod copies;
mod sealed;
mod search;

use std::collections::BTreeMap;

pub use etcd_files::deleted::{End, Life, Version};
use serde::{Deserialize, Serialize};

use crate::extract::{from_base64, to_base64};
use crate::{ObjectKey, Selection};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Search {
    /// The selected objects that the log has deleted, with what may have gone together with them.
    Deleted {
        selection: Selection,
        /// In seconds since 1970.
        since: Option<i64>,
    },
    /// The copies of these keys of etcd in the database, each up to a revision.
    Copies(BTreeMap<String, i64>),
    /// Only how far the log reaches.
    Reach,
}

/// It holds Secrets, so it has no `Debug`.
#[derive(Default, Serialize, Deserialize)]
pub struct Remains {
    /// The UID of the namespace kube-system.
    pub cluster: Option<String>,
    pub log: Option<Reach>,
    pub objects: Vec<Trace>,
    /// By their key in etcd.
    pub copies: BTreeMap<String, Vec<Copy>>,
    /// When the entries that the traces name were written, in seconds since 1970.
    pub times: BTreeMap<u64, i64>,
    /// Why objects may be missing.
    pub limits: Vec<String>,
    /// The namespace kube-system, if it is encrypted. No key reaches a node, so [`Remains::unseal`] reads it.
    pub sealed_cluster: Option<(String, Value)>,
    /// If Leases are encrypted, the renewals that date the traces. Each has its index and its key in etcd.
    pub sealed_renewals: Vec<(u64, String, Value)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach {
    pub first_index: u64,
    pub last_index: u64,
    /// Every later revision was written within the log.
    pub revision: Option<i64>,
    /// In seconds since 1970.
    pub time: Option<i64>,
}

#[derive(Serialize, Deserialize)]
pub struct Trace {
    pub key: ObjectKey,
    pub etcd_key: String,
    /// The oldest comes first.
    pub lives: Vec<Life<Value>>,
}

/// A record in a page of a database.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Copy {
    pub revision: i64,
    pub value: Value,
}

/// As etcd stores it, so it may be encrypted.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Value(
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")] pub Vec<u8>,
);

impl Trace {
    /// The highest revision whose value the log lacks.
    pub fn missing_revision(&self) -> Option<i64> {
        let versions = self.lives.iter().flat_map(|it| &it.versions);
        versions
            .filter(|it| it.value.is_none())
            .map(|it| it.revision.unwrap_or(i64::MAX))
            .max()
    }
}
