// SPDX-License-Identifier: Apache-2.0
//! Pulls images from a registry.

use std::time::Duration;

use bollard::query_parameters::CreateImageOptionsBuilder;
use futures_util::StreamExt as _;

use super::{Engine, EngineError};

/// Enough to pull an etcd image of about 60 MB over a very slow connection.
const PULL_TIMEOUT: Duration = Duration::from_secs(1800);

impl Engine {
    /// Pulls an image without credentials, as `docker pull` does for a public registry.
    pub async fn pull_image(&self, image: &str) -> Result<(), EngineError> {
        let docker = self.bollard(PULL_TIMEOUT).await?;
        let options = CreateImageOptionsBuilder::default()
            .from_image(image)
            .build();
        let work = async {
            let (root_fs, credentials) = (None, None);
            let mut progress = docker.create_image(Some(options), root_fs, credentials);
            while let Some(update) = progress.next().await {
                update.map_err(|error| self.bollard_error("pull", error))?;
            }
            Ok(())
        };
        self.http.with_timeout("pull", PULL_TIMEOUT, work).await
    }
}
