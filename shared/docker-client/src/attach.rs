// SPDX-License-Identifier: Apache-2.0
//! Connects to a container's standard streams, as `docker attach` does.

use std::pin::Pin;

use bollard::query_parameters::AttachContainerOptionsBuilder;
use futures_util::StreamExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};

use super::engine::escape_segment;
use super::{Engine, EngineError};

const OUTPUT_BUFFER_BYTES: usize = 256 * 1024;

impl Engine {
    /// Returns a container's combined output and its input. Attach before starting the container, so
    /// that no output is missed. Dropping both streams closes the connection.
    pub async fn attach(
        &self,
        container: &str,
    ) -> Result<(DuplexStream, Pin<Box<dyn AsyncWrite + Send>>), EngineError> {
        let docker = self.bollard(self.call_timeout).await?;
        let options = AttachContainerOptionsBuilder::default()
            .stream(true)
            .stdin(true)
            .stdout(true)
            .stderr(true)
            .build();
        let attached = docker
            .attach_container(&escape_segment(container), Some(options))
            .await
            .map_err(|error| self.bollard_error("attach", error))?;
        let (output, task_end) = tokio::io::duplex(OUTPUT_BUFFER_BYTES);
        let (mut drop_detector, mut writer) = tokio::io::split(task_end);
        let mut chunks = attached.output;
        tokio::spawn(async move {
            // Copies the output until either side closes or fails.
            let forward = async {
                while let Some(Ok(chunk)) = chunks.next().await
                    && writer.write_all(&chunk.into_bytes()).await.is_ok()
                {}
            };
            tokio::select! {
                () = forward => {}
                // The caller never writes to `output`, so this completes when it is dropped.
                _ = drop_detector.read_u8() => {}
            }
        });
        Ok((output, attached.input))
    }
}
