// SPDX-License-Identifier: Apache-2.0

//! Distinguishes a restart loop from routine restarts.

use std::collections::VecDeque;

use jiff::{SignedDuration, Timestamp};

use super::run::Run;
use super::types::{Evidence, Hit};
use crate::catalogue::RESTART_LOOP;

/// The kubelet waits up to five minutes before a restart, and kubeadm's startup probe takes four.
const MAX_RESTART_GAP: SignedDuration = SignedDuration::from_mins(10);
/// The number of recent starts that are kept.
const MAX_STARTS: usize = 32;

/// The last starts of the process, oldest first, and whether each became ready.
#[derive(Debug, Default)]
pub(super) struct Restarts(VecDeque<(Evidence, bool)>);

impl Restarts {
    /// Records the start of `run`, which is the part of the log from one start of etcd to the next.
    pub(super) fn add(&mut self, run: &Run) {
        let ready = run.summary.ready_line.is_some();
        match (&run.start, self.0.back_mut()) {
            (Some(start), _) => self.push((start.clone(), ready)),
            // k3s starts etcd twice in one process, and the second start decides.
            (None, Some((_, was_ready))) => *was_ready = ready,
            (None, None) => {}
        }
    }

    /// Undoes `add`.
    pub(super) fn remove(&mut self, run: &Run) {
        if run.start.is_some() {
            self.0.pop_back();
        }
    }

    pub(super) fn append(&mut self, later: Self) {
        for (start, became_ready) in later.0 {
            // Two copies of one log have the same starts.
            let is_copy = |(known, _): &(Evidence, bool)| {
                known.file != start.file && known.time.is_some() && known.time == start.time
            };
            if !self.0.iter().any(is_copy) {
                self.push((start, became_ready));
            }
        }
    }

    fn push(&mut self, start: (Evidence, bool)) {
        if self.0.len() == MAX_STARTS {
            self.0.pop_front();
        }
        self.0.push_back(start);
    }

    /// Returns the restart loop that the last start belongs to, if any. The log ends at `end`.
    pub(super) fn current_loop(&self, end: Option<Timestamp>, is_serving: bool) -> Option<Hit> {
        // Walk back from the last start. `first` is the earliest start that belongs to the same series.
        let (last, is_ready) = self.0.back()?;
        let (mut first, mut count) = (last, 1);
        let (mut any_ready, mut longest_gap) = (*is_ready, SignedDuration::ZERO);
        for (start, was_ready) in self.0.iter().rev().skip(1) {
            let gap = first.time.zip(start.time).map(|(b, a)| b.duration_since(a));
            let has_recovered = *is_ready && !was_ready;
            // Without times, an earlier start that became ready is assumed to be long ago.
            let is_long_ago = gap.map_or(*was_ready, |gap| gap > MAX_RESTART_GAP);
            if has_recovered || is_long_ago {
                break;
            }
            (first, count) = (start, count + 1);
            any_ready |= was_ready;
            longest_gap = longest_gap.max(gap.unwrap_or_default());
        }
        // A serving member has left the loop once it has run for longer than between any two starts.
        let limit = if is_serving {
            longest_gap
        } else {
            MAX_RESTART_GAP
        };
        let times = end.zip(last.time);
        let has_stayed_up = times.is_some_and(|(end, start)| end.duration_since(start) > limit);
        // Three starts are a loop, or four if any of them became ready.
        (count >= 3 + u64::from(any_ready) && !has_stayed_up)
            .then(|| Hit::derived(RESTART_LOOP, count, first, last))
    }
}
