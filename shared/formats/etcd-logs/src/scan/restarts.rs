// SPDX-License-Identifier: Apache-2.0

//! Distinguishes a restart loop from routine restarts.

use std::collections::VecDeque;

use jiff::{SignedDuration, Timestamp};

use super::run::Run;
use super::types::{Evidence, Hit};
use crate::catalogue::RESTART_LOOP;

/// The longest time between two starts of one restart loop. The kubelet waits up to five minutes before a
/// restart, and kubeadm's startup probe takes another four minutes to fail.
const MAX_RESTART_GAP: SignedDuration = SignedDuration::from_mins(10);
const MAX_STARTS: usize = 32;

/// The last starts of the process, oldest first.
#[derive(Debug, Default)]
pub(super) struct Restarts(VecDeque<Start>);

#[derive(Debug)]
struct Start {
    line: Evidence,
    became_ready: bool,
}

impl Restarts {
    /// Records the start of `run`, which is the part of the log from one start of etcd to the next.
    pub(super) fn add(&mut self, run: &Run) {
        let became_ready = run.summary.ready_line.is_some();
        if let Some(line) = run.start.clone() {
            self.push(Start { line, became_ready });
        } else if let Some(last) = self.0.back_mut() {
            // k3s starts etcd twice in one process. The two count as one start, with the second's result.
            last.became_ready = became_ready;
        }
    }

    /// Undoes `add`.
    pub(super) fn remove(&mut self, run: &Run) {
        if run.start.is_some() {
            self.0.pop_back();
        }
    }

    pub(super) fn append(&mut self, later: Self) {
        for start in later.0 {
            // Two copies of one log have the same starts.
            let is_copy = |Start { line, .. }: &Start| {
                line.file != start.line.file && line.time.is_some() && line.time == start.line.time
            };
            if !self.0.iter().any(is_copy) {
                self.push(start);
            }
        }
    }

    fn push(&mut self, start: Start) {
        if self.0.len() == MAX_STARTS {
            self.0.pop_front();
        }
        self.0.push_back(start);
    }

    /// Returns the restart loop that the last start belongs to, if any. The log ends at `end`.
    pub(super) fn current_loop(&self, end: Option<Timestamp>, is_serving: bool) -> Option<Hit> {
        // Walk back from the last start. `first` is the earliest start that belongs to the same series.
        let last = self.0.back()?;
        let (mut first, mut count) = (last, 1);
        let (mut any_ready, mut longest_gap) = (last.became_ready, SignedDuration::ZERO);
        for start in self.0.iter().rev().skip(1) {
            let gap = elapsed(start.line.time, first.line.time);
            let has_recovered = last.became_ready && !start.became_ready;
            // Without times, an earlier start that became ready is assumed to be long ago.
            let is_long_ago = gap.map_or(start.became_ready, |gap| gap > MAX_RESTART_GAP);
            if has_recovered || is_long_ago {
                break;
            }
            (first, count) = (start, count + 1);
            any_ready |= start.became_ready;
            longest_gap = longest_gap.max(gap.unwrap_or_default());
        }
        // A serving member has left the loop once its uptime exceeds the longest gap between these starts.
        let limit = if is_serving {
            longest_gap
        } else {
            MAX_RESTART_GAP
        };
        let has_stayed_up = elapsed(last.line.time, end).is_some_and(|uptime| uptime > limit);
        let min_starts = if any_ready { 4 } else { 3 };
        let is_loop = count >= min_starts && !has_stayed_up;
        is_loop.then(|| Hit::derived(RESTART_LOOP, count, &first.line, &last.line))
    }
}

fn elapsed(from: Option<Timestamp>, to: Option<Timestamp>) -> Option<SignedDuration> {
    Some(to?.duration_since(from?))
}
