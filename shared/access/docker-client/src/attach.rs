// SPDX-License-Identifier: Apache-2.0
//! Connects to a container's standard streams, as `docker attach` does.

use std::pin::Pin;

use bollard::query_parameters::AttachContainerOptionsBuilder;
use futures_util::StreamExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};

use super::{Engine, EngineError};

const OUTPUT_BUFFER_BYTES: usize = 256 * 1024;

impl Engine {
    /// Returns a container's combined output and its input. Attach before starting the container, so
    /// that no output is missed. Dropping both streams closes the connection. The container must
    /// not have a terminal.
    pub async fn attach(
        &self,
        container: &str,
    ) -> Result<(DuplexStream, Pin<Box<dyn AsyncWrite + Send>>), EngineError> {
        let options = AttachContainerOptionsBuilder::new().stream(true);
        let options = options.stdin(true).stdout(true).stderr(true).build();
        let attach = self.run("attach", container, |docker| async move {
            docker.attach_container(container, Some(options)).await
        });
        let attached = attach.await?;
        let mut frames = attached.output;
        let (output, task_end) = tokio::io::duplex(OUTPUT_BUFFER_BYTES);
        let (mut drop_detector, mut writer) = tokio::io::split(task_end);
        tokio::spawn(async move {
            // Copies the output until either side closes or fails.
            let forward = async {
                while let Some(Ok(frame)) = frames.next().await {
                    writer.write_all(&frame.into_bytes()).await?;
                }
                std::io::Result::Ok(())
            };
            tokio::select! {
                _ = forward => {}
                // The caller never writes to `output`, so this completes when it is dropped.
                _ = drop_detector.read_u8() => {}
            }
        });
        Ok((output, attached.input))
    }
}
