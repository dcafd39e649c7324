// SPDX-License-Identifier: Apache-2.0

//! Recomputes the checksums of mutated input, which the readers would otherwise reject at once.

use std::hash::Hasher as _;

use sha2::{Digest as _, Sha256};

const PAGE_BYTES: usize = 4096;

/// Repairs the checksums of both meta pages.
pub fn database(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for meta in [0, PAGE_BYTES] {
        if let Some(page) = bytes.get_mut(meta..meta + 80) {
            let mut hash = fnv::FnvHasher::default();
            hash.write(&page[16..72]);
            page[72..80].copy_from_slice(&hash.finish().to_le_bytes());
        }
    }
    bytes
}

/// Repairs the meta pages, and appends the SHA-256 trailer.
pub fn snapshot(bytes: &[u8]) -> Vec<u8> {
    let whole = bytes.len() / 512 * 512;
    let mut bytes = database(&bytes[..whole]);
    let hash = Sha256::digest(&bytes);
    bytes.extend(hash);
    bytes
}

/// Repairs the checksum of a raft snapshot (`snappb.Snapshot`).
pub fn raft_snapshot(bytes: &[u8]) -> Vec<u8> {
    let data = fields(bytes)
        .and_then(|fields| fields.data)
        .unwrap_or_else(|| bytes.to_vec());
    let mut repaired = vec![8];
    push_varint(&mut repaired, u64::from(crc32c::crc32c(&data)));
    repaired.push(18);
    push_varint(&mut repaired, data.len() as u64);
    repaired.extend(data);
    repaired
}

/// Repairs the running checksum of a WAL segment. `crc` carries it from one segment to the next.
/// The bytes from the first invalid frame on are copied unchanged.
pub fn segment(bytes: &[u8], crc: &mut u32) -> Vec<u8> {
    let mut repaired = Vec::new();
    let mut rest = bytes;
    while let Some((record, next)) = parse_frame(rest) {
        rest = next;
        // A record of kind 4 only states the running checksum.
        if record.number != 4 {
            *crc = crc32c::crc32c_append(*crc, record.data.as_deref().unwrap_or_default());
        }
        let mut body = vec![8];
        push_varint(&mut body, record.number);
        body.push(16);
        push_varint(&mut body, u64::from(*crc));
        if let Some(data) = record.data {
            body.push(26);
            push_varint(&mut body, data.len() as u64);
            body.extend(data);
        }
        let padding = (8 - body.len() % 8) % 8;
        let mut length = body.len() as u64;
        if padding > 0 {
            length |= (0x80 | padding as u64) << 56;
        }
        repaired.extend(length.to_le_bytes());
        repaired.extend(body);
        repaired.resize(repaired.len() + padding, 0);
    }
    repaired.extend(rest);
    repaired
}

/// The first field and the data of a `walpb.Record` or `snappb.Snapshot`.
struct Fields {
    number: u64,
    data: Option<Vec<u8>>,
}

fn parse_frame(bytes: &[u8]) -> Option<(Fields, &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<8>()?;
    let length = u64::from_le_bytes(*length);
    if length == 0 {
        return None;
    }
    let padding = if length >> 63 == 1 {
        length >> 56 & 7
    } else {
        0
    };
    let body = usize::try_from(length & 0xff_ffff).ok()?;
    let next = rest.get(body + padding as usize..)?;
    Some((fields(rest.get(..body)?)?, next))
}

fn fields(mut bytes: &[u8]) -> Option<Fields> {
    let mut found = Fields {
        number: 0,
        data: None,
    };
    while !bytes.is_empty() {
        let tag = take_varint(&mut bytes)?;
        let number = take_varint(&mut bytes)?;
        match tag & 7 {
            0 if tag == 8 => found.number = number,
            0 => {}
            2 => {
                let length = usize::try_from(number).ok()?;
                found.data = Some(bytes.get(..length)?.to_vec());
                bytes = &bytes[length..];
            }
            _ => return None,
        }
    }
    Some(found)
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (first, rest) = bytes.split_first()?;
        *bytes = rest;
        number |= u64::from(first & 0x7f) << shift;
        if first & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

fn push_varint(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}
