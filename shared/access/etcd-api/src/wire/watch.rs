// SPDX-License-Identifier: Apache-2.0

//! The messages of etcd's Watch service.

use prost::Message as _;

use super::KeyValue;

#[derive(Clone, PartialEq, prost::Message)]
pub struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    pub create: Option<WatchCreateRequest>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct WatchCreateRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    #[prost(int64, tag = "3")]
    pub start_revision: i64,
    /// Split large responses.
    #[prost(bool, tag = "8")]
    pub fragment: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct WatchResponse {
    /// Set if the start revision has been compacted.
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<Event>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Event {
    /// The key's version is 0 after a deletion.
    #[prost(message, optional, tag = "2")]
    pub kv: Option<KeyValue>,
}

impl WatchResponse {
    /// Removes and decodes the complete fields at the start of `buffer`. etcdctl prints responses without
    /// a separator, which protobuf reads as one long message.
    pub fn take_from(buffer: &mut Vec<u8>) -> Result<Self, prost::DecodeError> {
        /// Skips one field, which starts with a tag byte and a varint. Returns `None` if it is incomplete.
        fn after_field(bytes: &[u8]) -> Option<&[u8]> {
            let (tag, mut rest) = bytes.split_first()?;
            let number = prost::decode_length_delimiter(&mut rest).ok()?;
            // The low three bits are the wire type. In type 2, the number is the length of a payload.
            let payload_bytes = if tag & 0b111 == 2 { number } else { 0 };
            rest.get(payload_bytes..)
        }
        let mut rest = buffer.as_slice();
        while let Some(next) = after_field(rest) {
            rest = next;
        }
        let complete = buffer.len() - rest.len();
        Self::decode(buffer.drain(..complete).as_slice())
    }
}
