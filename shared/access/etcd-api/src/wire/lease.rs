// SPDX-License-Identifier: Apache-2.0

//! The messages of etcd's Lease service.

use super::Header;

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct LeaseGrantRequest {
    #[prost(int64, tag = "1")]
    pub ttl_seconds: i64,
    /// With 0, the server chooses the id.
    #[prost(int64, tag = "2")]
    pub id: i64,
}

/// etcdserverpb.LeaseGrantResponse; LeaseKeepAliveResponse has the same first three fields.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LeaseResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    #[prost(int64, tag = "2")]
    pub id: i64,
    /// 0 or less means that the lease has expired.
    #[prost(int64, tag = "3")]
    pub ttl_seconds: i64,
    /// Set only by a failed grant.
    #[prost(string, tag = "4")]
    pub error: String,
}

/// A request that names one lease: revoke and keep-alive.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct LeaseIdRequest {
    #[prost(int64, tag = "1")]
    pub id: i64,
}
