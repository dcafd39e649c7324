// SPDX-License-Identifier: Apache-2.0

//! Decodes and encodes the frames in which a WAL file (a segment) stores its records.

use std::io;

use prost::Message as _;

use super::record::{Record, RecordKind};
use crate::read_ahead::ReadAheadBuffer;

/// Bytes of the length field before each record.
pub(crate) const LENGTH_BYTES: u64 = 8;
/// Records longer than this are not read; etcd 3.4 allows 10 MiB, and limits a request to 1.5 MiB by default.
const MAX_RECORD_BYTES: u64 = 64 * 1024 * 1024;
/// A torn write, which is one that a crash interrupted, ends at a sector boundary.
const SECTOR_BYTES: u64 = 512;

#[derive(Debug)]
pub enum Frame {
    /// A record, and the offset of the next one.
    Record(Record, u64),
    /// The end of the file or of its written part.
    End,
    /// The length exceeds the rest of the file or the size limit.
    TooLong {
        bytes: u64,
        left: u64,
    },
    /// The file ends within the length field.
    Short,
    /// An invalid record. It is torn if one of its sectors is all zeros.
    Garbage {
        is_torn: bool,
    },
    Unreadable(io::Error),
}

/// Reads the frame at `offset`. A frame is a little-endian length whose top byte encodes the
/// padding, followed by the record, padded to 8 bytes (`wal/encoder.go`).
pub fn frame_at(reader: &mut ReadAheadBuffer<'_>, offset: u64) -> Frame {
    let file_bytes = reader.source().len();
    let left = file_bytes.saturating_sub(offset);
    if left == 0 {
        return Frame::End;
    }
    if left < LENGTH_BYTES {
        return Frame::Short;
    }
    let length_field = match reader.read(offset, 8) {
        Ok(bytes) => bytes.try_into().map_or(0, u64::from_le_bytes),
        Err(error) => return Frame::Unreadable(error),
    };
    if length_field == 0 {
        return Frame::End;
    }
    // The low seven bytes are the length. The top byte is `0x80 | padding`, or 0 without padding.
    let bytes = length_field & 0x00ff_ffff_ffff_ffff;
    let top_byte = length_field >> 56;
    let has_padding = top_byte & 0x80 != 0;
    let padding = if has_padding { top_byte & 0x7 } else { 0 };
    let left = left - LENGTH_BYTES;
    if bytes + padding > left || bytes > MAX_RECORD_BYTES {
        return Frame::TooLong { bytes, left };
    }
    let start = offset + LENGTH_BYTES;
    let padded_bytes = usize::try_from(bytes + padding).unwrap_or(usize::MAX);
    let padded = match reader.read(start, padded_bytes) {
        Ok(padded) => padded,
        Err(error) => return Frame::Unreadable(error),
    };
    match Record::decode(padded.get(..bytes as usize).unwrap_or_default()) {
        Ok(record) => Frame::Record(record, start + bytes + padding),
        Err(_) => Frame::Garbage {
            is_torn: has_zero_sector(start, padded),
        },
    }
}

/// Encodes a record as etcd does. Returns its bytes, and the running checksum `crc` after it.
pub fn encode_frame(kind: RecordKind, data: Vec<u8>, crc: u32) -> (Vec<u8>, u32) {
    let record = Record {
        kind: kind as i64,
        crc: crc32c::crc32c_append(crc, &data),
        data: Some(data),
    };
    let mut body = record.encode_to_vec();
    let mut length = body.len() as u64;
    body.resize(body.len().next_multiple_of(8), 0);
    let padding = body.len() as u64 - length;
    if padding > 0 {
        length |= (0x80 | padding) << 56;
    }
    let bytes = [&length.to_le_bytes(), body.as_slice()].concat();
    (bytes, record.crc)
}

/// Whether the bytes of the record at `offset` hold a sector that was never written.
pub(crate) fn is_torn(reader: &mut ReadAheadBuffer<'_>, offset: u64, next: u64) -> bool {
    let start = offset + LENGTH_BYTES;
    let bytes = usize::try_from(next.saturating_sub(start)).unwrap_or(0);
    reader
        .read(start, bytes)
        .is_ok_and(|data| has_zero_sector(start, data))
}

fn has_zero_sector(start: u64, data: &[u8]) -> bool {
    let bytes_to_boundary = (SECTOR_BYTES - start % SECTOR_BYTES) as usize;
    let (head, rest) = data.split_at(bytes_to_boundary.min(data.len()));
    std::iter::once(head)
        .chain(rest.chunks(SECTOR_BYTES as usize))
        .any(|sector| !sector.is_empty() && sector.iter().all(|&byte| byte == 0))
}
