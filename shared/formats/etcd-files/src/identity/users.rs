// SPDX-License-Identifier: Apache-2.0

//! Finds the users that have the role `root`, in a database and in the log entries that follow it.

use std::collections::BTreeSet;

use prost::Message;
use serde::{Deserialize, Serialize};

use super::SmallBucket;
use crate::wal::messages::{AuthChange, UserAndRole};

/// The name of both the user and the role that have every permission.
pub const ROOT: &str = "root";

/// `authpb.User`.
#[derive(Message)]
struct User {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, repeated, tag = "3")]
    roles: Vec<String>,
}

/// Returns the users with the role `root` among the records of the bucket `authUsers`.
pub fn root_users(records: &SmallBucket) -> BTreeSet<String> {
    records
        .values()
        .filter_map(|value| User::decode(value.as_slice()).ok())
        .filter(|user| user.roles.iter().any(|role| role == ROOT))
        .map(|user| user.name)
        .collect()
}

/// A request that changes who has every permission. A log does not record whether etcd accepted it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessChange {
    Enable,
    Disable,
    GrantRoot(String),
    /// The role is revoked, or the user is deleted.
    RevokeRoot(String),
}

impl AccessChange {
    pub(crate) fn of(change: &AuthChange) -> Option<Self> {
        let user = |it: &UserAndRole| String::from_utf8_lossy(&it.user).into_owned();
        match change {
            AuthChange::Enable(()) => Some(Self::Enable),
            AuthChange::Disable(()) => Some(Self::Disable),
            AuthChange::GrantRole(it) if it.role == ROOT.as_bytes() => {
                Some(Self::GrantRoot(user(it)))
            }
            AuthChange::RevokeRole(it) if it.role == ROOT.as_bytes() => {
                Some(Self::RevokeRoot(user(it)))
            }
            AuthChange::DeleteUser(it) => Some(Self::RevokeRoot(user(it))),
            _ => None,
        }
    }
}
