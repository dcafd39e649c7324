// SPDX-License-Identifier: Apache-2.0
//! Connects to a container's standard streams, as `docker attach` does.

use std::pin::Pin;

use bytes::BytesMut;
use http::{HeaderValue, Method, header};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};

use super::engine::container_path;
use super::frames::take_frame;
use super::{Engine, EngineError};

const OUTPUT_BUFFER_BYTES: usize = 256 * 1024;

impl Engine {
    /// Returns a container's combined output and its input. Attach before starting the container, so
    /// that no output is missed. Dropping both streams closes the connection.
    pub async fn attach(
        &self,
        container: &str,
    ) -> Result<(DuplexStream, Pin<Box<dyn AsyncWrite + Send>>), EngineError> {
        let options = ["stream", "stdin", "stdout", "stderr"].map(|name| (name, "true"));
        let path = container_path(container, "attach", &options);
        let mut request = self.http.request(Method::POST, &path, None)?;
        let headers = request.headers_mut();
        headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(header::UPGRADE, HeaderValue::from_static("tcp"));
        let upgrade = async {
            let upgraded = hyper::upgrade::on(self.http.open("attach", request).await?).await;
            upgraded.map_err(|error| self.http.transport_error(&error))
        };
        let connection = self.http.with_timeout("attach", self.call_timeout, upgrade);
        let (mut frames, input) = tokio::io::split(TokioIo::new(connection.await?));
        let (output, task_end) = tokio::io::duplex(OUTPUT_BUFFER_BYTES);
        let (mut drop_detector, mut writer) = tokio::io::split(task_end);
        tokio::spawn(async move {
            // Copies the output until either side closes or fails.
            let forward = async {
                let mut buffer = BytesMut::with_capacity(OUTPUT_BUFFER_BYTES);
                while frames.read_buf(&mut buffer).await? > 0 {
                    while let Some((_, bytes)) = take_frame(&mut buffer) {
                        writer.write_all(&bytes).await?;
                    }
                }
                std::io::Result::Ok(())
            };
            tokio::select! {
                _ = forward => {}
                // The caller never writes to `output`, so this completes when it is dropped.
                _ = drop_detector.read_u8() => {}
            }
        });
        Ok((output, Box::pin(input)))
    }
}
