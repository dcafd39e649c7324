// SPDX-License-Identifier: Apache-2.0

//! Reads a write-ahead log as events. It applies raft's rules, and the caller decides what damage means.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;

use prost::Message as _;

use super::frame::{Frame, LENGTH_BYTES, frame_at, is_torn};
use super::identity::{WalIdentity, parse_metadata};
use super::record::{FullEntry, Record, RecordKind, SnapshotRecord, State};
use super::record_search::find_record;
use super::report::EntryPosition;
use crate::layout::is_all_zeros;
use crate::read_ahead::ReadAheadBuffer;
use crate::source::{FileSource, Source};

const BLOCK_BYTES: u64 = 64 << 10;
/// No real log reaches this index, so a higher one is invalid.
const MAX_INDEX: u64 = 1 << 60;

pub enum Event {
    Identity(WalIdentity),
    /// The entries after this index are replaced, by the entry or the snapshot that follows.
    DiscardAfter(u64),
    /// An entry, and its offset in the segment.
    Append(FullEntry, u64),
    State(State),
    Snapshot {
        at: EntryPosition,
        is_from_leader: bool,
    },
    /// Records are missing or damaged here.
    Gap,
}

/// What follows a frame that cannot be read. A record with a wrong checksum is always skipped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OnDamage {
    EndSegment,
    /// An incomplete last write is normal, and is then no gap.
    Search,
}

/// Reads the segments of one log, in their order.
#[derive(Default)]
pub struct EventReader {
    /// The highest index that is known to be committed.
    commit: u64,
    /// The running checksum after the last record.
    pub(super) crc: u32,
    last_index: u64,
    uncommitted: VecDeque<EntryPosition>,
}

/// Reads what is intact of a log, including the records behind a damaged one.
pub(crate) fn visit_events(segments: &[PathBuf], mut visit: impl FnMut(Event)) -> io::Result<()> {
    let mut reader = EventReader::default();
    for segment in segments {
        match FileSource::open(segment) {
            // A running member has just purged it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            file => reader.read(&file?, OnDamage::Search, &mut |event| {
                visit(event);
                Ok::<_, io::Error>(())
            })?,
        }
    }
    Ok(())
}

