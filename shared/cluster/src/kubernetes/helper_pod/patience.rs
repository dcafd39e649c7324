// SPDX-License-Identifier: Apache-2.0

use std::time::{Duration, Instant};

use crate::kubernetes::{KubeError, KubeTarget};

/// Between two looks.
pub(super) const PAUSE: Duration = Duration::from_millis(250);
/// How long an API server that does not answer is tried again: where etcd is stopped on one node,
/// a load balancer sends some calls to the API server there for a moment.
pub(super) const PATIENCE: Duration = Duration::from_secs(20);

/// Calls again while the API server is out of reach for a moment.
pub async fn patiently<T, F>(
    target: &KubeTarget,
    what: &str,
    mut call: impl FnMut() -> F,
) -> Result<T, KubeError>
where
    F: Future<Output = Result<T, kube::Error>>,
{
    let began = Instant::now();
    loop {
        match call().await {
            Ok(value) => return Ok(value),
            Err(error) => {
                let error = KubeError::from_request(&target.server, what, &error);
                if !error.is_passing() || began.elapsed() > PATIENCE {
                    return Err(error);
                }
            }
        }
        tokio::time::sleep(PAUSE * 2).await;
    }
}
