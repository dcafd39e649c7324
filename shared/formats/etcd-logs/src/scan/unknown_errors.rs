// SPDX-License-Identifier: Apache-2.0

//! Counts the errors and warnings that the catalogue does not know, so that recurring ones are reported.

use jiff::{SignedDuration, Timestamp};

use super::types::{Evidence, Hit};
use crate::format::Record;
use crate::line::Level;

/// The id of the finding for a recurring error that is not in the catalogue.
pub(crate) const UNLISTED_ERROR: &str = "unlisted-error";

const MAX_MESSAGES: usize = 16;
/// An error counts as recurring only if its first and last occurrence are at least this far apart.
const MIN_SPAN: SignedDuration = SignedDuration::from_secs(10);
/// An error counts as stopped once it has been absent for this long and for three of its average intervals.
const MIN_SILENCE: SignedDuration = SignedDuration::from_mins(5);

#[derive(Clone, Debug)]
struct UnknownError {
    /// The first eight words of the message that contain no digit. Repeats of an error share them.
    key: String,
    /// The number of occurrences from which the error counts as recurring.
    min_count: u64,
    is_about_peer: bool,
    /// The number of occurrences, with the first and last line.
    hit: Hit,
}

/// The most recent different errors, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct UnknownErrors(Vec<UnknownError>);

impl UnknownErrors {
    pub(super) fn add(&mut self, record: &Record<'_>, evidence: &Evidence) {
        let words = crate::line::truncate(&record.message, 256).split(' ');
        let is_error = record.header.level >= Some(Level::Error);
        self.insert(UnknownError {
            key: words
                .filter(|word| !word.contains(|c: char| c.is_ascii_digit()))
                .take(8)
                .collect(),
            min_count: match is_error {
                true if is_about_membership(record) => 1,
                true => 3,
                false => 5,
            },
            is_about_peer: record
                .source
                .is_some_and(|name| name.starts_with("rafthttp")),
            hit: Hit::derived(UNLISTED_ERROR, 1, evidence, evidence),
        });
    }

    pub(super) fn append(&mut self, later: Self) {
        later.0.into_iter().for_each(|error| self.insert(error));
    }

    pub(super) fn resolve_all_but_membership(&mut self) {
        self.0.retain(|error| error.min_count == 1);
    }

    pub(super) fn resolve_peer_errors(&mut self) {
        self.0.retain(|error| !error.is_about_peer);
    }

    fn insert(&mut self, mut error: UnknownError) {
        if let Some(index) = self.0.iter().position(|existing| existing.key == error.key) {
            let existing = self.0.remove(index).hit;
            error.hit.count += existing.count;
            error.hit.first = existing.first;
        } else if self.0.len() == MAX_MESSAGES {
            self.0
                .remove(self.0.iter().position(|it| it.min_count > 1).unwrap_or(0));
        }
        self.0.push(error);
    }

    /// Returns the errors that still recur when the log ends at `end`.
    pub(super) fn recurring(self, end: Option<Timestamp>) -> Vec<Hit> {
        let recurs = |hit: &Hit| {
            let (Some(first), Some(last), Some(end)) = (hit.first.time, hit.last.time, end) else {
                // Without times, nothing shows that the error has stopped.
                return true;
            };
            let span = last.duration_since(first);
            let interval = span / i32::try_from(hit.count - 1).unwrap_or(i32::MAX);
            span >= MIN_SPAN && end.duration_since(last) <= MIN_SILENCE.max(interval * 3)
        };
        let errors = self.0.into_iter();
        let frequent = errors.filter(|error| error.hit.count >= error.min_count);
        frequent
            .filter(|error| error.min_count == 1 || recurs(&error.hit))
            .map(|error| error.hit)
            .collect()
    }
}

/// Members that disagree about the membership keep working, and log no second error.
fn is_about_membership(record: &Record<'_>) -> bool {
    let topics = [
        "membership",
        "configuration change",
        "conf change",
        "ConfChange",
        "learner",
    ];
    record.source.is_some_and(|it| it.contains("membership"))
        || record
            .texts()
            .any(|text| topics.iter().any(|it| text.contains(it)))
}
