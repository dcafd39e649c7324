// SPDX-License-Identifier: Apache-2.0
//! Pulls images from a registry.

use std::time::Duration;

use http::Method;
use serde_json::{Deserializer, Value};

use super::engine::query;
use super::http_client::JSON_LIMIT_BYTES;
use super::{Engine, EngineError};

/// Enough to pull an etcd image of about 60 MB over a very slow connection.
const PULL_TIMEOUT: Duration = Duration::from_secs(1800);

impl Engine {
    /// Pulls an image without credentials, as `docker pull` does for a public registry.
    pub async fn pull_image(&self, image: &str) -> Result<(), EngineError> {
        let path = format!("/images/create{}", query([("fromImage", image)]));
        let work = async {
            let request = self.http.request(Method::POST, &path, None)?;
            let body = self.http.open("pull", request).await?.into_body();
            let progress = self.http.collect(body, "pull", JSON_LIMIT_BYTES).await?;
            // The engine sends the status 200 first, so a later failure is a progress message.
            for update in Deserializer::from_slice(&progress).into_iter::<Value>() {
                let update =
                    update.map_err(|error| EngineError::invalid_response("pull", error))?;
                if let Some(message) = update["errorDetail"]["message"]
                    .as_str()
                    .or(update["error"].as_str())
                {
                    return Err(EngineError::invalid_response("pull", message));
                }
            }
            Ok(())
        };
        self.http.with_timeout("pull", PULL_TIMEOUT, work).await
    }
}
