// SPDX-License-Identifier: Apache-2.0

//! Checks the records of WAL segments, and distinguishes damage from a torn record: a last write that a crash
//! left incomplete. The list of strings passed with each fault is what etcd is predicted to print for it.

use prost::Message as _;

use super::frame::{Frame, LENGTH_BYTES, frame_at, is_torn};
use super::identity::{WalIdentity, parse_metadata};
use super::record::{Entry, Record, RecordKind, SnapshotRecord, State};
use super::record_search::find_record;
use super::report::{EntryPosition, HardState, SegmentReport};
use crate::fault::{FileFault, FileFaultKind};
use crate::read_ahead::ReadAheadBuffer;
use crate::source::Source;

/// The number of recent snapshot records that are always kept. Older ones may be dropped.
const MAX_SNAPSHOTS: usize = 4096;
/// The number of entry gaps that are kept for [`WalChecker::finish`].
const MAX_GAPS: usize = 64;
/// How much of the metadata record is compared between segments.
const COMPARED_METADATA_BYTES: usize = 4096;
/// The size that etcd preallocates for a segment.
const SEGMENT_BYTES: u64 = 64 * 1000 * 1000;
/// The record size limit of etcd 3.4. Later releases accept any record that fits the file.
const ETCD_3_4_MAX_RECORD_BYTES: u64 = 10 * 1024 * 1024;
/// How far after the end of the WAL to look for non-zero bytes.
const TRAILING_SEARCH_BYTES: u64 = 4096;
/// How far after the end to look for complete records. etcd writes only a few requests at once.
const RECORD_SEARCH_BYTES: u64 = 4 * 1024 * 1024;

/// Checks consecutive segments and their running checksum, as etcd's decoder does.
#[derive(Debug, Default)]
pub(crate) struct WalChecker {
    running_crc: u32,
    first_metadata: Option<Vec<u8>>,
    pub(crate) identity: Option<WalIdentity>,
    pub(crate) hard_state: Option<HardState>,
    pub(crate) first_entry: Option<EntryPosition>,
    pub(crate) last_entry: Option<EntryPosition>,
    pub(crate) snapshots: Vec<EntryPosition>,
    pub(crate) faults: Vec<FileFault>,
    gaps: Vec<Gap>,
    /// The last segment, if it has grown to the size at which etcd starts the next one.
    /// Only `finish` reports it, because a segment that is checked on its own may have a successor.
    full_last_segment: Option<String>,
    /// Whether the check has stopped reading records, because a fault has left the running checksum unknown.
    /// `check_segments` in directory.rs also sets this flag, for a missing or unreadable segment.
    pub(crate) is_stopped: bool,
}

/// A jump in the entries' indexes. `segment` and `offset` locate the entry `next_index`.
#[derive(Debug)]
struct Gap {
    previous_index: u64,
    next_index: u64,
    segment: String,
    offset: u64,
}

impl WalChecker {
    /// Checks a segment's records up to the first damage. Only the last segment may end torn.
    pub(crate) fn check_segment(
        &mut self,
        name: &str,
        source: &dyn Source,
        is_last: bool,
    ) -> SegmentReport {
        let mut reader = ReadAheadBuffer::new(source);
        let mut offset = 0;
        let mut records = 0;
        if !is_last && source.is_empty() {
            let why = "the segment is empty".to_owned();
            let kind = FileFaultKind::RecordBroken { why };
            self.stop_with_fault(kind, name, 0, &["crc mismatch"]);
        }
        while !self.is_stopped {
            match frame_at(&mut reader, offset) {
                Frame::End => {
                    self.check_segment_end(name, &mut reader, offset, is_last);
                    break;
                }
                Frame::Record(record, next) => {
                    if !self.check_record(&record, name, &mut reader, (offset, next), is_last) {
                        break;
                    }
                    records += 1;
                    offset = next;
                }
                Frame::Short | Frame::Garbage { is_torn: true } if is_last => {
                    self.report_torn_record(name, &mut reader, offset);
                    break;
                }
                // The last write was incomplete, or the file was truncated.
                Frame::TooLong { bytes, .. } if is_last && bytes <= ETCD_3_4_MAX_RECORD_BYTES => {
                    self.report_torn_record(name, &mut reader, offset);
                    break;
                }
                Frame::TooLong { bytes, left } => {
                    let kind = FileFaultKind::RecordTooLong { bytes, left };
                    // etcd 3.4 fails. Later releases treat it as a torn record.
                    let messages = ["max entry size limit exceeded", "unexpected EOF"];
                    self.stop_with_fault(kind, name, offset, &messages);
                }
                Frame::Short => {
                    let why = "the segment ends within a record".to_owned();
                    let kind = FileFaultKind::RecordBroken { why };
                    self.stop_with_fault(kind, name, offset, &["unexpected EOF"]);
                }
                Frame::Garbage { .. } => {
                    let why = "the data is not a valid record".to_owned();
                    let kind = FileFaultKind::RecordBroken { why };
                    let messages = ["proto:", "unexpected EOF", "cannot be repaired"];
                    self.stop_with_fault(kind, name, offset, &messages);
                }
                Frame::Unreadable(error) => {
                    let kind = FileFaultKind::Unreadable {
                        error: error.to_string(),
                    };
                    self.stop_with_fault(kind, name, offset, &["input/output error"]);
                }
            }
        }
        SegmentReport {
            name: name.to_owned(),
            bytes: source.len(),
            used_bytes: offset,
            records,
        }
    }

