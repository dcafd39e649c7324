// SPDX-License-Identifier: Apache-2.0

//! Retries API requests while the API server is briefly unavailable or has outdated roles.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::error::is_rbac_denial;
use crate::{KubeError, KubeTarget};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long to retry transient errors. After etcd stops on a node, a load balancer briefly keeps
/// sending requests to the API server there.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a denial is retried after the user's roles have worked. The API server next to a repaired
/// member reports itself ready before it knows the roles that were granted during its outage, because
/// client-go waits up to a minute before it lists them again.
const STALE_ROLES_TIMEOUT: Duration = Duration::from_secs(90);

/// Whether a request that was first sent at `began` should be sent again after this error.
pub(super) fn may_retry(target: &KubeTarget, error: &KubeError, began: Instant) -> bool {
    let is_denied =
        matches!(error, KubeError::Answered { code: 403, message, .. } if is_rbac_denial(message));
    if is_denied && target.has_run_helper.load(Ordering::Relaxed) {
        return began.elapsed() < STALE_ROLES_TIMEOUT;
    }
    error.is_transient() && began.elapsed() < RETRY_TIMEOUT
}

/// Repeats a request while the API server is briefly unavailable.
pub async fn with_retries<T, F>(
    target: &KubeTarget,
    what: &str,
    mut call: impl FnMut() -> F,
) -> Result<T, KubeError>
where
    F: Future<Output = Result<T, kube::Error>>,
{
    let began = Instant::now();
    loop {
        let error = match call().await {
            Ok(value) => return Ok(value),
            Err(error) => target.request_error(what, &error),
        };
        if !may_retry(target, &error, began) {
            return Err(error);
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
