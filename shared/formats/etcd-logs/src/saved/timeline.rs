// SPDX-License-Identifier: Apache-2.0

//! Puts the lines with one label (a pod, host or container) in time order, and scans them.
//!
//! The first lines are buffered until their direction is clear. A newest-first log is then reversed
//! batch by batch. Where time jumps back or another member appears, a new segment begins.
//! A *segment* is the result of scanning one member's lines over one stretch of time.

use super::segment::{Segment, join_by_member};
use crate::catalogue::Candidate;
use crate::error::{LogError, MAX_MEMBERS};
use crate::line::Format;
use crate::scan::{JITTER_SECONDS, Line, OtherMember, Scanner, election_order};
use crate::wrapper::LineMetadata;

/// The size of a batch. It may grow to four times this while the direction is unclear.
const BATCH_BYTES: usize = 96 * 1024;

/// A *clock* is one source of timestamps. Times are compared only within one clock, because formats differ in
/// zone and precision. Clocks 0 to 3 are etcd's own log formats (see `clock_index`). Clocks 4 and 5 are the
/// times that a log collector (the *wrapper*) added. An undated one counts seconds since midnight or boot.
const ETCD_CLOCKS: usize = 4;
const UNDATED_COLLECTOR_CLOCK: usize = ETCD_CLOCKS;
const DATED_COLLECTOR_CLOCK: usize = ETCD_CLOCKS + 1;

struct BufferedLine {
    number: u64,
    text: String,
    meta: LineMetadata,
    candidates: Vec<Candidate>,
}

pub(super) struct Timeline<'c> {
    pub(super) label: String,
    /// Whether the label names etcd, and not an application beside it.
    pub(super) has_prefixed_etcd_record: bool,
    /// Once the lines are known to be in time order, they are scanned without buffering.
    is_oldest_first: bool,
    batch: Vec<BufferedLine>,
    batch_bytes: usize,
    /// How often time advanced between buffered lines, minus how often it went back.
    time_trend: i64,
    last_buffered_times: [Option<i128>; DATED_COLLECTOR_CLOCK + 1],
    last_scanned_seconds: [i64; ETCD_CLOCKS],
    current: Scanner<'c>,
    /// In a newest-first log, the segment that follows the batch in time.
    newer_segment: Option<Segment<'c>>,
    finished: Vec<Segment<'c>>,
}

impl<'c> Timeline<'c> {
    pub(super) fn new(label: String, current: Scanner<'c>) -> Self {
        Self {
            label,
            has_prefixed_etcd_record: false,
            is_oldest_first: false,
            batch: Vec::new(),
            batch_bytes: 0,
            time_trend: 0,
            last_buffered_times: Default::default(),
            last_scanned_seconds: [i64::MIN; ETCD_CLOCKS],
            current,
            newer_segment: None,
            finished: Vec::new(),
        }
    }

