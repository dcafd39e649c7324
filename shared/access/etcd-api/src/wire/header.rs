// SPDX-License-Identifier: Apache-2.0

//! The messages that all of etcd's services share.

/// etcdserverpb.ResponseHeader.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Header {
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    #[prost(int64, tag = "3")]
    pub revision: i64,
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}

/// A response of which only the header is needed.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct HeaderOnly {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Empty {}
