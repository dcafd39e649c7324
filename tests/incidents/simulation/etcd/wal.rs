// SPDX-License-Identifier: Apache-2.0
//! Reads and writes the write-ahead log and the raft snapshots. A log has one segment, and is never rotated.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use prost::Message;

use crate::simulation::clock;

const SEGMENT: &str = "0000000000000000-0000000000000000.wal";
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CHECKSUM: i64 = 4;
const SNAPSHOT: i64 = 5;
pub const CONF_CHANGE: i32 = 1;

#[derive(Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(uint32, required, tag = "2")]
    crc: u32,
    #[prost(bytes = "vec", tag = "3")]
    data: Vec<u8>,
}

#[derive(Clone, Message)]
pub struct Entry {
    #[prost(int32, required, tag = "1")]
    pub kind: i32,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
    #[prost(bytes = "vec", tag = "4")]
    pub data: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct HardState {
    #[prost(uint64, required, tag = "1")]
    pub term: u64,
    #[prost(uint64, required, tag = "2")]
    pub vote: u64,
    #[prost(uint64, required, tag = "3")]
    pub commit: u64,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct Position {
    #[prost(uint64, required, tag = "1")]
    pub index: u64,
    #[prost(uint64, required, tag = "2")]
    pub term: u64,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct Identity {
    #[prost(uint64, tag = "1")]
    pub member: u64,
    #[prost(uint64, tag = "2")]
    pub cluster: u64,
}

#[derive(Clone, Message)]
pub struct ConfState {
    #[prost(uint64, repeated, packed = "false", tag = "1")]
    pub voters: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "2")]
    pub learners: Vec<u64>,
}

#[derive(Clone, Message)]
pub struct SnapshotMetadata {
    #[prost(message, required, tag = "1")]
    pub conf_state: ConfState,
    #[prost(uint64, tag = "2")]
    pub index: u64,
    #[prost(uint64, tag = "3")]
    pub term: u64,
}

#[derive(Clone, Message)]
pub struct Snapshot {
    #[prost(bytes = "vec", tag = "1")]
    pub v2_store: Vec<u8>,
    #[prost(message, required, tag = "2")]
    pub metadata: SnapshotMetadata,
}

#[derive(Message)]
struct SnapshotFile {
    #[prost(uint32, required, tag = "1")]
    crc: u32,
    #[prost(bytes = "vec", tag = "2")]
    data: Vec<u8>,
}

impl Snapshot {
    pub fn position(&self) -> Position {
        Position {
            index: self.metadata.index,
            term: self.metadata.term,
        }
    }

    fn name(position: Position) -> String {
        format!("{:016x}-{:016x}.snap", position.term, position.index)
    }

    pub fn save(&self, directory: &Path) {
        let data = self.encode_to_vec();
        let crc = crc32c::crc32c(&data);
        let file = File::create(directory.join(Self::name(self.position()))).unwrap();
        let bytes = SnapshotFile { crc, data }.encode_to_vec();
        file.write_all_at(&bytes, 0).unwrap();
        touch(&file);
    }

    pub fn load(directory: &Path, position: Position) -> Option<Self> {
        let bytes = fs::read(directory.join(Self::name(position))).ok()?;
        Self::decode(&SnapshotFile::decode(&bytes[..]).ok()?.data[..]).ok()
    }
}

pub fn touch(file: &File) {
    crate::simulation::results::note_write();
    file.set_modified(clock::system_time(clock::now())).unwrap();
}

pub struct Wal {
    file: File,
    end: u64,
    crc: u32,
    /// Records that no sync has followed. A kill loses them.
    buffer: Vec<u8>,
    state: HardState,
}

#[derive(Default)]
pub struct Contents {
    pub identity: Identity,
    pub state: HardState,
    /// In the order of the file, including those that were overwritten.
    pub entries: Vec<Entry>,
    pub snapshots: Vec<Position>,
}

impl Wal {
    pub fn exists(directory: &Path) -> bool {
        directory.join(SEGMENT).exists()
    }

    pub fn create(directory: &Path, identity: Identity) -> Self {
        fs::create_dir_all(directory).unwrap();
        let mut wal = Self::at(File::create(directory.join(SEGMENT)).unwrap());
        wal.push(CHECKSUM, Vec::new());
        wal.push(METADATA, identity.encode_to_vec());
        wal.save_snapshot(Position::default());
        wal
    }

    fn at(file: File) -> Self {
        Self {
            file,
            end: 0,
            crc: 0,
            buffer: Vec::new(),
            state: HardState::default(),
        }
    }

    pub fn open(directory: &Path) -> Result<(Self, Contents), &'static str> {
        let path = directory.join(SEGMENT);
        let bytes = fs::read(&path).unwrap();
        let mut wal = Self::at(File::options().write(true).open(path).unwrap());
        let mut contents = Contents::default();
        while let Some((length, rest)) = bytes[wal.end as usize..].split_first_chunk()
            && let length @ 1.. = (u64::from_le_bytes(*length) << 8 >> 8) as usize
        {
            let record = rest.get(..length).and_then(|it| Record::decode(it).ok());
            let record = record.ok_or("unexpected EOF")?;
            wal.crc = match record.kind {
                CHECKSUM => record.crc,
                _ => crc32c::crc32c_append(wal.crc, &record.data),
            };
            if wal.crc != record.crc {
                return Err("walpb: crc mismatch");
            }
            let data = &record.data[..];
            match record.kind {
                METADATA => contents.identity = Identity::decode(data).unwrap(),
                ENTRY => contents.entries.push(Entry::decode(data).unwrap()),
                STATE => contents.state = HardState::decode(data).unwrap(),
                SNAPSHOT => contents.snapshots.push(Position::decode(data).unwrap()),
                _ => {}
            }
            wal.end += 8 + length.next_multiple_of(8) as u64;
        }
        wal.state = contents.state;
        Ok((wal, contents))
    }

    fn push(&mut self, kind: i64, data: Vec<u8>) {
        self.crc = crc32c::crc32c_append(self.crc, &data);
        let crc = self.crc;
        let mut body = Record { kind, crc, data }.encode_to_vec();
        let mut length = body.len() as u64;
        body.resize(body.len().next_multiple_of(8), 0);
        if let padding @ 1.. = body.len() as u64 - length {
            length |= (0x80 | padding) << 56;
        }
        self.buffer.extend(length.to_le_bytes());
        self.buffer.extend(body);
    }

    /// Like raft, it does not sync a change of the commit index alone.
    pub fn save(&mut self, state: HardState, entries: &[Entry]) {
        for entry in entries {
            self.push(ENTRY, entry.encode_to_vec());
        }
        if state != self.state {
            self.push(STATE, state.encode_to_vec());
        }
        let old = std::mem::replace(&mut self.state, state);
        if !entries.is_empty() || (old.term, old.vote) != (state.term, state.vote) {
            self.sync();
        }
    }

    pub fn save_snapshot(&mut self, position: Position) {
        self.push(SNAPSHOT, position.encode_to_vec());
        self.sync();
    }

    pub fn sync(&mut self) {
        let bytes = self.buffer.len() as u64;
        // These zeros stand for the space that etcd preallocates.
        self.buffer.extend([0; 1024]);
        self.file.write_all_at(&self.buffer, self.end).unwrap();
        self.buffer.clear();
        self.end += bytes;
        touch(&self.file);
    }
}