    /// Reports a full last segment, gaps in the entries and a commit index past the end of the WAL.
    pub(crate) fn finish(&mut self) {
        if let Some(name) = self.full_last_segment.take() {
            self.faults
                .push(FileFault::new(FileFaultKind::LastSegmentFull).in_file(&name));
        }
        let snapshot_indexes = self.snapshots.iter().map(|snapshot| snapshot.index);
        let snapshot_index = snapshot_indexes.max().unwrap_or(0);
        for gap in std::mem::take(&mut self.gaps) {
            // A gap is normal if a snapshot from the leader covers it.
            if gap.next_index > snapshot_index.saturating_add(1) {
                let kind = FileFaultKind::EntryGap {
                    after: gap.previous_index,
                    found: gap.next_index,
                };
                let messages = [
                    "slice bounds out of range",
                    "wal: slice bounds out of range",
                ];
                self.add_fault(kind, &gap.segment, gap.offset, &messages);
            }
        }
        // The commit index must lie within the WAL. After damage, the WAL's end is unknown.
        let last_index = self
            .last_entry
            .map_or(snapshot_index, |last| last.index.max(snapshot_index));
        if let Some(state) = self.hard_state
            && state.commit > last_index
            && !self.is_stopped
        {
            let kind = FileFaultKind::CommitPastEnd {
                commit: state.commit,
                last_index,
            };
            let text = format!("state.commit {} is out of range", state.commit);
            self.faults
                .push(FileFault::new(kind).with_messages(&[&text]));
        }
    }

    /// Checks the record at `offset..next` of the segment `name`. Returns false if reading must stop.
    fn check_record(
        &mut self,
        record: &Record,
        name: &str,
        reader: &mut ReadAheadBuffer<'_>,
        (offset, next): (u64, u64),
        is_last: bool,
    ) -> bool {
        let Some(kind) = record.known_kind() else {
            let why = format!("type {} is unknown", record.kind);
            let text = format!("unexpected block type {}", record.kind);
            self.stop_with_fault(FileFaultKind::RecordBroken { why }, name, offset, &[&text]);
            return false;
        };
        if kind == RecordKind::Crc {
            // The running checksum is 0 in the first segment that is read, so there is nothing to compare.
            if self.running_crc != 0 && record.crc != self.running_crc {
                let kind = FileFaultKind::ChainCrc {
                    stored: record.crc,
                    computed: self.running_crc,
                };
                self.stop_with_fault(kind, name, offset, &["crc mismatch"]);
                return false;
            }
            self.running_crc = record.crc;
            return true;
        }
        let computed = crc32c::crc32c_append(self.running_crc, record.data());
        if computed != record.crc {
            if is_last && is_torn(reader, offset, next) {
                self.report_torn_record(name, reader, offset);
            } else {
                let kind = FileFaultKind::RecordCrc {
                    stored: record.crc,
                    computed,
                };
                self.stop_with_fault(kind, name, offset, &["crc mismatch"]);
            }
            return false;
        }
        self.running_crc = computed;
        let is_decoded = self.add_content(kind, record.data(), name, offset).is_ok();
        if !is_decoded {
            let why = "its content cannot be decoded".to_owned();
            let kind = FileFaultKind::RecordBroken { why };
            self.stop_with_fault(kind, name, offset, &["unmarshal"]);
        }
        is_decoded
    }

    /// Decodes the data of an intact record, and updates what is known about the WAL.
    fn add_content(
        &mut self,
        kind: RecordKind,
        data: &[u8],
        name: &str,
        offset: u64,
    ) -> Result<(), prost::DecodeError> {
        match kind {
            RecordKind::Metadata => self.check_metadata(data, name, offset),
            RecordKind::Entry => self.add_entry(Entry::decode(data)?, name, offset),
            RecordKind::State => {
                let State { term, vote, commit } = State::decode(data)?;
                self.hard_state = Some(HardState { term, vote, commit });
            }
            RecordKind::Snapshot => {
                let SnapshotRecord { index, term } = SnapshotRecord::decode(data)?;
                if self.snapshots.len() >= 2 * MAX_SNAPSHOTS {
                    self.snapshots.drain(..MAX_SNAPSHOTS);
                }
                self.snapshots.push(EntryPosition { index, term });
            }
            RecordKind::Crc => {}
        }
        Ok(())
    }