    #[inline]
    pub(super) fn push(&mut self, line: &Line<'_>) -> Result<(), LogError> {
        if self.is_oldest_first {
            self.scan(line);
        } else {
            self.buffer_line(line);
        }
        // Join early to bound memory, because every jump back in time adds a segment.
        if self.finished.len() > 2 * MAX_MEMBERS {
            self.finished = join_by_member(std::mem::take(&mut self.finished))?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Vec<Segment<'c>>, LogError> {
        if !self.batch.is_empty() {
            self.scan_batch();
        }
        self.end_segment();
        self.finished.splice(..0, self.newer_segment);
        join_by_member(self.finished)
    }

    /// Adds a line to the batch and its time to the trend, and scans the batch once it is full.
    fn buffer_line(&mut self, line: &Line<'_>) {
        let meta = *line.meta;
        let collector_time = meta.wrapper_time.map(|time| time.as_nanosecond());
        let (clock, time) = match (meta.header.time, meta.undated_seconds) {
            (Some(time), _) => (clock_index(meta.header.format), Some(time.as_nanosecond())),
            (None, Some(seconds)) => (UNDATED_COLLECTOR_CLOCK, Some(i128::from(seconds))),
            (None, None) => (DATED_COLLECTOR_CLOCK, collector_time),
        };
        if let Some(time) = time {
            // An `Ordering` converts to -1, 0 or 1.
            let previous = self.last_buffered_times[clock].replace(time);
            self.time_trend += previous.map_or(0, |previous| time.cmp(&previous) as i64);
        }
        self.batch_bytes += line.text.len() + size_of::<BufferedLine>();
        self.batch.push(BufferedLine {
            number: line.number,
            text: line.text.to_owned(),
            meta,
            candidates: line.candidates.to_vec(),
        });
        // End a batch at a line with a timestamp, so that a crash is not separated from its stack trace.
        let can_end = time.is_some() && self.time_trend != 0;
        let limit = BATCH_BYTES * if can_end { 1 } else { 4 };
        if self.batch_bytes > limit {
            self.scan_batch();
        }
    }

    /// Scans the buffered lines, oldest first. A batch that had to be reversed is older than the
    /// previous batch, so it is scanned separately and `self.newer_segment` is then appended to it.
    fn scan_batch(&mut self) {
        let mut batch = std::mem::take(&mut self.batch);
        self.batch_bytes = 0;
        self.is_oldest_first = self.time_trend > 0;
        let reversed = self.is_newest_first(&batch);
        let mut newer_segments = Vec::new();
        if reversed {
            batch.reverse();
            self.end_segment();
            // `change_member` must not continue one of these with the older lines of this batch.
            newer_segments = std::mem::take(&mut self.finished);
        }
        for buffered in &batch {
            self.scan(&Line {
                number: buffered.number,
                text: &buffered.text,
                meta: &buffered.meta,
                candidates: &buffered.candidates,
            });
        }
        if !reversed {
            return;
        }
        self.end_segment();
        if let Some(newer) = self.newer_segment.take() {
            if let Some(last) = self.finished.last_mut()
                && last.is_same_member(&newer)
                && !last.scanner.overlaps(&newer.scanner)
            {
                last.scanner.append(newer.scanner);
            } else {
                self.finished.push(newer);
            }
        }
        // Keep this batch's oldest segment, so that it can be appended to the next, older batch.
        self.newer_segment = (!self.finished.is_empty()).then(|| self.finished.remove(0));
        // Segments that end at the same time are joined in this order, so the older ones come first.
        self.finished.append(&mut newer_segments);
        // Reset to the smallest newest-first trend, so that one oldest-first batch can change the direction.
        self.time_trend = -1;
    }

    /// Whether a batch is newest first. Its times decide, then raft's terms, and then the order in which
    /// etcd logs the stages of an election and of a start.
    fn is_newest_first(&self, batch: &[BufferedLine]) -> bool {
        if self.time_trend != 0 {
            return self.time_trend < 0;
        }
        let elections = Vec::from_iter(batch.iter().filter_map(|line| election_order(&line.text)));
        let term_trend = trend(elections.iter().map(|(term, _)| term));
        if term_trend != 0 {
            return term_trend < 0;
        }
        // The stages count only if some line has a time. Otherwise, startup lines that look reversed could be
        // the end of one run followed by the start of the next.
        let has_time = self.last_buffered_times.iter().any(Option::is_some);
        let steps = batch
            .iter()
            .filter_map(|line| self.current.startup_order(&line.candidates));
        let stage_trend = trend(elections.iter()) + trend(steps);
        has_time && stage_trend < 0
    }

    #[inline]
    fn scan(&mut self, line: &Line<'_>) {
        if let Some(time) = line.meta.header.time {
            let (clock, second) = (clock_index(line.meta.header.format), time.as_second());
            if second + JITTER_SECONDS < self.last_scanned_seconds[clock] {
                self.end_segment();
            }
            self.last_scanned_seconds[clock] = second;
        }
        // Unlabelled lines may mix members, so ask the scanner to report another member's line.
        let reject_other_members = self.label.is_empty();
        if let Some(other) = self.current.scan_line(line, reject_other_members) {
            self.change_member(other, line);
        }
    }

    /// Switches to the member that wrote `line`. A known ID resumes that member's last segment.
    #[cold]
    fn change_member(&mut self, other: OtherMember, line: &Line<'_>) {
        let next = match other {
            // etcd logs its name during a start, so a start in progress moves to the new scanner.
            OtherMember::Name => self.current.split_off_start(),
            OtherMember::Id(id) => {
                let segment_index = self.finished.iter().rposition(|segment| {
                    segment.scanner.member_id() == Some(&id)
                        && segment.scanner.stats.last_time <= line.meta.time()
                });
                match segment_index {
                    Some(index) => self.finished.remove(index).scanner,
                    None => self.current.empty_clone(),
                }
            }
        };
        self.end_segment();
        self.current = next;
        // The line belongs to the new scanner, so it must not be rejected again.
        self.current
            .scan_line(line, /* reject_other_members */ false);
    }

    #[cold]
    fn end_segment(&mut self) {
        let empty = self.current.empty_clone();
        let scanner = std::mem::replace(&mut self.current, empty);
        self.last_scanned_seconds = [i64::MIN; ETCD_CLOCKS];
        if scanner.stats.lines > 0 {
            self.finished.push(Segment {
                label: self.label.clone(),
                files: Vec::new(),
                scanner,
            });
        }
    }
}

fn clock_index(format: Format) -> usize {
    match format {
        Format::ZapJson => 0,
        Format::Capnslog => 1,
        Format::ZapConsole => 2,
        _ => 3,
    }
}

/// Returns the number of increases minus the number of decreases.
fn trend<T: Ord>(values: impl Iterator<Item = T> + Clone) -> i64 {
    let pairs = values.clone().zip(values.skip(1));
    pairs.map(|(value, next)| next.cmp(&value) as i64).sum()
}
