// SPDX-License-Identifier: Apache-2.0

//! Writes a small member's database, log and raft snapshots.
//!
//! The hex literals are protobuf tags: the field number times 8, plus the wire type.

use std::fs;
use std::path::{Path, PathBuf};

use crate::writer::{database, key_value, revision, varint};

pub const METADATA: u8 = 1;
const ENTRY: u8 = 2;
const STATE: u8 = 3;
const CRC: u8 = 4;
const SNAPSHOT: u8 = 5;
/// The term of all entries and snapshots.
const TERM: u64 = 2;

/// A temporary data directory.
pub struct Member {
    dir: tempfile::TempDir,
    crc: u32,
}

impl Member {
    /// Creates a member with no log, whose database has applied the entries up to `applied`.
    pub fn new(applied: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("member/snap")).unwrap();
        let member = Self { dir, crc: 0 };
        fs::write(member.snap("db"), database_at(applied)).unwrap();
        member
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    pub fn snap(&self, name: &str) -> PathBuf {
        self.path().join("member/snap").join(name)
    }

    /// Writes a raft snapshot of entry `index`.
    pub fn raft_snapshot(&self, index: u64) {
        let mut metadata = vec![0x0a, 0];
        push_varint_fields(&mut metadata, &[(0x10, index), (0x18, TERM)]);
        let mut inner = Vec::new();
        push_bytes_field(&mut inner, 0x12, &metadata);
        let mut outer = Vec::new();
        push_varint_fields(&mut outer, &[(0x08, u64::from(crc32c::crc32c(&inner)))]);
        push_bytes_field(&mut outer, 0x12, &inner);
        fs::write(self.snap(&format!("{TERM:016x}-{index:016x}.snap")), outer).unwrap();
    }

    /// Writes a segment with the entries `from..=to` and an optional snapshot record. Returns its
    /// path and the offset of each record.
    pub fn segment(
        &mut self,
        sequence: u64,
        (from, to): (u64, u64),
        snapshot: Option<u64>,
    ) -> (PathBuf, Vec<usize>) {
        let mut bytes = Vec::new();
        let mut record_offsets = Vec::new();
        let mut write = |kind, data: &[u8]| {
            record_offsets.push(bytes.len());
            self.crc = record(&mut bytes, kind, data, self.crc);
        };
        write(CRC, &[]);
        write(METADATA, &[0x08, 7, 0x10, 9]);
        for index in from..=to {
            let mut entry = vec![0x08, 0];
            push_varint_fields(&mut entry, &[(0x10, TERM), (0x18, index)]);
            push_bytes_field(&mut entry, 0x22, &[b'd'; 50]);
            write(ENTRY, &entry);
        }
        let mut state = Vec::new();
        push_varint_fields(&mut state, &[(0x08, TERM), (0x10, 7), (0x18, to)]);
        write(STATE, &state);
        if let Some(index) = snapshot {
            let mut data = Vec::new();
            push_varint_fields(&mut data, &[(0x08, index), (0x10, TERM)]);
            write(SNAPSHOT, &data);
        }
        // The space that etcd reserves ahead.
        bytes.resize(bytes.len() + 8192, 0);
        let dir = self.path().join("member/wal");
        fs::create_dir_all(&dir).unwrap();
        let first = if sequence == 0 { 0 } else { from };
        let path = dir.join(format!("{sequence:016x}-{first:016x}.wal"));
        fs::write(&path, bytes).unwrap();
        (path, record_offsets)
    }
}

/// A database with entries up to `applied`.
pub fn database_at(applied: u64) -> Vec<u8> {
    let record = (revision(2, 0, false), key_value(b"a", 2, b"1"));
    let index = applied.to_be_bytes().to_vec();
    let meta = vec![(b"consistent_index".to_vec(), index)];
    database(&[("key", vec![record]), ("meta", meta)])
}

/// Appends a record as `wal/encoder.go` does, and returns the running checksum.
pub fn record(bytes: &mut Vec<u8>, kind: u8, data: &[u8], crc: u32) -> u32 {
    let crc = crc32c::crc32c_append(crc, data);
    let mut body = vec![0x08, kind];
    push_varint_fields(&mut body, &[(0x10, u64::from(crc))]);
    if !data.is_empty() {
        push_bytes_field(&mut body, 0x1a, data);
    }
    let padding = (8 - body.len() % 8) % 8;
    let mut length = body.len() as u64;
    if padding > 0 {
        length |= (0x80 | padding as u64) << 56;
    }
    bytes.extend(length.to_le_bytes());
    bytes.extend(body);
    bytes.resize(bytes.len() + padding, 0);
    crc
}

fn push_varint_fields(bytes: &mut Vec<u8>, fields: &[(u8, u64)]) {
    for (tag, number) in fields {
        bytes.push(*tag);
        varint(bytes, *number);
    }
}

fn push_bytes_field(bytes: &mut Vec<u8>, tag: u8, content: &[u8]) {
    push_varint_fields(bytes, &[(tag, content.len() as u64)]);
    bytes.extend(content);
}