    /// Compares the metadata with the first segment's as bytes, so it need not be decodable.
    fn check_metadata(&mut self, data: &[u8], name: &str, offset: u64) {
        self.identity = self.identity.or_else(|| parse_metadata(data));
        let head = data.get(..COMPARED_METADATA_BYTES).unwrap_or(data);
        if *self.first_metadata.get_or_insert_with(|| head.to_vec()) != head {
            let messages = ["wal: conflicting metadata found"];
            self.stop_with_fault(FileFaultKind::MetadataConflict, name, offset, &messages);
        }
    }

    fn add_entry(&mut self, Entry { term, index }: Entry, name: &str, offset: u64) {
        if let Some(last) = self.last_entry {
            // A lower index is not a gap. It overwrites uncommitted entries.
            if index > last.index.saturating_add(1) && self.gaps.len() < MAX_GAPS {
                self.gaps.push(Gap {
                    previous_index: last.index,
                    next_index: index,
                    segment: name.to_owned(),
                    offset,
                });
            }
        }
        let position = EntryPosition { index, term };
        self.first_entry.get_or_insert(position);
        self.last_entry = Some(position);
    }

    /// Checks the space after a segment's last record, which ends at `offset`. It must hold only
    /// zeros. The last segment must also have room left, because etcd preallocates it and starts
    /// another when it is full.
    fn check_segment_end(
        &mut self,
        name: &str,
        reader: &mut ReadAheadBuffer<'_>,
        offset: u64,
        is_last: bool,
    ) {
        let file_bytes = reader.source().len();
        if is_last && offset == file_bytes && file_bytes < SEGMENT_BYTES {
            self.add_fault(FileFaultKind::NoReservedSpace, name, offset, &[]);
        }
        if is_last && offset >= SEGMENT_BYTES {
            self.full_last_segment = Some(name.to_owned());
        }
        let trailing_bytes = file_bytes.saturating_sub(offset).min(TRAILING_SEARCH_BYTES);
        let trailing = reader.read(offset, usize::try_from(trailing_bytes).unwrap_or(0));
        let has_trailing_data = trailing.is_ok_and(|bytes| bytes.iter().any(|&byte| byte != 0));
        let search_end = offset.saturating_add(RECORD_SEARCH_BYTES);
        if is_last && let Some(follows_at) = find_record(reader, offset, search_end) {
            let kind = FileFaultKind::RecordsBehindEnd { follows_at };
            self.add_fault(kind, name, offset, &[]);
        } else if has_trailing_data {
            self.add_fault(FileFaultKind::BytesBehindEnd, name, offset, &[]);
        }
    }

    /// Reports the record at `offset`, which looks torn. It counts as torn only if no intact record follows.
    /// If an intact record starts within the length that this record claims, the length field is damaged. If
    /// one starts after that length, it may belong to either the interrupted write or a later write.
    fn report_torn_record(&mut self, name: &str, reader: &mut ReadAheadBuffer<'_>, offset: u64) {
        let length = reader.read(offset, 8).ok();
        let length = length.and_then(|bytes| bytes.try_into().ok());
        // The top byte of the length field encodes the padding.
        let claimed_bytes = length.map_or(0, u64::from_le_bytes) & 0x00ff_ffff_ffff_ffff;
        let body_offset = offset + LENGTH_BYTES;
        let end = body_offset.saturating_add(claimed_bytes);
        if let Some(follows_at) = find_record(reader, body_offset, end) {
            let kind = FileFaultKind::BrokenLength { follows_at };
            self.stop_with_fault(kind, name, offset, &[]);
            return;
        }
        let kind = match find_record(reader, end, end.saturating_add(RECORD_SEARCH_BYTES)) {
            Some(follows_at) => FileFaultKind::RecordsBehindEnd { follows_at },
            None => FileFaultKind::TornTail,
        };
        self.add_fault(kind, name, offset, &[]);
    }

    /// Marks the faults found so far as preceding the start segment, and resumes the check if one of them had
    /// stopped it. The start segment is the one from which etcd loads entries when the member starts. Call
    /// this before checking that segment.
    pub(crate) fn mark_start_segment(&mut self) {
        for fault in &mut self.faults {
            fault.set_before_start();
        }
        // etcd uses a new decoder from here (`wal.ReadAll`).
        self.running_crc = 0;
        if std::mem::take(&mut self.is_stopped) {
            self.first_entry = None;
            self.last_entry = None;
        }
    }

    fn add_fault(&mut self, kind: FileFaultKind, name: &str, offset: u64, messages: &[&str]) {
        let fault = FileFault::new(kind).in_file(name).at_offset(offset);
        self.faults.push(fault.with_messages(messages));
    }

    fn stop_with_fault(&mut self, kind: FileFaultKind, name: &str, offset: u64, messages: &[&str]) {
        self.add_fault(kind, name, offset, messages);
        self.is_stopped = true;
    }
}
