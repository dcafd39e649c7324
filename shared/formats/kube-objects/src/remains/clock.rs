// SPDX-License-Identifier: Apache-2.0

//! Dates the entries of a log, which have no time, by the renewals of the Leases in kube-system.

use crate::wire::Message;

/// `spec.renewTime.seconds` of a Lease.
const RENEWAL: [u32; 3] = [2, 4, 1];
/// After a longer pause, the API servers were down, and so deleted nothing until the later renewal.
const MAX_PAUSE_SECONDS: i64 = 60;

/// Raft indexes with their seconds since 1970. Both rise.
#[derive(Default)]
pub(super) struct Clock(Vec<(u64, i64)>);

impl Clock {
    pub fn see_lease(&mut self, index: u64, value: &[u8]) {
        if let Some(time) = Message::stored(value)
            .at(&RENEWAL)
            .number()
            .filter(|it| *it > 0)
            && self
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
    pub fn index_after(&self, index: u64, seconds: i64) -> Option<u64> {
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
