// SPDX-License-Identifier: Apache-2.0
//! The transport for `tcp://` addresses.

use tokio::net::TcpStream;

use crate::EngineError;

pub(super) struct Tcp {
    host: String,
    port: u16,
}

impl Tcp {
    pub(super) fn new(host: &str, port: u16) -> Self {
        Self {
            host: host.to_owned(),
            port,
        }
    }

    /// Opens a connection. `name` identifies the engine in errors.
    pub(super) async fn connect(&self, name: &str) -> Result<TcpStream, EngineError> {
        let connected = TcpStream::connect((self.host.as_str(), self.port)).await;
        let stream =
            connected.map_err(|error| match super::stream::connect_error(name, &error) {
                // Here `NotFound` means that the host name did not resolve.
                EngineError::SocketMissing { host } => EngineError::Connection {
                    host,
                    why: error.to_string(),
                },
                other => other,
            })?;
        // Requests are small and the caller waits for each, so do not buffer them.
        let _ = stream.set_nodelay(true);
        Ok(stream)
    }
}
