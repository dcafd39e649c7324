// SPDX-License-Identifier: Apache-2.0

//! Reads the API server's metrics.

use std::time::Duration;

use crate::{KubeError, KubeTarget};

/// Reads the API server's own `/metrics`, which needs the verb `get` on that URL.
pub async fn metrics_page(target: &KubeTarget, limit: Duration) -> Result<String, KubeError> {
    let what = "its metrics";
    let page = tokio::time::timeout(limit, target.get_text("/metrics", what)).await;
    page.map_err(|_| target.timeout_error(what, limit))?
}
