// SPDX-License-Identifier: Apache-2.0

//! Bounded waiting for a state of the world.

use std::thread;
use std::time::{Duration, Instant};

use crate::error::{LabError, Result};

/// How long a state may take that comes by itself. Only what never comes waits so long, so it is far
/// more than an election, a start or a restart takes on two cores that others use, too.
pub const PATIENCE: Duration = Duration::from_secs(180);

/// Polls until `look` finds what it looks for; its `Err` says what it saw instead.
///
/// # Errors
/// [`LabError::Timeout`] with the last thing seen.
pub fn until<T>(
    what: &str,
    within: Duration,
    mut look: impl FnMut() -> std::result::Result<T, String>,
) -> Result<T> {
    let start = Instant::now();
    loop {
        let began = Instant::now();
        match look() {
            Ok(found) => return Ok(found),
            Err(last) if start.elapsed() > within => {
                return Err(LabError::Timeout {
                    what: what.to_owned(),
                    seconds: within.as_secs(),
                    last,
                });
            }
            // A look starts programs: without a pause as long it would take the processor from what
            // is waited for.
            Err(_) => thread::sleep(began.elapsed().clamp(SHORTEST_PAUSE, LONGEST_PAUSE)),
        }
    }
}

/// Polls like [`until`], and fails the test after [`PATIENCE`].
#[track_caller]
pub fn eventually<T>(what: &str, look: impl FnMut() -> std::result::Result<T, String>) -> T {
    within(what, PATIENCE, look)
}

/// Polls like [`until`], and fails the test after `limit`.
#[track_caller]
pub fn within<T>(what: &str, limit: Duration, look: impl FnMut() -> Result<T, String>) -> T {
    match until(what, limit, look) {
        Ok(found) => found,
        Err(error) => panic!("{error}"),
    }
}

const SHORTEST_PAUSE: Duration = Duration::from_millis(40);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// Does the same work on each item at once; the first error (in order) wins.
///
/// # Errors
/// The first item's error.
pub fn at_once<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    thread::scope(|scope| {
        let threads: Vec<_> = items
            .iter()
            .map(|item| scope.spawn(|| work(item)))
            .collect();
        threads
            .into_iter()
            .map(|thread| {
                thread
                    .join()
                    .unwrap_or_else(|_| Err(LabError::value("a thread of the lab panicked")))
            })
            .collect()
    })
}

/// Ends a wait if `is_met`, and reports what was seen otherwise.
pub fn require(is_met: bool, seen: impl Into<String>) -> Result<(), String> {
    if is_met { Ok(()) } else { Err(seen.into()) }
}
