// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use crate::{KubeError, KubeTarget};

/// The API server itself gives its etcd two seconds for each of two checks (kube-apiserver's
/// `--etcd-healthcheck-timeout` and `--etcd-readycheck-timeout`).
const TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the API server answers, and says that its own etcd does not: then it answers nothing that lies
/// there, or only after long waits.
pub async fn is_up_without_etcd(target: &KubeTarget) -> bool {
    let result = tokio::time::timeout(TIMEOUT, is_ready(target)).await;
    result.is_ok_and(|answer| answer.is_err_and(|error| error.blames_etcd()))
}

/// Asks `/readyz` (from Kubernetes 1.16), which every account may.
///
/// # Errors
/// It is not ready, then its text has a line for each check; or it does not answer.
pub async fn is_ready(target: &KubeTarget) -> Result<(), KubeError> {
    let failed = |error| KubeError::from_request(&target.server, "its readiness", &error);
    let request = http::Request::get("/readyz").body(Vec::new());
    let request = request.map_err(|error| failed(kube::Error::HttpError(error)))?;
    let answer = target.client.request_text(request).await;
    answer.map(drop).map_err(failed)
}
