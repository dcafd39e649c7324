// SPDX-License-Identifier: Apache-2.0
//! Retries calls while the Docker engine is unreachable, for example during its restart.

use std::time::{Duration, Instant};

use docker_client::EngineError;

/// How long to wait for an engine to restart.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// Returns whether the call failed in transport, so that a retry may succeed.
pub(super) fn is_transient(error: &EngineError) -> bool {
    matches!(
        error,
        EngineError::SocketMissing { .. }
            | EngineError::Refused { .. }
            | EngineError::Connection { .. }
            | EngineError::TimedOut { .. }
            | EngineError::Ssh { .. }
            | EngineError::NotAnEngine { .. }
    )
}

/// Retries an idempotent call until the engine responds or [`RETRY_TIMEOUT`] has passed.
pub(super) async fn retry_transient<T>(
    mut call: impl AsyncFnMut() -> Result<T, EngineError>,
) -> Result<T, EngineError> {
    let start = Instant::now();
    loop {
        match call().await {
            Err(error) if is_transient(&error) && start.elapsed() < RETRY_TIMEOUT => {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            other => return other,
        }
    }
}
