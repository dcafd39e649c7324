// SPDX-License-Identifier: Apache-2.0
//! Pulls images from a registry.

use std::time::Duration;

use bollard::query_parameters::CreateImageOptionsBuilder;
use futures_util::{TryStreamExt as _, future};

use super::{Engine, EngineError};

/// Enough to pull an etcd image of about 60 MB over a very slow connection.
const PULL_TIMEOUT: Duration = Duration::from_secs(1800);

impl Engine {
    /// Pulls an image without credentials, as `docker pull` does for a public registry.
    pub async fn pull_image(&self, image: &str) -> Result<(), EngineError> {
        let options = CreateImageOptionsBuilder::new().from_image(image).build();
        let engine = self.clone().with_call_timeout(PULL_TIMEOUT);
        let pull = engine.run("pull", image, |docker| {
            let progress = docker.create_image(Some(options), None, None);
            progress.try_for_each(|_| future::ok(()))
        });
        pull.await
    }
}
