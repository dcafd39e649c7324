// SPDX-License-Identifier: Apache-2.0

//! Queries the API server's readiness checks.

use std::time::Duration;

use crate::{KubeError, KubeTarget};

/// The API server itself gives its etcd two seconds for each of two checks (kube-apiserver's
/// `--etcd-healthcheck-timeout` and `--etcd-readycheck-timeout`).
const TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the API server is up but reports that its etcd is not. Requests for stored objects then fail
/// or take very long.
pub async fn is_up_without_etcd(target: &KubeTarget) -> bool {
    let result = tokio::time::timeout(TIMEOUT, is_ready(target)).await;
    result.is_ok_and(|answer| answer.is_err_and(|error| error.is_etcd_check_failure()))
}

/// Queries `/readyz` (from Kubernetes 1.16), which every account may read. If the server is not ready,
/// the error message has a line for each check.
pub async fn is_ready(target: &KubeTarget) -> Result<(), KubeError> {
    target.get_text("/readyz", "its readiness").await.map(drop)
}