impl EventReader {
    /// Reads a whole segment, and verifies each record.
    pub fn read<E>(
        &mut self,
        segment: &dyn Source,
        on_damage: OnDamage,
        visit: &mut dyn FnMut(Event) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut reader, mut offset, mut crc) = (ReadAheadBuffer::new(segment), 0, 0);
        let mut reread_offset = None;
        loop {
            let (may_be_end, search_from) = match frame_at(&mut reader, offset) {
                Frame::Record(record, next) => {
                    // Each record stores the running checksum, so the one after a damaged record can be verified.
                    // That of a `Crc` record is carried over from the previous segment.
                    let is_intact = match record.known_kind() {
                        Some(RecordKind::Crc) => true,
                        kind => {
                            kind.is_some()
                                && record.crc == crc32c::crc32c_append(crc, record.data())
                        }
                    };
                    if is_intact || on_damage == OnDamage::EndSegment {
                        match is_intact {
                            true => self.add(&record, offset, visit)?,
                            false => visit(Event::Gap)?,
                        }
                        (offset, crc) = (next, record.crc);
                        continue;
                    } else if reread_offset == Some(offset) {
                        crc = record.crc;
                    }
                    (is_torn(&mut reader, offset, next), next)
                }
                Frame::End if on_damage == OnDamage::EndSegment => return Ok(()),
                _ if on_damage == OnDamage::EndSegment => return visit(Event::Gap),
                Frame::End | Frame::Garbage { is_torn: true } => {
                    (offset > 0, offset + LENGTH_BYTES)
                }
                _ => (false, offset + LENGTH_BYTES),
            };
            let used = skip_zeros(&mut reader, search_from);
            let next = find_record(&mut reader, used, u64::MAX);
            if next.is_none() && may_be_end {
                return Ok(());
            }
            // A running member may have written this record since it was read.
            if reread_offset.replace(offset) != Some(offset) {
                reader = ReadAheadBuffer::new(segment);
                continue;
            }
            visit(Event::Gap)?;
            let Some(next) = next else { return Ok(()) };
            offset = next;
        }
    }

    /// Reads the first `used_bytes` of a segment, which a check has found intact.
    pub(crate) fn read_checked(
        &mut self,
        segment: &dyn Source,
        used_bytes: u64,
        mut visit: impl FnMut(Event) -> io::Result<()>,
    ) -> io::Result<()> {
        let changed = || io::Error::other("the log has changed since it was checked");
        let end = self.read_range(segment, 0..used_bytes, &mut |event| match event {
            Event::Gap => Err(changed()),
            event => visit(event),
        })?;
        if end < used_bytes {
            Err(changed())
        } else {
            Ok(())
        }
    }

    /// Reads up to the first frame that is no record, and returns its offset. It verifies no checksum.
    pub(super) fn read_range<E>(
        &mut self,
        segment: &dyn Source,
        range: std::ops::Range<u64>,
        visit: &mut dyn FnMut(Event) -> Result<(), E>,
    ) -> Result<u64, E> {
        let (mut reader, mut offset) = (ReadAheadBuffer::new(segment), range.start);
        while offset < range.end
            && let Frame::Record(record, next) = frame_at(&mut reader, offset)
        {
            self.add(&record, offset, visit)?;
            offset = next;
        }
        Ok(offset)
    }

    fn add<E>(
        &mut self,
        record: &Record,
        offset: u64,
        visit: &mut dyn FnMut(Event) -> Result<(), E>,
    ) -> Result<(), E> {
        self.crc = record.crc;
        let data = record.data();
        match record.known_kind() {
            Some(RecordKind::Crc) => Ok(()),
            Some(RecordKind::Metadata) if let Some(identity) = parse_metadata(data) => {
                visit(Event::Identity(identity))
            }
            Some(RecordKind::Entry)
                if let Ok(entry) = FullEntry::decode(data)
                    && (1..MAX_INDEX).contains(&entry.index) =>
            {
                // A new leader's entry replaces the one at its index, and all later ones.
                let FullEntry { index, term, .. } = entry;
                self.discard_after(index - 1, visit)?;
                self.last_index = index;
                self.uncommitted.push_back(EntryPosition { index, term });
                visit(Event::Append(entry, offset))
            }
            Some(RecordKind::State) if let Ok(state) = State::decode(data) => {
                self.commit_up_to(state.commit);
                visit(Event::State(state))
            }
            Some(RecordKind::Snapshot)
                if let Ok(SnapshotRecord { index, term }) = SnapshotRecord::decode(data) =>
            {
                // A leader's snapshot replaces the entries that were not committed. A member's own replaces nothing.
                let at = EntryPosition { index, term };
                let is_from_leader = index > self.commit && !self.uncommitted.contains(&at);
                if is_from_leader {
                    self.discard_after(self.commit, visit)?;
                }
                self.commit_up_to(index);
                visit(Event::Snapshot { at, is_from_leader })
            }
            _ => visit(Event::Gap),
        }
    }

    fn commit_up_to(&mut self, index: u64) {
        self.commit = self.commit.max(index);
        while self
            .uncommitted
            .pop_front_if(|it| it.index <= index)
            .is_some()
        {}
    }

    fn discard_after<E>(
        &mut self,
        index: u64,
        visit: &mut dyn FnMut(Event) -> Result<(), E>,
    ) -> Result<(), E> {
        if self.last_index <= index {
            return Ok(());
        }
        self.last_index = index;
        while self
            .uncommitted
            .pop_back_if(|it| it.index > index)
            .is_some()
        {}
        visit(Event::DiscardAfter(index))
    }
}

fn skip_zeros(reader: &mut ReadAheadBuffer<'_>, mut offset: u64) -> u64 {
    while reader
        .read(offset, BLOCK_BYTES as usize)
        .is_ok_and(is_all_zeros)
    {
        offset += BLOCK_BYTES;
    }
    offset
}
