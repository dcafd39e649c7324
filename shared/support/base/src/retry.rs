// SPDX-License-Identifier: Apache-2.0

//! A limit for retrying something that may be temporary, such as a leader election.

use std::time::{Duration, Instant};

/// The pause between two attempts.
pub const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Allows attempts until a deadline. It also guarantees one attempt for every five seconds of the
/// period, even past the deadline, so that slow attempts that time out are still repeated.
#[derive(Debug)]
pub struct Retry {
    guaranteed_attempts: u32,
    deadline: Instant,
}

impl Retry {
    pub fn for_seconds(seconds: u32) -> Self {
        Self::starting_at(Instant::now(), seconds)
    }

    fn starting_at(now: Instant, seconds: u32) -> Self {
        Self {
            guaranteed_attempts: seconds / 5,
            deadline: now + Duration::from_secs(seconds.into()),
        }
    }

    /// Whether another attempt is allowed. Each call counts as one.
    pub fn next_attempt(&mut self) -> bool {
        self.next_attempt_at(Instant::now())
    }

    fn next_attempt_at(&mut self, now: Instant) -> bool {
        let is_allowed = self.guaranteed_attempts > 0 || now < self.deadline;
        self.guaranteed_attempts = self.guaranteed_attempts.saturating_sub(1);
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempts(interval: Duration) -> usize {
        let mut now = Instant::now();
        let mut retry = Retry::starting_at(now, 15);
        let mut attempts = 0;
        while retry.next_attempt_at(now) {
            attempts += 1;
            now += interval;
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
