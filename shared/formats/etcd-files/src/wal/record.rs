// SPDX-License-Identifier: Apache-2.0

//! The protobuf messages that a WAL stores.

use prost::Message;

use super::messages::{ENTRY_NORMAL, RaftRequest};

/// `walpb.Record`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Record {
    #[prost(int64, tag = "1")]
    pub kind: i64,
    #[prost(uint32, tag = "2")]
    pub crc: u32,
    #[prost(bytes = "vec", optional, tag = "3")]
    pub data: Option<Vec<u8>>,
}

/// What a record holds (`wal.go`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    Metadata = 1,
    Entry,
    State,
    Crc,
    Snapshot,
}

impl Record {
    pub fn known_kind(&self) -> Option<RecordKind> {
        use RecordKind::{Crc, Entry, Metadata, Snapshot, State};
        let mut kinds = [Metadata, Entry, State, Crc, Snapshot].into_iter();
        kinds.find(|kind| *kind as i64 == self.kind)
    }
}

/// A `raftpb.Entry` without its type and data.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Entry {
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
}

/// `raftpb.Entry`.
#[derive(Message)]
pub struct FullEntry {
    #[prost(int32, tag = "1")]
    pub kind: i32,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
    #[prost(bytes = "vec", tag = "4")]
    pub data: Vec<u8>,
}

impl FullEntry {
    /// Equal on every member that has the same entry.
    pub fn checksum(&self) -> u32 {
        // Each founding member writes the first member changes itself, and etcd 3.7 omits their request id of 0.
        match self.data.strip_prefix(b"\x08\x00") {
            Some(rest) if self.kind != ENTRY_NORMAL => crc32c::crc32c(rest),
            _ => crc32c::crc32c(&self.data),
        }
    }

    /// `None` for a member change, and for a request of the v2 API, whose field 10 has another type.
    pub fn request(&self) -> Option<RaftRequest> {
        if self.kind != ENTRY_NORMAL {
            return None;
        }
        RaftRequest::decode(self.data.as_slice()).ok()
    }
}

/// `raftpb.HardState`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct State {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(uint64, tag = "2")]
    pub vote: u64,
    #[prost(uint64, tag = "3")]
    pub commit: u64,
}

/// `walpb.Snapshot`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SnapshotRecord {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
}

/// `etcdserverpb.Metadata`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Metadata {
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    #[prost(uint64, tag = "2")]
    pub cluster_id: u64,
}
