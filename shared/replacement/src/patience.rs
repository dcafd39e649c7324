// SPDX-License-Identifier: Apache-2.0

use std::time::{Duration, Instant};

/// The pause between two attempts.
pub(super) const PAUSE: Duration = Duration::from_millis(250);

/// How long something that may pass is tried again: for so many seconds, and every fifth of them once at
/// least. Quick tries do not make it short, and ones that each wait for a dead member do not make it long.
pub(super) struct Patience {
    tries: u32,
    until: Instant,
}

impl Patience {
    /// For so many seconds.
    pub fn of(seconds: u32) -> Self {
        Self::since(Instant::now(), seconds)
    }

    fn since(now: Instant, seconds: u32) -> Self {
        Self {
            tries: seconds / 5,
            until: now + Duration::from_secs(seconds.into()),
        }
    }

    /// Whether to try once more.
    pub(crate) fn lasts(&mut self) -> bool {
        self.lasts_at(Instant::now())
    }

    fn lasts_at(&mut self, now: Instant) -> bool {
        let lasts = self.tries > 0 || now < self.until;
        self.tries = self.tries.saturating_sub(1);
        lasts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tries(apart: Duration) -> usize {
        let mut now = Instant::now();
        let mut patience = Patience::since(now, 15);
        let mut tries = 0;
        while patience.lasts_at(now) {
            tries += 1;
            now += apart;
        }
        tries
    }

    #[test]
    fn neither_quick_nor_slow_tries_change_how_patient_it_is() {
        assert_eq!(tries(Duration::from_millis(250)), 60);
        assert_eq!(tries(Duration::from_secs(5)), 3);
        assert_eq!(tries(Duration::from_secs(30)), 3);
    }
}
