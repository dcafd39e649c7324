// SPDX-License-Identifier: Apache-2.0

use std::pin::Pin;

use bollard::container::LogOutput;
use bollard::query_parameters::AttachContainerOptionsBuilder;
use bytes::Bytes;
use futures_util::{FutureExt as _, Stream, StreamExt as _};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};

use super::engine::segment;
use super::{Engine, EngineError, LogStream};

/// stdin, stdout and stderr of a container over one connection. Dropped, it is closed.
pub struct Attached {
    engine: Engine,
    input: Pin<Box<dyn AsyncWrite + Send>>,
    output: Pin<Box<dyn Stream<Item = Result<LogOutput, bollard::errors::Error>> + Send>>,
}

impl Engine {
    /// Attaches to a container that runs, or that is to be started next: so nothing is missed.
    pub async fn attach(&self, container: &str) -> Result<Attached, EngineError> {
        let docker = self.typed(self.deadline).await?;
        let options = AttachContainerOptionsBuilder::default()
            .stream(true)
            .stdin(true)
            .stdout(true)
            .stderr(true)
            .build();
        let attached = docker
            .attach_container(&segment(container), Some(options))
            .await
            .map_err(|error| self.fault_of("attach", error))?;
        Ok(Attached {
            engine: self.clone(),
            input: attached.input,
            output: attached.output,
        })
    }
}

impl Attached {
    /// Its stdout and stdin as streams that can be used at the same time. stderr is discarded.
    pub fn into_streams(self) -> (tokio::io::DuplexStream, Pin<Box<dyn AsyncWrite + Send>>) {
        let (stdout, mut writer) = tokio::io::duplex(256 << 10);
        let mut output = self.output;
        tokio::spawn(async move {
            while let Some(Ok(part)) = output.next().await {
                let is_stderr = matches!(part, LogOutput::StdErr { .. });
                if !is_stderr && writer.write_all(&part.into_bytes()).await.is_err() {
                    break;
                }
            }
        });
        (stdout, self.input)
    }

    /// Writes to its stdin.
    pub async fn send(&mut self, bytes: &[u8]) -> Result<(), EngineError> {
        let work = async {
            self.input.write_all(bytes).await?;
            self.input.flush().await
        };
        work.await.map_err(|error| EngineError::Connection {
            host: self.engine.host().to_owned(),
            why: error.to_string(),
        })
    }

    /// What it writes next; `None` where the connection has ended.
    pub async fn next(&mut self) -> Result<Option<(LogStream, Bytes)>, EngineError> {
        match self.output.next().await {
            None => Ok(None),
            Some(Ok(LogOutput::StdErr { message })) => Ok(Some((LogStream::Stderr, message))),
            Some(Ok(output)) => Ok(Some((LogStream::Stdout, output.into_bytes()))),
            Some(Err(error)) => Err(self.engine.fault_of("attach", error)),
        }
    }

    /// Whether the connection stands and nothing unread has come over it.
    pub fn is_quiet(&mut self) -> bool {
        self.output.next().now_or_never().is_none()
    }
}
