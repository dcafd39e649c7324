// SPDX-License-Identifier: Apache-2.0

//! The loops with which a step waits. Both end at Ctrl-C.

use std::time::{Duration, Instant};

use base::error::ShownError;
use base::retry::{RETRY_PAUSE, Retry};

use crate::{Context, Failure, Operation};

/// Repeats `attempt` until it returns `Ok(None)`. `Ok(Some(problem))` means "not yet", and becomes the
/// failure after `seconds`. `Err` ends the loop at once.
pub async fn poll<O: Operation, Problem: Into<Failure>>(
    operation: &mut O,
    seconds: u32,
    mut attempt: impl AsyncFnMut(&mut O) -> Result<Option<Problem>, Failure>,
) -> Result<(), Failure> {
    let mut retry = Retry::for_seconds(seconds);
    while let Some(problem) = attempt(operation).await? {
        if !retry.next_attempt() {
            return Err(problem.into());
        }
        operation.context().pause().await?;
    }
    Ok(())
}

impl Context {
    /// Repeats `attempt` until it succeeds or `--wait` has passed.
    pub async fn wait_for<T>(
        &self,
        activity: &str,
        attempt: impl AsyncFn() -> Result<T, ShownError>,
    ) -> Result<T, ShownError> {
        let (progress, began) = (self.progress(activity, None), Instant::now());
        loop {
            match attempt().await {
                Ok(value) => return Ok(value),
                Err(error) if began.elapsed() > self.options.wait_timeout() => {
                    return Err(ShownError::failed(format!("timed out {activity}"))
                        .caused_by(error.message()));
                }
                // Failures are expected at first, while etcd is starting, so only later ones are shown.
                Err(error) if began.elapsed() > Duration::from_secs(10) => {
                    progress.set_message(format!("{activity}: {}", error.message()));
                }
                Err(_) => {}
            }
            // The cluster may be down during this wait, so poll quickly at first. The pause is an eighth of
            // the time waited so far, up to `RETRY_PAUSE`.
            self.pause_for((began.elapsed() / 8).clamp(RETRY_PAUSE / 8, RETRY_PAUSE))
                .await?;
        }
    }
}
