// SPDX-License-Identifier: Apache-2.0

//! Reads parts of a WAL segment on another machine, without transferring the whole file.

use prost::Message as _;

use super::events::{Event, EventReader};
use super::record_search::find_record;
use super::scan::{ConfChange, ENTRY_CONF_CHANGE};
use crate::layout::is_all_zeros;
use crate::read_ahead::ReadAheadBuffer;

/// The precision with which the end of the records is located.
const BLOCK_BYTES: u64 = 64 << 10;
/// A block counts as preallocated space if it starts with this many zeros.
const PROBE_BYTES: u64 = 8 << 10;
/// A read of this size, at any offset, spans a whole entry unless etcd's 1.5 MiB request limit was raised.
const LARGE_PROBE_BYTES: u64 = 4 << 20;

/// Identifies a raft entry. The index and term are not enough, because members that revert to old data use
/// them again for different entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct EntryId {
    pub index: u64,
    pub term: u64,
    /// The CRC of the request, which includes the request's unique id. It is 0 for an election's empty entry.
    pub checksum: u32,
}

impl EntryId {
    /// Whether a segment of the leader, `file_bytes` long, has this entry. `read(offset, length)` fetches a
    /// part of it. Returns `None` if a read fails, or if the fetched records are inconclusive.
    pub async fn is_in_segment<F>(
        self,
        file_bytes: u64,
        read: impl Fn(u64, u64) -> F,
    ) -> Option<bool>
    where
        F: Future<Output = Option<Vec<u8>>>,
    {
        let read = &read;
        let is_past_this_entry = |offset| async move {
            let bytes = read(offset, PROBE_BYTES).await?;
            let mut entries = WalTail::parse(&bytes).entries;
            // Data without a whole entry may be the middle of a large one, so read more.
            if entries.is_empty() && !is_all_zeros(&bytes) {
                entries = WalTail::parse(&read(offset, LARGE_PROBE_BYTES).await?).entries;
            }
            // If there is still no entry, the offset counts as beyond the last one.
            Some(entries.first().is_none_or(|first| first.index > self.index))
        };
        let start = bisect_blocks(file_bytes, is_past_this_entry).await?;
        for bytes in [4 * BLOCK_BYTES, LARGE_PROBE_BYTES] {
            if let Some(is_found) = self.is_among(&WalTail::parse(&read(start, bytes).await?)) {
                return Some(is_found);
            }
        }
        None
    }

    /// Whether `records` contain this entry, or `None` if records outside them could change the answer.
    fn is_among(self, records: &WalTail) -> Option<bool> {
        match records.entries.iter().find(|it| it.index == self.index) {
            Some(entry) if *entry == self => Some(true),
            // A different entry has this index. That is conclusive only if the entry is committed or the WAL
            // ends here. Otherwise a later record, which was not fetched, may replace the entry.
            Some(_) => (records.commit_index >= self.index || records.reaches_end).then_some(false),
            // No entry has this index, which is conclusive only if the WAL ends before the index.
            None => {
                (records.reaches_end && records.last_entry_index? < self.index).then_some(false)
            }
        }
    }
}

/// Returns the offset of the last block for which `is_too_far` is false, or else 0, by bisection.
async fn bisect_blocks<F>(file_bytes: u64, is_too_far: impl Fn(u64) -> F) -> Option<u64>
where
    F: Future<Output = Option<bool>>,
{
    let (mut low, mut high) = (0, file_bytes.div_ceil(BLOCK_BYTES));
    while low + 1 < high {
        let middle = low.midpoint(high);
        match is_too_far(middle * BLOCK_BYTES).await? {
            true => high = middle,
            false => low = middle,
        }
    }
    Some(low * BLOCK_BYTES)
}

/// A summary of consecutive records of a segment, usually its last ones. `commit_index` and `entry_term` are
/// 0 if none of the records gives a value for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct WalTail {
    pub commit_index: u64,
    /// The highest term of an entry or a snapshot. A failed election does not raise it.
    pub entry_term: u64,
    /// The ids of the members that these entries remove.
    pub removed_members: Vec<u64>,
    /// Whether these are all of the segment's records.
    pub is_whole_segment: bool,
    /// Whether the log has the last entry that the database applied, if that is known. [`Self::settled`] sets this.
    pub reaches_database: Option<bool>,
    /// The entries that no later record here replaces, in order.
    entries: Vec<EntryId>,
    last_entry_index: Option<u64>,
    /// Whether preallocated space follows these records.
    reaches_end: bool,
}

