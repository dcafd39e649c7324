// SPDX-License-Identifier: Apache-2.0

//! The protobuf requests in a WAL's entries, with only the fields and enum values that this project reads.

use prost::{Message, Oneof};

pub const ENTRY_NORMAL: i32 = 0;
pub const COMPARE_EQUAL: i32 = 0;
pub const COMPARE_MOD_REVISION: i32 = 2;
pub const ALARM_GET: i32 = 0;
pub const ALARM_ACTIVATE: i32 = 1;
pub const ALARM_DEACTIVATE: i32 = 2;

/// `etcdserverpb.InternalRaftRequest`.
#[derive(Message)]
pub struct RaftRequest {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(message, optional, boxed, tag = "4")]
    pub put: Option<Box<Put>>,
    #[prost(message, optional, boxed, tag = "5")]
    pub delete: Option<Box<Delete>>,
    #[prost(message, optional, boxed, tag = "6")]
    pub transaction: Option<Box<Transaction>>,
    #[prost(message, optional, tag = "7")]
    pub compaction: Option<Compaction>,
    #[prost(message, optional, tag = "8")]
    pub grant: Option<Grant>,
    #[prost(message, optional, tag = "9")]
    pub revocation: Option<Revocation>,
    #[prost(message, optional, tag = "10")]
    pub alarm: Option<Alarm>,
    #[prost(
        oneof = "AuthChange",
        tags = "1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204"
    )]
    pub auth: Option<AuthChange>,
    #[prost(message, optional, tag = "100")]
    pub header: Option<Header>,
    #[prost(message, optional, tag = "1012")]
    pub login: Option<()>,
    /// `membershippb.ClusterVersionSetRequest`, which has the encoding of wrapped bytes.
    #[prost(message, optional, tag = "1300")]
    pub cluster_version: Option<Vec<u8>>,
    #[prost(message, optional, tag = "1301")]
    pub member_attributes: Option<MemberAttributes>,
}

/// `etcdserverpb.RequestHeader`. Names are bytes, because etcd accepts any.
#[derive(Message)]
pub struct Header {
    #[prost(bytes = "vec", tag = "2")]
    pub user: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub auth_revision: u64,
}

/// `membershippb.ClusterMemberAttrSetRequest`.
#[derive(Message)]
pub struct MemberAttributes {
    #[prost(uint64, tag = "1")]
    pub member_id: u64,
}

#[derive(PartialEq, Message)]
pub struct UserAndRole {
    #[prost(bytes = "vec", tag = "1")]
    pub user: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub role: Vec<u8>,
}

/// The requests that change users, roles or whether authentication is enabled.
#[derive(PartialEq, Oneof)]
pub enum AuthChange {
    #[prost(message, tag = "1000")]
    Enable(()),
    #[prost(message, tag = "1011")]
    Disable(()),
    #[prost(message, tag = "1100")]
    AddUser(NewUser),
    #[prost(message, tag = "1101")]
    DeleteUser(UserAndRole),
    #[prost(message, tag = "1103")]
    ChangePassword(NewPassword),
    #[prost(message, tag = "1104")]
    GrantRole(UserAndRole),
    #[prost(message, tag = "1105")]
    RevokeRole(UserAndRole),
    #[prost(message, tag = "1200")]
    AddRole(()),
    #[prost(message, tag = "1201")]
    DeleteRole(()),
    #[prost(message, tag = "1203")]
    GrantPermission(()),
    #[prost(message, tag = "1204")]
    RevokePermission(()),
}

impl AuthChange {
    /// Whether the request sets a password by its hash, which is all that etcd 3.5 and later write to the
    /// WAL. etcd 3.4 ignores the hash, so it would store an empty password if it replayed the request.
    pub fn has_hashed_password(&self) -> bool {
        match self {
            Self::AddUser(NewUser { hash }) | Self::ChangePassword(NewPassword { hash }) => {
                !hash.is_empty()
            }
            _ => false,
        }
    }
}

/// `etcdserverpb.AuthUserAddRequest`.
#[derive(PartialEq, Message)]
pub struct NewUser {
    #[prost(bytes = "vec", tag = "4")]
    hash: Vec<u8>,
}

/// `etcdserverpb.AuthUserChangePasswordRequest`.
#[derive(PartialEq, Message)]
pub struct NewPassword {
    #[prost(bytes = "vec", tag = "3")]
    hash: Vec<u8>,
}

/// `etcdserverpb.CompactionRequest`.
#[derive(Message)]
pub struct Compaction {
    #[prost(int64, tag = "1")]
    pub revision: i64,
}

/// `etcdserverpb.LeaseGrantRequest`.
#[derive(Message)]
pub struct Grant {
    #[prost(int64, tag = "1")]
    pub ttl_seconds: i64,
    #[prost(int64, tag = "2")]
    pub lease: i64,
}

/// `etcdserverpb.LeaseRevokeRequest`.
#[derive(Message)]
pub struct Revocation {
    #[prost(int64, tag = "1")]
    pub lease: i64,
}

/// `etcdserverpb.RequestOp`.
#[derive(Message)]
pub struct Operation {
    #[prost(message, optional, boxed, tag = "2")]
    pub put: Option<Box<Put>>,
    #[prost(message, optional, boxed, tag = "3")]
    pub delete: Option<Box<Delete>>,
    #[prost(message, optional, boxed, tag = "4")]
    pub transaction: Option<Box<Transaction>>,
}

/// `etcdserverpb.PutRequest`.
#[derive(Message)]
pub struct Put {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
    #[prost(int64, tag = "3")]
    pub lease: i64,
    #[prost(bool, tag = "4")]
    pub returns_previous: bool,
    #[prost(bool, tag = "5")]
    pub keeps_value: bool,
    #[prost(bool, tag = "6")]
    pub keeps_lease: bool,
}

/// `etcdserverpb.DeleteRangeRequest`.
#[derive(Message)]
pub struct Delete {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
}

/// `etcdserverpb.TxnRequest`.
#[derive(Message)]
pub struct Transaction {
    #[prost(message, repeated, tag = "1")]
    pub compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub success: Vec<Operation>,
    #[prost(message, repeated, tag = "3")]
    pub failure: Vec<Operation>,
}

/// `etcdserverpb.Compare`.
#[derive(Message)]
pub struct Compare {
    /// The operator, such as [`COMPARE_EQUAL`].
    #[prost(int32, tag = "1")]
    pub result: i32,
    #[prost(int32, tag = "2")]
    pub target: i32,
    #[prost(bytes = "vec", tag = "3")]
    pub key: Vec<u8>,
    #[prost(int64, tag = "4")]
    pub version: i64,
    #[prost(int64, tag = "5")]
    pub create_revision: i64,
    /// etcd's `mod_revision`, which is compared if `target` is [`COMPARE_MOD_REVISION`].
    #[prost(int64, tag = "6")]
    pub revision: i64,
    #[prost(bytes = "vec", tag = "64")]
    pub range_end: Vec<u8>,
}

/// `etcdserverpb.AlarmRequest`.
#[derive(Message)]
pub struct Alarm {
    #[prost(int32, tag = "1")]
    pub action: i32,
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    #[prost(int32, tag = "3")]
    pub kind: i32,
}
