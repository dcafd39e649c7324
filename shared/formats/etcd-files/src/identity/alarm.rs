// SPDX-License-Identifier: Apache-2.0

//! Decodes the alarms that a database stores.

use prost::Message;
use serde::{Deserialize, Serialize};

/// An alarm recorded in the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Alarm {
    #[serde(with = "crate::hex_id")]
    pub member_id: u64,
    pub alarm: AlarmKind,
}

/// The alarms of etcd (`etcdserverpb.AlarmType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum AlarmKind {
    /// The quota is exhausted, so writes are rejected.
    NoSpace,
    /// The members' data differs, so writes are rejected.
    Corrupt,
    /// A kind this program does not know.
    Other,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct AlarmMember {
    #[prost(uint64, tag = "1")]
    member_id: u64,
    #[prost(int32, tag = "2")]
    alarm: i32,
}

impl Alarm {
    /// Decodes the key of a record in the bucket `alarm`.
    pub fn parse(key: &[u8]) -> Option<Self> {
        let member = AlarmMember::decode(key).ok()?;
        Some(Self::from_wire(member.member_id, member.alarm))
    }

    /// `kind` is the number of an `etcdserverpb.AlarmType`.
    pub fn from_wire(member_id: u64, kind: i32) -> Self {
        let alarm = match kind {
            1 => AlarmKind::NoSpace,
            2 => AlarmKind::Corrupt,
            _ => AlarmKind::Other,
        };
        Self { member_id, alarm }
    }
}