impl WalTail {
    /// Fetches the segment's last records with `read(offset, length)`. Returns `None` if a read fails.
    pub async fn read<F>(file_bytes: u64, read: impl Fn(u64, u64) -> F) -> Option<Self>
    where
        F: Future<Output = Option<Vec<u8>>>,
    {
        // etcd preallocates each segment with zeros, so bisect to find the last block in use. A value with a
        // long run of zeros also looks unused, in which case earlier records are returned.
        let read = &read;
        let is_unused =
            |offset| async move { Some(is_all_zeros(&read(offset, PROBE_BYTES).await?)) };
        let last_block = bisect_blocks(file_bytes, is_unused).await?;
        let end = last_block + BLOCK_BYTES + PROBE_BYTES;
        let mut tail = Self::default();
        for earlier_bytes in [BLOCK_BYTES, LARGE_PROBE_BYTES] {
            let start = last_block.saturating_sub(earlier_bytes);
            tail = Self::parse(&read(start, end - start).await?);
            // `parse` cannot know whether its bytes begin at the start of the file.
            tail.is_whole_segment &= start == 0;
            if start == 0 || tail.last_committed().is_some() {
                break;
            }
        }
        Some(tail)
    }

    /// Returns the last committed entry that holds a request. Empty entries are skipped, because they can be
    /// identical in two logs that have diverged.
    pub fn last_committed(&self) -> Option<EntryId> {
        let mut entries = self.entries.iter().copied();
        entries.rfind(|it| it.index <= self.commit_index && it.checksum != 0)
    }

    /// Settles the last committed entry, and drops the others so that the summary is small. etcd does not
    /// sync its log for a commit alone, so after a crash the database can show a later one. `database` must
    /// have been read before the log, which may grow meanwhile.
    #[must_use]
    pub fn settled(mut self, database: Option<&crate::DatabaseState>) -> Self {
        if let Some(crate::DatabaseState::Readable { applied_index, .. }) = database {
            // After a snapshot from a leader, the commit index is past the last entry.
            let end = self.commit_index.max(self.last_entry_index.unwrap_or(0));
            if end >= *applied_index {
                self.reaches_database = Some(true);
            } else if self.reaches_end && self.last_entry_index.is_some() {
                self.reaches_database = Some(false);
            }
            self.commit_index = self.commit_index.max(*applied_index);
        }
        Self {
            entries: Vec::from_iter(self.last_committed()),
            ..self
        }
    }

    /// Decodes any part of a segment, starting at the first whole record in `bytes`.
    fn parse(bytes: &[u8]) -> Self {
        let mut tail = Self::default();
        let mut reader = ReadAheadBuffer::new(&bytes);
        let Some(first_offset) = find_record(&mut reader, 0, u64::MAX) else {
            return tail;
        };
        let Ok(offset) =
            EventReader::default().read_range(&bytes, first_offset..u64::MAX, &mut |event| {
                tail.add(event);
                Ok::<_, std::convert::Infallible>(())
            });
        let rest = bytes.get(offset as usize..).unwrap_or_default();
        tail.is_whole_segment = first_offset == 0 && is_all_zeros(rest);
        tail.reaches_end = !rest.is_empty() && is_all_zeros(rest);
        tail
    }

