// SPDX-License-Identifier: Apache-2.0

//! Checks all segments of a WAL in order, and reports missing ones.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::checker::WalChecker;
use super::report::{SegmentReport, WalReport};
use super::segment::{Segment, list_segments};
use crate::Progress;
use crate::fault::{FileFault, FileFaultKind, Verdict};
use crate::source::{FileSource, Source};

/// Checks all segments in `dir`. `start` is the index of the raft snapshot that the member starts
/// from, 0 if it has none, or `None` if that is unknown. The member needs no entries from the
/// segments before that index (`wal.openAtIndex`).
pub fn check_wal(
    dir: &Path,
    start: Option<u64>,
    progress: &(dyn Fn(Progress) + Sync),
) -> io::Result<WalReport> {
    let open = |name: &str| FileSource::open(&dir.join(name));
    Ok(check_segments(&list_segments(dir)?, open, start, progress))
}

impl WalReport {
    /// Checks the newest segments of a WAL, held in memory by file name.
    pub fn from_segments(files: &BTreeMap<String, Vec<u8>>) -> Self {
        let segments = files.keys().filter_map(|name| Segment::parse(name));
        let open = |name: &str| Ok(files.get(name).map(Vec::as_slice).unwrap_or_default());
        check_segments(&segments.collect::<Vec<_>>(), open, None, &|_| ())
    }
}

/// Checks that the segments cover `start` (see [`check_wal`]), are consecutive and are intact.
fn check_segments<S: Source>(
    segments: &[Segment],
    open: impl Fn(&str) -> io::Result<S>,
    start: Option<u64>,
    progress: &(dyn Fn(Progress) + Sync),
) -> WalReport {
    let mut checker = WalChecker::default();
    let mut reports: Vec<SegmentReport> = Vec::new();
    let start_segment = find_start_segment(segments, start, &mut checker.faults);
    let mut expected = segments.first().map(|segment| segment.sequence);
    let last = segments.len().saturating_sub(1);
    for (position, segment) in segments.iter().enumerate() {
        if let Some(expected) = expected
            && expected != segment.sequence
        {
            let kind = FileFaultKind::SequenceGap {
                expected,
                found: segment.sequence,
            };
            let fault = FileFault::new(kind).in_file(&segment.name);
            // etcd's error depends on the release and on whether the member starts before or after the gap.
            checker.faults.push(fault.with_messages(&[
                "wal: file not found",
                "do not increase continuously",
                "crc mismatch",
            ]));
            // The checksums after a gap cannot match, so do not report them too.
            checker.is_stopped = true;
        }
        expected = segment.sequence.checked_add(1);
        // etcd starts reading at `start_segment`, so mark the faults so far as preceding it. Skip this at
        // position 0, where the only possible fault is `StartMissing`, which does affect the start.
        if position > 0 && position == start_segment {
            checker.mark_start_segment();
        }
        match open(&segment.name) {
            Ok(file) => {
                reports.push(checker.check_segment(&segment.name, &file, position == last));
                progress(Progress::Bytes(file.len()));
            }
            Err(error) => {
                let fault = FileFault::unreadable(&segment.name, error);
                checker.faults.push(fault);
                checker.is_stopped = true;
            }
        }
    }
    checker.finish();
    let mut report = checker.into_report(reports);
    if start_segment > 0 {
        report.starts_in = Some(segments[start_segment].name.clone());
    }
    report
}

/// Returns the position of the segment that holds the index `start`, or 0 if `start` is unknown. If the
/// segment is missing, adds a fault and returns 0.
fn find_start_segment(all: &[Segment], start: Option<u64>, faults: &mut Vec<FileFault>) -> usize {
    let Some(oldest) = all.first() else {
        faults.push(FileFault::new(FileFaultKind::WalMissing));
        return 0;
    };
    let Some(start) = start else { return 0 };
    if let Some(position) = all.iter().rposition(|segment| segment.first_index <= start) {
        return position;
    }
    let kind = FileFaultKind::StartMissing {
        snapshot_index: start,
        first_index: oldest.first_index,
    };
    faults.push(FileFault::new(kind).with_messages(&["wal: file not found"]));
    0
}

impl WalChecker {
    pub(crate) fn into_report(self, segments: Vec<SegmentReport>) -> WalReport {
        let last_snapshot = self.snapshots.iter().max_by_key(|snapshot| snapshot.index);
        let verdict =
            Verdict::from_worst_severity(self.faults.iter().map(|fault| fault.severity).max());
        WalReport {
            verdict,
            identity: self.identity,
            segments,
            first_entry: self.first_entry,
            last_entry: self.last_entry,
            hard_state: self.hard_state,
            last_snapshot: last_snapshot.copied(),
            starts_in: None,
            snapshots: self.snapshots,
            faults: self.faults,
        }
    }
}
