// SPDX-License-Identifier: Apache-2.0

//! Reads the last records of a WAL segment on another machine, without transferring the whole file.

use prost::Message as _;

use super::frame::{Frame, frame_at};
use super::record::{FullEntry, Record, RecordKind, SnapshotRecord, State};
use super::record_search::find_record;
use super::scan::{ConfChange, ENTRY_CONF_CHANGE};
use crate::layout::is_all_zeros;
use crate::window::ReadAheadBuffer;

/// The precision with which the end of the records is located.
const BLOCK_BYTES: u64 = 64 << 10;
/// A block counts as preallocated space if it starts with this many zeros.
const PROBE_BYTES: u64 = 8 << 10;
/// `raftpb.ConfChangeRemoveNode`.
const REMOVE_NODE: i32 = 1;

/// What the last records of a segment show. A number is 0 if none of them has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WalTail {
    pub commit_index: u64,
    /// The highest term of an entry or a snapshot. A failed election does not raise it.
    pub entry_term: u64,
    /// The ids of the members that these entries remove.
    pub removed_members: Vec<u64>,
    /// Whether these are all of the segment's records.
    pub is_whole_segment: bool,
}

impl WalTail {
    /// Calls `read` with offsets and lengths in the segment. Returns `None` if a read fails.
    pub async fn read<F>(file_bytes: u64, read: impl Fn(u64, u64) -> F) -> Option<Self>
    where
        F: Future<Output = Option<Vec<u8>>>,
    {
        // etcd preallocates each segment with zeros, so bisect to find the last block in use. A
        // value with a long run of zeros can lead to earlier records.
        let (mut used, mut unused) = (0, file_bytes.div_ceil(BLOCK_BYTES));
        while used + 1 < unused {
            let middle = used.midpoint(unused);
            match is_all_zeros(&read(middle * BLOCK_BYTES, PROBE_BYTES).await?) {
                true => unused = middle,
                false => used = middle,
            }
        }
        let start = used.saturating_sub(1) * BLOCK_BYTES;
        let mut tail = Self::parse(&read(start, 2 * BLOCK_BYTES + PROBE_BYTES).await?);
        tail.is_whole_segment &= start == 0;
        Some(tail)
    }

    fn parse(bytes: &[u8]) -> Self {
        let mut tail = Self::default();
        let mut window = ReadAheadBuffer::new(&bytes);
        let Some(first) = find_record(&mut window, 0, u64::MAX) else {
            return tail;
        };
        let mut offset = first;
        while let Frame::Record(record, next) = frame_at(&mut window, offset) {
            tail.add(&record);
            offset = next;
        }
        let rest = bytes.get(offset as usize..).unwrap_or_default();
        tail.is_whole_segment = first == 0 && is_all_zeros(rest);
        tail
    }

    fn add(&mut self, record: &Record) -> Option<()> {
        match record.known_kind()? {
            RecordKind::State => self.commit_index = State::decode(record.data()).ok()?.commit,
            RecordKind::Snapshot => {
                let snapshot = SnapshotRecord::decode(record.data()).ok()?;
                self.entry_term = self.entry_term.max(snapshot.term);
            }
            RecordKind::Entry => {
                let entry = FullEntry::decode(record.data()).ok()?;
                self.entry_term = self.entry_term.max(entry.term);
                if entry.kind == ENTRY_CONF_CHANGE {
                    let change = ConfChange::decode(entry.data.as_slice()).ok()?;
                    if change.kind == REMOVE_NODE {
                        self.removed_members.push(change.member_id);
                    }
                }
            }
            RecordKind::Metadata | RecordKind::Crc => {}
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::task::{Context, Poll, Waker};

    use super::*;
    use crate::wal::encode_frame;

    fn entry(kind: i32, data: Vec<u8>) -> Vec<u8> {
        let entry = FullEntry {
            kind,
            term: 4,
            index: 9,
            data,
        };
        encode_frame(RecordKind::Entry, entry.encode_to_vec(), 1).0
    }

    #[test]
    fn a_final_removal_is_found_without_reading_the_segment() {
        for writes in [0, 63, 64, 65, 5000] {
            let mut segment = entry(0, vec![7; 995]).repeat(writes);
            let removal = ConfChange {
                kind: REMOVE_NODE,
                member_id: 0xa1,
                ..ConfChange::default()
            };
            segment.extend(entry(ENTRY_CONF_CHANGE, removal.encode_to_vec()));
            segment.resize(8 << 20, 0);
            let total_bytes = Cell::new(0);
            let read = WalTail::read(8 << 20, |offset, bytes| {
                total_bytes.set(total_bytes.get() + bytes);
                std::future::ready(Some(segment[offset as usize..][..bytes as usize].to_vec()))
            });
            let tail = std::pin::pin!(read).poll(&mut Context::from_waker(Waker::noop()));
            let expected = WalTail {
                commit_index: 0,
                entry_term: 4,
                removed_members: vec![0xa1],
                is_whole_segment: writes < 5000,
            };
            assert_eq!(tail, Poll::Ready(Some(expected)));
            assert!(total_bytes.get() < 256 << 10);
        }
    }
}
