// SPDX-License-Identifier: Apache-2.0

//! Reads the entries of a WAL, including those after a damaged record.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use etcd_files::format::{
    Event, EventReader, Frame, FullEntry, OnDamage, ReadAheadBuffer, frame_at, sorted_file_names,
};
use etcd_files::{
    BOOTSTRAP_TERM, CheckPhase, FileFault, FileFaultKind, FileSource, Progress, Source as _,
    parse_segment_name,
};
use prost::Message as _;

use crate::ProgressCallback;
use crate::error::SalvageError;
use crate::keys::KeyInterner;
use crate::memory::{MemoryBudget, WRITE_BYTES};
use crate::past_reads::reads_past_revision;
use crate::request::Request;

pub(crate) struct Entry {
    pub term: u64,
    /// The CRC-32C of the entry's data alone, unlike the WAL's running checksum.
    pub checksum: u32,
    pub request: Request,
    /// The revision of the authentication data that the sender had, or 0 without a user.
    pub auth_revision: u64,
    /// Whether the request is a transaction that writes, and also reads at a given revision.
    pub reads_past_revision: bool,
    /// Whether `--force-new-cluster` removed `request` from the WAL, perhaps after the database applied it.
    pub is_force_removed: bool,
    /// The position of the entry's file in [`Log::segments`], and its offset there.
    segment: usize,
    offset: u64,
}

/// Consecutive entries of one member. A damaged WAL yields several.
#[derive(Default)]
pub(crate) struct Log {
    pub index_before_first: u64,
    pub entries: Vec<Entry>,
    pub directory: PathBuf,
    /// Whether `snapshot restore` created the WAL. Only its first segment (WAL file) shows that.
    pub is_restored: bool,
    /// The highest index that the WAL's member knew to be committed.
    pub commit: u64,
    /// Whether damaged records follow its last entry, and no readable entry follows them.
    pub has_unreadable_end: bool,
    segments: Vec<PathBuf>,
}

impl Log {
    /// Reads the WAL in `directory`, whose check found `faults`, and returns each part that has no gap.
    pub fn read_all(
        directory: &Path,
        faults: &[FileFault],
        keys: &mut KeyInterner,
        memory: &mut MemoryBudget,
        progress: ProgressCallback<'_>,
    ) -> Result<Vec<Self>, SalvageError> {
        let mut names = sorted_file_names(directory)?;
        names.retain(|name| parse_segment_name(name).is_some());
        let segments: Vec<_> = names.iter().map(|name| directory.join(name)).collect();
        let mut reader = Reader {
            parts: Vec::new(),
            commit: 0,
            force_removed: BTreeMap::new(),
            discarded: Vec::new(),
            has_skipped_record: false,
            is_restored: false,
            keys,
        };
        let mut events = EventReader::default();
        for (position, path) in segments.iter().enumerate() {
            let file = FileSource::open(path).map_err(SalvageError::reading(path))?;
            progress(Progress::PhaseStarted {
                phase: CheckPhase::Log,
                bytes: file.len(),
            });
            events.read(&file, OnDamage::EndSegment, &mut |event| {
                reader.add(event, position, memory)
            })?;
            progress(Progress::Bytes(file.len()));
        }
        let mut parts = reader.parts;
        parts.retain(|part| !part.entries.is_empty());
        // If no entry is readable, add an empty part, so that the WAL's commit index and damage are reported.
        if parts.is_empty() && !segments.is_empty() {
            parts.push(Self::default());
        }
        if let Some(last) = parts.last_mut() {
            let last_entry = last.entries.last();
            let last_location = last_entry.map(|entry| (&names[entry.segment], entry.offset));
            let mut faults = faults.iter().filter(|fault| hides_entries(fault));
            // `has_skipped_record` is reset at each entry, so here it means a skip after the last entry.
            let follows_end =
                |fault: &FileFault| fault.file.as_ref().zip(fault.offset) > last_location;
            last.has_unreadable_end = faults.any(|it| reader.has_skipped_record || follows_end(it));
        }
        for part in &mut parts {
            part.segments.clone_from(&segments);
            directory.clone_into(&mut part.directory);
            (part.is_restored, part.commit) = (reader.is_restored, reader.commit);
        }
        Ok(parts)
    }

    pub fn last_index(&self) -> u64 {
        self.index_before_first + self.entries.len() as u64
    }

    pub fn last_term(&self) -> u64 {
        self.entries.last().map_or(0, |entry| entry.term)
    }

    /// Of two members, the one whose WAL has the higher pair would win an election.
    pub fn last_term_and_index(&self) -> (u64, u64) {
        (self.last_term(), self.last_index())
    }

    /// Counts the entries at or before `index`. Returns `None` if `index` is outside the WAL.
    pub fn count_until(&self, index: u64) -> Option<usize> {
        let count = usize::try_from(index.checked_sub(self.index_before_first)?).ok()?;
        (count <= self.entries.len()).then_some(count)
    }

