// SPDX-License-Identifier: Apache-2.0

//! A limit for retrying something that may be temporary, such as a leader election.

use std::time::{Duration, Instant};

/// The pause between two attempts.
pub const PAUSE: Duration = Duration::from_millis(250);

/// Allows attempts for a number of seconds, and at least one attempt for every five of them. Fast
/// failures therefore do not shorten the period, and attempts that time out still get repeated.
#[derive(Debug)]
pub struct Retry {
    attempts: u32,
    until: Instant,
}

impl Retry {
    pub fn for_seconds(seconds: u32) -> Self {
        Self::since(Instant::now(), seconds)
    }

    fn since(now: Instant, seconds: u32) -> Self {
        Self {
            attempts: seconds / 5,
            until: now + Duration::from_secs(seconds.into()),
        }
    }

    /// Whether another attempt is allowed. Each call counts as one.
    pub fn again(&mut self) -> bool {
        self.again_at(Instant::now())
    }

    fn again_at(&mut self, now: Instant) -> bool {
        let is_allowed = self.attempts > 0 || now < self.until;
        self.attempts = self.attempts.saturating_sub(1);
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempts(apart: Duration) -> usize {
        let mut now = Instant::now();
        let mut retry = Retry::since(now, 15);
        let mut attempts = 0;
        while retry.again_at(now) {
            attempts += 1;
            now += apart;
        }
        attempts
    }

    #[test]
    fn fast_attempts_fill_the_period_and_slow_ones_are_still_repeated() {
        assert_eq!(attempts(Duration::from_millis(250)), 60);
        assert_eq!(attempts(Duration::from_secs(5)), 3);
        assert_eq!(attempts(Duration::from_secs(30)), 3);
    }
}
