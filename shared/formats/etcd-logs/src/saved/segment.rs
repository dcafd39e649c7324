// SPDX-License-Identifier: Apache-2.0

//! Joins the parts (segments) of each member's log, which may be rotated, copied or mixed with other logs.

use jiff::Timestamp;

use crate::error::{LogError, MAX_MEMBERS};
use crate::scan::Scanner;
use crate::wrapper::log_stem;

/// Scanned lines of one member, in time order.
pub(super) struct Segment<'c> {
    /// The pod, host or container that wrote the lines. It is empty if unknown.
    pub(super) label: String,
    /// The names of the files that the lines came from. A file is added only after it has been read.
    pub(super) files: Vec<String>,
    pub(super) scanner: Scanner<'c>,
}

impl Segment<'_> {
    /// Whether `other` is a copy of some of this segment's lines. Bundles often have a log twice.
    fn contains(&self, other: &Self) -> bool {
        let (stats, other_stats) = (&self.scanner.stats, &other.scanner.stats);
        let second = |time: Option<Timestamp>| time.map(Timestamp::as_second);
        // A copy can be shorter than the time by which two consecutive parts may overlap.
        let is_same_span = other_stats.first_time.is_some()
            && (other_stats.first_time < stats.last_time
                && other_stats.last_time <= stats.last_time
                || stats.first_time == other_stats.first_time
                    && stats.recognized_lines == other_stats.recognized_lines);
        // Two segments of the file that is being read never count as copies. Their `files` are still empty.
        !other.files.is_empty()
            && (self.scanner.overlaps(&other.scanner) || is_same_span)
            && second(stats.first_time) <= second(other_stats.first_time)
            && second(stats.last_time) >= second(other_stats.last_time)
            && stats.recognized_lines >= other_stats.recognized_lines
            && self.scanner.shows_problems_of(&other.scanner)
    }

    /// Whether this is the end of a container's log that lacks its start, and `earlier` is its stopped predecessor.
    fn is_later_run_than(&self, earlier: &Self) -> bool {
        let (stats, end) = (&self.scanner.stats, earlier.scanner.stats.last_time);
        !self.label.is_empty()
            && earlier.scanner.has_exited()
            && stats.starts == 0
            && stats.format.is_some()
            && stats.second_hand_lines == 0
            && stats
                .first_time
                .zip(end)
                .is_some_and(|(first, end)| first.duration_since(end).as_secs() > 30)
    }

    /// Whether one member wrote both segments. Returns false when in doubt, because joining them would
    /// let one member's recovery hide another member's crash.
    pub(super) fn is_same_member(&self, later: &Self) -> bool {
        let equal = |a: Option<&str>, b: Option<&str>| a.zip(b).map(|(a, b)| a == b);
        let same_name = equal(self.name(), later.name());
        let same_id = equal(self.scanner.member_id(), later.scanner.member_id());
        // A log and its rotated files have the same stem.
        let same_log = self.files.last().map(|file| log_stem(file))
            == later.files.last().map(|file| log_stem(file));
        let overlaps = self.scanner.overlaps(&later.scanner);
        // An overlap alone does not prove two members, because times can step back within one member's log.
        // It does if this segment's process has exited, because that process can write no more lines.
        let outlives_exit = overlaps && self.scanner.has_exited();
        let ran_together = same_id == Some(false) && overlaps;
        if !self.label.is_empty() && !later.label.is_empty() {
            // Many members can share a generic label, so across logs their names must match too.
            let is_generic = matches!(self.label.as_str(), "etcd" | "localhost");
            let is_same_across_logs = !ran_together && same_name.unwrap_or(!is_generic);
            return self.label == later.label && (same_log || is_same_across_logs);
        }
        // The names decide if both are known, then the IDs, and otherwise the file and the label.
        let continues_log = same_log && self.label == later.label && !outlives_exit;
        !ran_together && same_name.or(same_id).unwrap_or(continues_log)
    }

    /// Returns the member's name, unless it is etcd's default, which identifies nobody.
    pub(super) fn name(&self) -> Option<&str> {
        let name = self.scanner.identity.name.as_deref();
        name.filter(|name| *name != "default")
    }
}

/// Joins the segments of each member in time order.
pub(super) fn join_by_member(mut segments: Vec<Segment<'_>>) -> Result<Vec<Segment<'_>>, LogError> {
    // A segment without times, such as a bare stack trace, is assumed to be the newest.
    segments
        .sort_by_cached_key(|segment| segment.scanner.stats.last_time.unwrap_or(Timestamp::MAX));
    let mut members: Vec<Segment<'_>> = Vec::new();
    for segment in segments {
        if let Some(member) = members.iter_mut().rfind(|it| it.is_same_member(&segment)) {
            // If one is a copy of part of the other, keep the larger, so that no line counts twice.
            if segment.contains(member) || segment.is_later_run_than(member) {
                member.scanner = segment.scanner;
            } else if !member.contains(&segment) {
                member.scanner.append(segment.scanner);
            }
            member.files.extend(segment.files);
            member.files.dedup();
        } else if members.len() == MAX_MEMBERS {
            return Err(LogError::TooManyMembers);
        } else {
            members.push(segment);
        }
    }
    Ok(members)
}