    pub fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get(self.count_until(index)?.checked_sub(1)?)
    }

    pub fn entries_after(&self, index: u64) -> &[Entry] {
        let index = index.clamp(self.index_before_first, self.last_index());
        &self.entries[(index - self.index_before_first) as usize..]
    }

    pub fn indexed_entries(&self) -> impl Iterator<Item = (u64, &Entry)> {
        (self.index_before_first + 1..).zip(&self.entries)
    }

    /// Reads an entry again, with its content.
    pub fn load(&self, entry: &Entry) -> io::Result<FullEntry> {
        let file = FileSource::open(&self.segments[entry.segment])?;
        let loaded = match frame_at(&mut ReadAheadBuffer::new(&file), entry.offset) {
            Frame::Record(record, _) => FullEntry::decode(record.data()).ok(),
            _ => None,
        };
        let loaded = loaded.filter(|loaded| loaded.checksum() == entry.checksum);
        loaded.ok_or_else(|| io::Error::other("the log has changed since it was read"))
    }
}

/// Whether a fault may hide acknowledged entries. A torn last record was never acknowledged.
fn hides_entries(fault: &FileFault) -> bool {
    use FileFaultKind::{
        BrokenLength, RecordBroken, RecordCrc, RecordTooLong, RecordsBehindEnd, Unreadable,
    };
    matches!(
        fault.kind,
        BrokenLength { .. }
            | RecordBroken { .. }
            | RecordCrc { .. }
            | RecordTooLong { .. }
            | RecordsBehindEnd { .. }
            | Unreadable { .. }
    )
}

/// Splits a WAL into `parts` without gaps, and drops the entries that raft has overwritten.
struct Reader<'a> {
    parts: Vec<Log>,
    /// The requests that `--force-new-cluster` removed, by index.
    force_removed: BTreeMap<u64, Request>,
    /// The entries that the next one replaces, with their indexes.
    discarded: Vec<(u64, Entry)>,
    commit: u64,
    /// Whether a record was skipped since the last entry.
    has_skipped_record: bool,
    is_restored: bool,
    keys: &'a mut KeyInterner,
}

impl Reader<'_> {
    fn add(
        &mut self,
        event: Event,
        segment: usize,
        memory: &mut MemoryBudget,
    ) -> Result<(), SalvageError> {
        match event {
            Event::Append(entry, offset) => {
                let write_count = self.add_entry(&entry, segment, offset);
                memory.reserve(write_count * WRITE_BYTES, self.keys)?;
            }
            Event::DiscardAfter(index) => {
                if let Some(part) = self.parts.last_mut()
                    && let Some(count) = part.count_until(index)
                {
                    self.discarded = (index + 1..).zip(part.entries.drain(count..)).collect();
                }
                self.truncate(index);
            }
            Event::State(state) => self.commit = self.commit.max(state.commit),
            Event::Snapshot { at, .. } => {
                // Only `snapshot restore` records a snapshot before the first election.
                self.is_restored |= at.term == BOOTSTRAP_TERM;
                self.commit = self.commit.max(at.index);
            }
            Event::Gap => self.has_skipped_record = true,
            Event::Identity(_) => {}
        }
        Ok(())
    }

    /// Appends an entry, and begins a new part after a gap.
    /// Returns the number of its writes, at least 1, for the caller's memory budget.
    fn add_entry(&mut self, entry: &FullEntry, segment: usize, offset: u64) -> usize {
        let checksum = entry.checksum();
        // Keep the writes that `--force-new-cluster` removes. Nothing else overwrites an entry with another one
        // of the same term.
        let discarded = std::mem::take(&mut self.discarded);
        if let Some((index, old)) = discarded.first()
            && (*index, old.term) == (entry.index, entry.term)
            && old.checksum != checksum
        {
            let removed = discarded
                .into_iter()
                .map(|(index, old)| (index, old.request));
            self.force_removed = removed.filter(|(_, old)| old.changes_keys()).collect();
        }
        // If the term changed across skipped records, those records may have overwritten any uncommitted entry.
        let has_term_changed = self.parts.last().map(Log::last_term) != Some(entry.term);
        if std::mem::take(&mut self.has_skipped_record) && has_term_changed {
            self.truncate(self.commit);
        }
        if self.parts.last().map(Log::last_index) != Some(entry.index - 1) {
            self.parts.push(Log {
                index_before_first: entry.index - 1,
                ..Log::default()
            });
        }
        let (request, auth_revision) = Request::from_entry(entry, self.keys);
        // Such a transaction may have failed, because the revision that it reads may have been compacted.
        let reads_past_revision = request.changes_keys() && reads_past_revision(&entry.data);
        // The database may have applied a request that `--force-new-cluster` removed. Keep the removed
        // request at its index, unless the request of `entry` must be replayed.
        let (mut request, is_force_removed) = match self.force_removed.remove(&entry.index) {
            Some(removed) if !request.needs_replay() => (removed, true),
            _ => (request, false),
        };
        if reads_past_revision || is_force_removed {
            request.mark_possibly_failed();
        }
        let write_count = request.writes().len().max(1);
        let entry = Entry {
            term: entry.term,
            checksum,
            reads_past_revision,
            is_force_removed,
            request,
            auth_revision,
            segment,
            offset,
        };
        if let Some(part) = self.parts.last_mut() {
            part.entries.push(entry);
        }
        write_count
    }

    fn truncate(&mut self, index: u64) {
        let begins_later = |part: &mut Log| part.index_before_first >= index;
        while self.parts.pop_if(begins_later).is_some() {}
        if let Some(part) = self.parts.last_mut()
            && let Some(count) = part.count_until(index)
        {
            part.entries.truncate(count);
        }
    }
}
