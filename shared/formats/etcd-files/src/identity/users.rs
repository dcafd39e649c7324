// SPDX-License-Identifier: Apache-2.0

//! Finds the users that have the role `root`, in a database and in the log entries that follow it.

use std::collections::BTreeSet;

use prost::Message;
use serde::{Deserialize, Serialize};

use super::SmallBucket;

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

/// The fields of `etcdserverpb.InternalRaftRequest` that make an [`AccessChange`].
#[derive(Message)]
struct Request {
    #[prost(message, optional, tag = "1000")]
    enable: Option<()>,
    #[prost(message, optional, tag = "1011")]
    disable: Option<()>,
    #[prost(message, optional, tag = "1101")]
    delete_user: Option<UserAndRole>,
    #[prost(message, optional, tag = "1104")]
    grant_role: Option<UserAndRole>,
    #[prost(message, optional, tag = "1105")]
    revoke_role: Option<UserAndRole>,
}

#[derive(PartialEq, Message)]
struct UserAndRole {
    #[prost(string, tag = "1")]
    user: String,
    #[prost(string, tag = "2")]
    role: String,
}

impl AccessChange {
    /// Decodes the data of a normal log entry.
    pub(crate) fn parse(data: &[u8]) -> Option<Self> {
        let request = Request::decode(data).ok()?;
        let is_root = |change: &UserAndRole| change.role == ROOT;
        if let Some(grant) = request.grant_role.filter(is_root) {
            Some(Self::GrantRoot(grant.user))
        } else if let Some(loss) = request.revoke_role.filter(is_root).or(request.delete_user) {
            Some(Self::RevokeRoot(loss.user))
        } else if request.enable.is_some() {
            Some(Self::Enable)
        } else {
            request.disable.map(|()| Self::Disable)
        }
    }
}