    fn add(&mut self, event: Event) {
        match event {
            Event::State(state) => self.commit_index = state.commit,
            Event::Snapshot { at, .. } => self.entry_term = self.entry_term.max(at.term),
            Event::DiscardAfter(index) => {
                let kept = self.entries.partition_point(|it| it.index <= index);
                self.entries.truncate(kept);
            }
            Event::Append(entry, _) => {
                self.entry_term = self.entry_term.max(entry.term);
                self.last_entry_index = Some(entry.index);
                self.entries.push(EntryId {
                    index: entry.index,
                    term: entry.term,
                    checksum: entry.checksum(),
                });
                if entry.kind == ENTRY_CONF_CHANGE
                    && let Ok(change) = ConfChange::decode(entry.data.as_slice())
                    && change.kind == ConfChange::REMOVE
                {
                    self.removed_members.push(change.member_id);
                }
            }
            Event::Identity(_) | Event::Gap => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::{Ready, ready};
    use std::task::{Context, Poll, Waker};

    use super::*;
    use crate::wal::{FullEntry, RecordKind, SnapshotRecord, State, encode_frame};

    const FILE_BYTES: u64 = 8 << 20;

    fn entry(kind: i32, index: u64, data: Vec<u8>) -> Vec<u8> {
        let entry = FullEntry {
            kind,
            term: 4,
            index,
            data,
        };
        encode_frame(RecordKind::Entry, entry.encode_to_vec(), 1).0
    }

    /// Each entry is followed by the record that commits it.
    fn writes(indexes: std::ops::RangeInclusive<u64>, value: &[u8]) -> Vec<u8> {
        let write = |commit| {
            let state = State {
                commit,
                ..State::default()
            };
            [
                entry(0, commit, value.to_vec()),
                encode_frame(RecordKind::State, state.encode_to_vec(), 1).0,
            ]
            .concat()
        };
        Vec::from_iter(indexes.map(write)).concat()
    }

    /// Reads as if zeros followed the records.
    fn read(records: &[u8], offset: u64, bytes: u64) -> Ready<Option<Vec<u8>>> {
        let mut range = records.get(offset as usize..).unwrap_or_default().to_vec();
        range.resize(bytes as usize, 0);
        ready(Some(range))
    }

    fn finish<T>(future: impl Future<Output = T>) -> T {
        match std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(value) => value,
            Poll::Pending => panic!("every read is ready"),
        }
    }

    #[test]
    fn only_an_entry_that_was_read_shows_that_a_log_reaches_its_database() {
        let records = writes(1..=5, &[7; 975]);
        let preallocated = [records.as_slice(), &[0; 512]].concat();
        let torn = [&records[..records.len() - 500], &[0; 16]].concat();
        for (bytes, applied_index, expected) in [
            (&preallocated, 5, Some(true)),
            (&preallocated, 6, Some(false)),
            (&records, 6, None),
            (&torn, 6, None),
        ] {
            let database = crate::DatabaseState::Readable {
                applied_index,
                members: Vec::new(),
                removed_members: Vec::new(),
                bytes: 0,
                has_nospace_alarm: false,
            };
            let tail = WalTail::parse(bytes).settled(Some(&database));
            assert_eq!(tail.reaches_database, expected, "{applied_index}");
        }
    }

    #[test]
    fn a_final_removal_is_found_without_reading_the_segment() {
        for count in [0, 62, 63, 64, 65, 5000] {
            let mut records = writes(1..=count, &[7; 975]);
            let removal = ConfChange {
                kind: ConfChange::REMOVE,
                member_id: 0xa1,
                ..ConfChange::default()
            };
            records.extend(entry(ENTRY_CONF_CHANGE, count + 1, removal.encode_to_vec()));
            let total_bytes = Cell::new(0);
            let tail = finish(WalTail::read(FILE_BYTES, |offset, bytes| {
                total_bytes.set(total_bytes.get() + bytes);
                read(&records, offset, bytes)
            }))
            .unwrap();
            assert_eq!((tail.commit_index, tail.entry_term), (count, 4));
            assert_eq!(tail.removed_members, [0xa1]);
            assert_eq!(tail.is_whole_segment, count < 5000);
            assert!(total_bytes.get() < 256 << 10);
        }
    }

    #[test]
    fn the_last_committed_entry_is_looked_up_in_another_log() {
        let (ours, other) = (&[7; 900], &[8; 900]);
        let stopped = [writes(1..=500, ours), entry(0, 501, vec![9])].concat();
        let tail = finish(WalTail::read(FILE_BYTES, |at, bytes| {
            read(&stopped, at, bytes)
        }));
        let last = tail.unwrap().last_committed().unwrap();
        let replaced = entry(0, 500, vec![9]);
        for (parts, expected) in [
            (vec![writes(1..=500, ours)], Some(true)),
            (
                vec![writes(1..=500, ours), writes(501..=505, &vec![8; 1 << 20])],
                Some(true),
            ),
            (
                vec![writes(1..=499, ours), replaced, writes(500..=3000, ours)],
                Some(true),
            ),
            (vec![writes(1..=499, ours)], Some(false)),
            (
                vec![writes(1..=499, ours), writes(500..=3000, other)],
                Some(false),
            ),
            // The leader received these entries as a snapshot.
            (vec![writes(1..=9, ours), writes(600..=601, ours)], None),
        ] {
            let leader = parts.concat();
            let found = last.is_in_segment(FILE_BYTES, |at, bytes| read(&leader, at, bytes));
            assert_eq!(finish(found), expected);
        }
    }

    #[test]
    fn only_a_leaders_snapshot_replaces_entries() {
        for (index, last_committed) in [(3, 4), (9, 3)] {
            let snapshot = SnapshotRecord { index, term: 4 }.encode_to_vec();
            let state = State {
                commit: index.max(4),
                ..State::default()
            };
            let records = [
                writes(1..=3, &[7]),
                entry(0, 4, vec![7]),
                encode_frame(RecordKind::Snapshot, snapshot, 1).0,
                encode_frame(RecordKind::State, state.encode_to_vec(), 1).0,
            ];
            let last = WalTail::parse(&records.concat()).last_committed().unwrap();
            assert_eq!(last.index, last_committed);
        }
    }

    #[test]
    fn a_large_last_entry_is_read_and_found() {
        let records = [writes(1..=9, &[7]), writes(10..=10, &vec![7; 1 << 20])].concat();
        let read = |at, bytes| read(&records, at, bytes);
        let last = finish(WalTail::read(FILE_BYTES, read))
            .unwrap()
            .last_committed()
            .unwrap();
        assert_eq!(last.index, 10);
        assert_eq!(finish(last.is_in_segment(FILE_BYTES, read)), Some(true));
    }
}
