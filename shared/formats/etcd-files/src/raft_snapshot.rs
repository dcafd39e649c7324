// SPDX-License-Identifier: Apache-2.0

//! Checks raft snapshot files (`*.snap`) and reads their metadata.

use std::io;
use std::ops::Range;

use prost::Message;
use serde::Serialize;

use super::fault::{FileFault, FileFaultKind};
use super::identity::ConfState;
use super::read_ahead::ReadAheadBuffer;
use super::source::Source;

const HASH_CHUNK_BYTES: u64 = 1024 * 1024;
/// A message with more fields than this is invalid. Real ones have two.
const MAX_FIELDS: usize = 64;
/// Real metadata has a few hundred bytes.
const MAX_METADATA_BYTES: u64 = 1024 * 1024;

/// A raft snapshot `member/snap/<term>-<index>.snap`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RaftSnapshot {
    pub name: String,
    /// The index of the last entry that the snapshot covers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// The term of that entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The voters and learners at that entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conf_state: Option<ConfState>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<FileFault>,
}

/// `raftpb.ConfState`.
#[derive(Clone, PartialEq, Eq, Message)]
struct ConfStateMessage {
    #[prost(uint64, repeated, packed = "false", tag = "1")]
    voters: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "2")]
    learners: Vec<u64>,
}

/// `raftpb.SnapshotMetadata`.
#[derive(Clone, PartialEq, Eq, Message)]
struct Metadata {
    #[prost(message, optional, tag = "1")]
    conf_state: Option<ConfStateMessage>,
    #[prost(uint64, tag = "2")]
    index: u64,
    #[prost(uint64, tag = "3")]
    term: u64,
}

/// The value of a protobuf field. A byte string is not read, but only located in the file.
enum Field {
    Varint(u64),
    Bytes(Range<u64>),
}

/// Checks the raft snapshot `name` and reads its metadata, but does not decode its v2 store. The file is a
/// `snappb.Snapshot{crc, data}`, whose `data` is a `raftpb.Snapshot{data, metadata}`.
pub(crate) fn read_snapshot(name: &str, source: &dyn Source) -> RaftSnapshot {
    let fault = match read_metadata(source) {
        Ok(ReadOutcome::Sound(metadata)) => return RaftSnapshot::from_metadata(name, metadata),
        Ok(ReadOutcome::CrcMismatch { stored, computed }) => {
            FileFault::new(FileFaultKind::SnapshotCrc { stored, computed }).with_messages(&[
                "snap: crc mismatch",
                "crc mismatch",
                "failed to read a snap file",
            ])
        }
        Ok(ReadOutcome::Broken(why)) => {
            FileFault::new(FileFaultKind::SnapshotBroken { why: why.into() }).with_messages(&[
                "failed to read a snap file",
                "snap: empty snapshot",
                "unexpected EOF",
            ])
        }
        Err(error) => FileFault::unreadable(name, error),
    };
    RaftSnapshot::unusable(name, fault)
}

impl RaftSnapshot {
    fn from_metadata(name: &str, metadata: Metadata) -> Self {
        let (term, index) = (metadata.term, metadata.index);
        let conf = metadata.conf_state.unwrap_or_default();
        let ids = |ids: Vec<u64>| ids.into_iter().map(|id| format!("{id:x}")).collect();
        let is_misnamed = name != format!("{term:016x}-{index:016x}.snap");
        let kind = FileFaultKind::SnapshotName { index, term };
        Self {
            name: name.to_owned(),
            index: Some(index),
            term: Some(term),
            conf_state: Some(ConfState {
                voters: ids(conf.voters),
                learners: ids(conf.learners),
            }),
            fault: is_misnamed.then(|| FileFault::new(kind).in_file(name)),
        }
    }

    pub(crate) fn unusable(name: &str, fault: FileFault) -> Self {
        Self {
            name: name.to_owned(),
            index: None,
            term: None,
            conf_state: None,
            fault: Some(fault.in_file(name)),
        }
    }
}

