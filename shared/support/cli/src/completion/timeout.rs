// SPDX-License-Identifier: Apache-2.0
//! Limits the time that shell completion spends on the network.

use std::future::Future;
use std::time::Duration;

/// The limit for a network lookup, after which completion uses local data. A user notices a pause
/// of 300 ms.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);

/// Runs a future on a new runtime, and returns `None` after [`LOOKUP_TIMEOUT`].
pub fn run_with_timeout<T>(future: impl Future<Output = Option<T>>) -> Option<T> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .ok()?;
    let answer = runtime.block_on(async { tokio::time::timeout(LOOKUP_TIMEOUT, future).await });
    // Dropping the runtime would wait for a hanging DNS lookup.
    runtime.shutdown_background();
    answer.ok().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pending_future_times_out() {
        assert_eq!(run_with_timeout(async { Some(1) }), Some(1));
        assert_eq!(run_with_timeout(std::future::pending::<Option<u8>>()), None);
    }
}
