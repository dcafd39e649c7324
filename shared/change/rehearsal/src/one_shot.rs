// SPDX-License-Identifier: Apache-2.0
//! Runs a single command in a temporary container.

use std::time::Duration;

use docker_client::Engine;
use serde_json::Value;

use super::error::RehearsalError;

/// The exit code and output of a container's command.
#[derive(Default)]
pub struct ContainerOutput {
    pub code: i64,
    /// The combined stdout and stderr.
    pub text: String,
}

const MAX_OUTPUT_LINES: u32 = 200;

/// Creates a container, calls `prepare` with its ID, runs it to completion and removes it.
pub async fn run_once(
    engine: &Engine,
    request: &Value,
    timeout: Duration,
    prepare: impl AsyncFnOnce(&str) -> Result<(), RehearsalError>,
) -> Result<ContainerOutput, RehearsalError> {
    let id = engine.create_container(None, request).await?.id;
    let result: Result<ContainerOutput, RehearsalError> = async {
        prepare(&id).await?;
        engine.start_container(&id).await?;
        let until_removed = false;
        let code = engine.wait_container(&id, until_removed, timeout).await?;
        let lines = engine.logs_tail(&id, MAX_OUTPUT_LINES, None).await?;
        let lines: Vec<String> = lines.into_iter().map(|line| line.text).collect();
        Ok(ContainerOutput {
            code,
            text: lines.join("\n"),
        })
    }
    .await;
    let (with_volumes, force) = (true, true);
    let removed = engine.remove_container(&id, with_volumes, force).await;
    let output = result?;
    removed?;
    Ok(output)
}
