// SPDX-License-Identifier: Apache-2.0

//! Requests with raw JSON, because each Kubernetes type makes the binary larger.

use http::Method;
use serde_json::Value;

use crate::{KubeError, KubeTarget};

/// Returns `Null` if the object does not exist.
pub(crate) async fn get(target: &KubeTarget, path: &str) -> Result<Value, KubeError> {
    match send(target, Method::GET, path, &Value::Null).await {
        Err(KubeError::Answered { code: 404, .. }) => Ok(Value::Null),
        result => result,
    }
}

pub(super) async fn send(
    target: &KubeTarget,
    method: Method,
    path: &str,
    body: &Value,
) -> Result<Value, KubeError> {
    let format = if method == Method::PATCH {
        "application/strategic-merge-patch+json"
    } else {
        "application/json"
    };
    let body = if body.is_null() {
        Vec::new()
    } else {
        body.to_string().into_bytes()
    };
    crate::helper_pod::with_retries(target, path, || async {
        let request = http::Request::builder()
            .method(&method)
            .uri(path)
            .header("content-type", format)
            .body(body.clone());
        target
            .client
            .request(request.map_err(kube::Error::HttpError)?)
            .await
    })
    .await
}
