// SPDX-License-Identifier: Apache-2.0

//! Reads the API server's metrics.

use std::time::Duration;

use crate::{KubeError, KubeTarget};

/// Reads the API server's own `/metrics`, which needs the verb `get` on that URL.
pub async fn metrics_page(target: &KubeTarget, limit: Duration) -> Result<String, KubeError> {
    let what = "its metrics";
    let failed = |error| KubeError::from_request(&target.server, what, &error);
    let request = http::Request::get("/metrics").body(Vec::new());
    let request = request.map_err(|error| failed(kube::Error::HttpError(error)))?;
    match tokio::time::timeout(limit, target.client.request_text(request)).await {
        Ok(page) => page.map_err(failed),
        Err(_) => Err(KubeError::TimedOut {
            server: target.server.clone(),
            what: what.to_owned(),
            seconds: limit.as_secs(),
        }),
    }
}