enum ReadOutcome {
    Sound(Metadata),
    CrcMismatch { stored: u32, computed: u32 },
    Broken(&'static str),
}

/// Verifies the CRC in the outer `snappb.Snapshot`, and decodes the inner message's metadata.
fn read_metadata(source: &dyn Source) -> io::Result<ReadOutcome> {
    let mut reader = ReadAheadBuffer::new(source);
    if source.is_empty() {
        return Ok(ReadOutcome::Broken("it is empty"));
    }
    let Some(outer) = fields(&mut reader, 0..source.len())? else {
        return Ok(ReadOutcome::Broken("it is not a protobuf message"));
    };
    let mut stored = None;
    let mut data = None;
    for (number, field) in outer {
        match (number, field) {
            (1, Field::Varint(crc)) => stored = u32::try_from(crc).ok(),
            (2, Field::Bytes(range)) => data = Some(range),
            _ => {}
        }
    }
    let (Some(stored), Some(data)) = (stored, data) else {
        return Ok(ReadOutcome::Broken("checksum or data is missing"));
    };
    let mut computed = 0;
    for offset in data.clone().step_by(HASH_CHUNK_BYTES as usize) {
        let chunk_bytes = HASH_CHUNK_BYTES.min(data.end - offset) as usize;
        computed = crc32c::crc32c_append(computed, reader.read(offset, chunk_bytes)?);
    }
    if computed != stored {
        return Ok(ReadOutcome::CrcMismatch { stored, computed });
    }
    let Some(inner) = fields(&mut reader, data)? else {
        return Ok(ReadOutcome::Broken("its content is not a protobuf message"));
    };
    for (number, field) in inner {
        // The metadata is field 2 of `raftpb.Snapshot`.
        if let (2, Field::Bytes(Range { start, end })) = (number, field)
            && end - start <= MAX_METADATA_BYTES
        {
            let part = reader.read(start, (end - start) as usize)?;
            return Ok(Metadata::decode(part).map_or(
                ReadOutcome::Broken("its metadata cannot be decoded"),
                ReadOutcome::Sound,
            ));
        }
    }
    Ok(ReadOutcome::Broken("its metadata is missing"))
}

/// The serialized v2 store inside a raft snapshot, unless it is missing or larger than `limit`.
pub(crate) fn read_v2_store(source: &dyn Source, limit: u64) -> Option<Vec<u8>> {
    let mut reader = ReadAheadBuffer::new(source);
    let mut find_bytes_field = |wanted: u64, message: Range<u64>| {
        let fields = fields(&mut reader, message).ok()??;
        fields.into_iter().find_map(|(number, field)| match field {
            Field::Bytes(range) if number == wanted => Some(range),
            _ => None,
        })
    };
    // The store is field 1 of `raftpb.Snapshot`, which is field 2 of `snappb.Snapshot`.
    let inner = find_bytes_field(2, 0..source.len())?;
    let Range { start, end } = find_bytes_field(1, inner)?;
    if end - start > limit {
        return None;
    }
    let mut store = vec![0; usize::try_from(end - start).ok()?];
    source.read_exact_at(start, &mut store).ok()?;
    Some(store)
}

/// Returns the fields of the message in this byte range with their field numbers, or `None` if it is invalid.
fn fields(
    reader: &mut ReadAheadBuffer<'_>,
    message: Range<u64>,
) -> io::Result<Option<Vec<(u64, Field)>>> {
    let mut fields = Vec::new();
    let (mut offset, to) = (message.start, message.end);
    while offset < to {
        let Some((tag, next)) = varint(reader, offset, to)? else {
            return Ok(None);
        };
        let Some((value, next)) = varint(reader, next, to)? else {
            return Ok(None);
        };
        // Wire type 0 is a number. Type 2 is a byte string, and `value` is then its length.
        let (number, wire_type) = (tag >> 3, tag & 7);
        match wire_type {
            0 => {
                fields.push((number, Field::Varint(value)));
                offset = next;
            }
            2 if value <= to - next => {
                fields.push((number, Field::Bytes(next..next + value)));
                offset = next + value;
            }
            _ => return Ok(None),
        }
        if fields.len() > MAX_FIELDS {
            return Ok(None);
        }
    }
    Ok(Some(fields))
}

/// Reads a varint, which has at most 10 bytes. Returns its value and the offset after it.
fn varint(
    reader: &mut ReadAheadBuffer<'_>,
    offset: u64,
    to: u64,
) -> io::Result<Option<(u64, u64)>> {
    let bytes = reader.read(offset, usize::try_from((to - offset).min(10)).unwrap_or(0))?;
    let mut number = 0u64;
    for (byte_index, byte) in (0u64..).zip(bytes) {
        number |= u64::from(byte & 0x7f) << (byte_index * 7).min(63);
        if byte & 0x80 == 0 {
            return Ok(Some((number, offset + byte_index + 1)));
        }
    }
    Ok(None)
}
