// SPDX-License-Identifier: Apache-2.0

//! Joins and splits the results of scanners, to put a log in time order without keeping its lines in memory.
//!
//! Each `Scanner` has read one *segment*: a chronological part of one member's log. It holds the current
//! `run` (from a start of etcd to its exit), the `previous_run`, and the problems of `older_runs`.
//! Once it has seen a start, `run_before_start` holds the lines before that start.
//!
//! A start logs several lines, numbered as *steps*: for example, "Running: " is step 2, and "starting an etcd
//! server" is step 4. These lines can be split between two segments.

use std::mem;

use super::run::Run;
use super::scanner::Scanner;
use super::types::{Identity, LogStats};
use crate::catalogue::Event;

/// Concurrent goroutines can write their lines this far out of order.
pub(crate) const JITTER_SECONDS: i64 = 2;

impl Scanner<'_> {
    /// Whether `later` begins more than [`JITTER_SECONDS`] before this segment ends.
    pub(crate) fn overlaps(&self, later: &Self) -> bool {
        let times = self.stats.last_time.zip(later.stats.first_time);
        times.is_some_and(|(end, start)| start.as_second() + JITTER_SECONDS < end.as_second())
    }

    pub(crate) fn has_exited(&self) -> bool {
        self.run.crashed() || self.run.summary.signal.is_some()
    }

    /// Whether this segment also shows the exit and the active problems of `other`.
    pub(crate) fn shows_problems_of(&self, other: &Self) -> bool {
        let active = &self.run.active.by_signature;
        let resolved = &self.run.resolved.by_signature;
        let has_signature = |index| active.contains_key(&index) || resolved.contains_key(&index);
        other.run.active.signature_indexes().all(has_signature)
            && (self.has_exited() || !other.has_exited())
    }

    pub(crate) fn empty_clone(&self) -> Self {
        Self::new(self.catalogue, self.file.clone())
    }

    /// The ID of the member that wrote the last lines.
    pub(crate) fn member_id(&self) -> Option<&str> {
        let id_in_run = self.run.member_id.as_deref();
        id_in_run.or(self.identity.member_id.as_deref())
    }

    /// Adds the segment that follows this one in time.
    pub(crate) fn append(&mut self, mut later: Self) {
        let overlaps = self.overlaps(&later);
        // A member that starts without data under the ID that it had before was wiped.
        if let Some(id) = later.identity.empty_start_id.as_deref()
            && self.member_id() == Some(id)
            && !overlaps
        {
            self.identity.wiped_member_id = Some(id.to_owned());
        }
        self.merge_identity(mem::take(&mut later.identity));
        if !later.voters.is_empty() {
            self.voters = mem::take(&mut later.voters);
        }
        let later_stats = mem::take(&mut later.stats);
        // If `later` contains a start, only the lines before that start continue this segment's run.
        if let Some(rest_of_run) = later.run_before_start.take() {
            self.run.append(self.catalogue, rest_of_run, overlaps);
            self.append_new_runs(later);
        } else {
            self.run.append(self.catalogue, later.run, overlaps);
        }
        self.add_stats(later_stats);
    }

    /// Adds the runs that start in `later`. The last of them becomes the current run.
    fn append_new_runs(&mut self, later: Self) {
        if self.stats.starts == 0 {
            self.first_start_step = later.first_start_step;
        }
        let mut replaced_run = mem::replace(&mut self.run, later.run);
        self.run.inherit_alarms(self.catalogue, &mut replaced_run);
        if replaced_run.is_starting_before_step(later.first_start_step) {
            // One start is split between the segments, and both have counted it.
            self.stats.starts -= 1;
        } else {
            self.archive_run(replaced_run);
        }

        // `later` numbered its runs from 1, so add the starts that precede them.
        self.run.summary.number += self.stats.starts;
        if let Some(mut previous) = later.previous_run {
            previous.summary.number += self.stats.starts;
            let older = self.previous_run.replace(previous);
            self.older_runs.absorb_run(older);
        }
        self.older_runs.absorb(later.older_runs);
        self.restarts.append(later.restarts);
    }

    fn add_stats(&mut self, later: LogStats) {
        let stats = &mut self.stats;
        stats.lines += later.lines;
        stats.bytes += later.bytes;
        stats.cut_lines += later.cut_lines;
        stats.recognized_lines += later.recognized_lines;
        stats.unrecognized_lines += later.unrecognized_lines;
        stats.starts += later.starts;
        stats.crashes += later.crashes;
        stats.second_hand_lines += later.second_hand_lines;
        stats.has_setup_lines |= later.has_setup_lines;
        stats.is_snap |= later.is_snap;
        stats.has_sqlite |= later.has_sqlite;
        stats.platform = stats.platform.or(later.platform);
        let first_times = [stats.first_time, later.first_time];
        stats.first_time = first_times.into_iter().flatten().min();
        stats.last_time = stats.last_time.max(later.last_time);
        stats.format = stats.format.or(later.format);
        stats.wrapper = stats.wrapper.or(later.wrapper);
    }

    fn merge_identity(&mut self, newer: Identity) {
        let identity = &mut self.identity;
        // If `newer` has a start without data, the entries that were discarded before it no longer matter.
        if newer.empty_start_id.is_some() {
            identity.has_discarded_entries = false;
        }
        identity.has_discarded_entries |= newer.has_discarded_entries;
        for (slot, value) in [
            (&mut identity.name, newer.name),
            (&mut identity.member_id, newer.member_id),
            (&mut identity.cluster_id, newer.cluster_id),
            (&mut identity.data_dir, newer.data_dir),
            (&mut identity.client_urls, newer.client_urls),
            (&mut identity.empty_start_id, newer.empty_start_id),
            (&mut identity.wiped_member_id, newer.wiped_member_id),
            (&mut identity.version, newer.version),
            (&mut identity.removed_member_id, newer.removed_member_id),
        ] {
            *slot = value.or(slot.take());
        }
        for cluster in &newer.foreign_cluster_ids {
            identity.note_foreign_cluster(cluster);
        }
    }

    /// Returns a scanner for another member, whose name was just logged. etcd logs its name a few lines into
    /// a start. A start in progress therefore belongs to the other member, and moves to the new scanner.
    pub(crate) fn split_off_start(&mut self) -> Self {
        let mut other = self.empty_clone();
        if !self.run.is_starting_before_step(Event::NAME_STEP) {
            return other;
        }
        // The previous run becomes the current one again, so undo what `archive_run` counted.
        let resumed_run = if let Some(previous) = self.previous_run.take() {
            self.stats.crashes -= u64::from(previous.crashed());
            self.restarts.remove(&previous);
            previous
        } else {
            self.run_before_start.take().unwrap_or_default()
        };
        other.run = mem::replace(&mut self.run, resumed_run);
        // The start had inherited this member's alarms, so take them back.
        self.run.inherit_alarms(self.catalogue, &mut other.run);
        self.stats.starts -= 1;
        // The other member's times must not make this member's findings look old.
        self.stats.last_time = self.run.active.last_time().or(self.stats.last_time);
        other.run.summary.number = 1;
        other.stats.starts = 1;
        other.first_start_step = other.run.first_start_step;
        // The new segment begins with its start, so no lines precede it.
        other.run_before_start = Some(Run::default());
        other
    }
}
