// SPDX-License-Identifier: Apache-2.0

//! Dates the entries of a log, which have no time, by the renewals of the Leases in kube-system.

use super::{End, Remains};
use crate::wire::Message;

/// `spec.renewTime.seconds` of a Lease.
const RENEWAL: [u32; 3] = [2, 4, 1];
/// After a longer pause, the API servers were down, and so deleted nothing until the later renewal.
const MAX_PAUSE_SECONDS: i64 = 60;
/// An API server gives a request up after this time.
const REQUEST_SECONDS: i64 = 60;

/// Raft indexes with their seconds since 1970. Both rise.
#[derive(Default)]
pub(super) struct Clock(Vec<(u64, i64)>);

impl Clock {
    pub fn see_lease(&mut self, index: u64, value: &[u8]) {
        if let Some(time) = Message::stored(value)
            .at(&RENEWAL)
            .number()
            .filter(|it| *it > 0)
        {
            self.add(index, time);
        }
    }

    pub fn add(&mut self, index: u64, time: i64) {
        if self
            .0
            .last()
            .is_none_or(|last| index > last.0 && time > last.1)
        {
            self.0.push((index, time));
        }
    }

    /// The time of the first renewal from `index` on.
    pub fn after(&self, index: u64) -> Option<i64> {
        Some(self.0.get(self.0.partition_point(|it| it.0 < index))?.1)
    }

    /// The first entry that is this much later than the one at `index`. `None` if the log has no times.
    fn index_after(&self, index: u64, seconds: i64) -> Option<u64> {
        let time = self.after(index)?.saturating_add(seconds);
        Some(
            self.0
                .iter()
                .find(|it| it.1 >= time)
                .map_or(u64::MAX, |it| it.0),
        )
    }

    pub fn at(&self, index: u64) -> Option<i64> {
        let before = self.0[..self.0.partition_point(|it| it.0 < index)].last();
        match (before.map(|it| it.1), self.after(index)) {
            (Some(before), Some(after)) if after - before <= MAX_PAUSE_SECONDS => {
                Some(before.midpoint(after))
            }
            (before, after) => after.or(before),
        }
    }
}

impl Remains {
    pub(super) fn date(&mut self, clock: &Clock) {
        let lives = self.objects.iter().flat_map(|it| &it.lives);
        let ends = lives.flat_map(|it| &it.versions).map(|it| it.until);
        self.times = ends.filter_map(|it| Some((it, clock.at(it)?))).collect();
        if let Some(log) = &mut self.log {
            log.time = clock.after(log.first_index);
            if let Some(index) = clock.index_after(log.first_index, REQUEST_SECONDS) {
                self.settle_at(index);
            }
        }
    }

    /// Up to this entry, a deletion can repeat one from before the log, and then proves nothing about an older object.
    pub(super) fn settle_at(&mut self, index: u64) {
        // Nothing comes before the first entry.
        let Some(log) = self.log.filter(|it| it.first_index > 1) else {
            return;
        };
        for life in self.objects.iter_mut().flat_map(|it| &mut it.lives) {
            let revision = life.versions.iter().filter_map(|it| it.revision).max();
            if life.end == End::Deleted
                && revision <= log.revision
                && life.versions.last().is_some_and(|it| it.until < index)
            {
                life.end = End::Unclear;
            }
        }
    }
}
