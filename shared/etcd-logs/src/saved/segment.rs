// SPDX-License-Identifier: Apache-2.0

//! Decides which segments of which files belong to the same member.

use jiff::Timestamp;

use crate::error::{LogError, MAX_MEMBERS};
use crate::scan::Scanner;
use crate::wrapper::log_stem;

/// Concurrent goroutines can write their lines this far out of order.
pub(super) const JITTER_SECONDS: i64 = 2;

/// Scanned lines of one member, in time order.
pub(super) struct Segment<'c> {
    pub(super) label: String,
    /// Empty while its file is being read.
    pub(super) files: Vec<String>,
    pub(super) scanner: Scanner<'c>,
}

impl Segment<'_> {
    /// Whether `later` starts before this segment ends.
    pub(super) fn overlaps(&self, later: &Self) -> bool {
        let times = self
            .scanner
            .stats
            .last_time
            .zip(later.scanner.stats.first_time);
        times.is_some_and(|(end, start)| start.as_second() + JITTER_SECONDS < end.as_second())
    }

    /// When in doubt the answer is no, because joining would let one member's recovery hide another
    /// member's crash.
    pub(super) fn is_same_member(&self, later: &Self) -> bool {
        let equal = |a: Option<&str>, b: Option<&str>| a.zip(b).map(|(a, b)| a == b);
        let name = equal(self.name(), later.name());
        let id = equal(self.scanner.member_id(), later.scanner.member_id());
        let same_log = self.files.last().map(|file| log_stem(file))
            == later.files.last().map(|file| log_stem(file));
        let ran_together = id == Some(false) && self.overlaps(later);
        if !self.label.is_empty() && !later.label.is_empty() {
            let is_generic = matches!(self.label.as_str(), "etcd" | "localhost");
            return self.label == later.label
                && (same_log || !ran_together && name.unwrap_or(!is_generic));
        }
        !ran_together
            && name
                .or(id)
                .unwrap_or(same_log && self.label == later.label && !self.overlaps(later))
    }

    pub(super) fn name(&self) -> Option<&str> {
        self.scanner
            .identity
            .name
            .as_deref()
            .filter(|name| *name != "default")
    }
}

/// Joins the segments of each member in time order.
pub(super) fn join_by_member(mut segments: Vec<Segment<'_>>) -> Result<Vec<Segment<'_>>, LogError> {
    // A crash without any time is assumed to be current.
    segments
        .sort_by_cached_key(|segment| segment.scanner.stats.last_time.unwrap_or(Timestamp::MAX));
    let mut members: Vec<Segment<'_>> = Vec::new();
    for segment in segments {
        if let Some(member) = members
            .iter_mut()
            .rfind(|member| member.is_same_member(&segment))
        {
            member.scanner.append(segment.scanner);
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
