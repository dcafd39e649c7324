// SPDX-License-Identifier: Apache-2.0

//! Reads the member and cluster IDs from the metadata record at the start of each WAL segment.
//!
//! A frame is 8 little-endian bytes (the record length in the low 56 bits, padding in the top byte) and
//! a `walpb.Record`. The metadata record (type 1) holds `etcdserverpb.Metadata`
//! (server/storage/wal/encoder.go, decoder.go; server/etcdserver/raft.go).

use diagnosis::model::{ClusterId, MemberId, WalIdentity};
use prost::Message as _;

const METADATA_KIND: i64 = 1;
/// In an intact segment, the metadata is one of the first records.
const MAX_RECORDS: usize = 8;

#[derive(Clone, PartialEq, prost::Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(uint32, tag = "2")]
    crc: u32,
    #[prost(bytes = "vec", tag = "3")]
    data: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Metadata {
    #[prost(uint64, tag = "1")]
    node_id: u64,
    #[prost(uint64, tag = "2")]
    cluster_id: u64,
}

/// Returns `None` if the first bytes of a segment contain no metadata.
pub fn parse(mut bytes: &[u8]) -> Option<WalIdentity> {
    for _ in 0..MAX_RECORDS {
        let (head, rest) = bytes.split_first_chunk::<8>()?;
        let length_field = u64::from_le_bytes(*head);
        let length = usize::try_from(length_field & ((1 << 56) - 1)).ok()?;
        // The top bit indicates padding, and the three low bits of the top byte give its length.
        let padding = if length_field >> 63 == 1 {
            usize::try_from((length_field >> 56) & 0b111).ok()?
        } else {
            0
        };
        let record = Record::decode(rest.get(..length)?).ok()?;
        if record.kind == METADATA_KIND {
            let metadata = Metadata::decode(record.data.as_slice()).ok()?;
            return Some(WalIdentity {
                member: MemberId(metadata.node_id),
                cluster: ClusterId(metadata.cluster_id),
            });
        }
        bytes = rest.get(length.checked_add(padding)?..)?;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(record: &Record) -> Vec<u8> {
        let body = record.encode_to_vec();
        let padding = (8 - body.len() % 8) % 8;
        let mut length_field = body.len() as u64;
        if padding > 0 {
            length_field |= (0x80 | padding as u64) << 56;
        }
        let mut bytes = length_field.to_le_bytes().to_vec();
        bytes.extend(body);
        bytes.extend(vec![0; padding]);
        bytes
    }

    #[test]
    fn the_metadata_after_the_crc_record_is_read_and_garbage_is_not() {
        let metadata = Metadata {
            node_id: 0xa1,
            cluster_id: 0xc1,
        };
        let record = |kind, data| Record { kind, crc: 7, data };
        let mut bytes = frame(&record(4, Vec::new()));
        bytes.extend(frame(&record(1, metadata.encode_to_vec())));
        let identity = parse(&bytes).unwrap();
        assert_eq!((identity.member.0, identity.cluster.0), (0xa1, 0xc1));
        for length in 0..bytes.len() {
            let _ = parse(&bytes[..length]);
        }
        assert_eq!(parse(&[0; 64]), None);
        assert_eq!(parse(&[0xff; 64]), None);
    }
}
