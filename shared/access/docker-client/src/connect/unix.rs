// SPDX-License-Identifier: Apache-2.0
//! The transport for `unix://` addresses.

use std::path::Path;

use super::stream::Stream;
use crate::EngineError;

#[cfg(unix)]
pub(super) async fn connect(path: &Path, engine_name: &str) -> Result<Stream, EngineError> {
    match tokio::net::UnixStream::connect(path).await {
        Ok(stream) => Ok(Stream::new(stream)),
        Err(error) => Err(super::stream::connect_error(engine_name, &error)),
    }
}

#[cfg(not(unix))]
pub(super) async fn connect(_: &Path, engine_name: &str) -> Result<Stream, EngineError> {
    Err(EngineError::Unsupported {
        host: engine_name.to_owned(),
        why: "unix sockets are not supported here; use tcp",
    })
}
