// SPDX-License-Identifier: Apache-2.0
//! The transport for `npipe://` addresses on Windows.

use std::path::Path;
use std::time::Duration;

use tokio::net::windows::named_pipe::ClientOptions;

use super::stream::Stream;
use crate::EngineError;

/// From winerror.h: all instances of the pipe are temporarily in use.
const ERROR_PIPE_BUSY: i32 = 231;
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Opens the pipe, and retries while it is busy. The caller must apply a timeout.
pub(super) async fn connect(path: &Path, engine_name: &str) -> Result<Stream, EngineError> {
    loop {
        match ClientOptions::new().open(path) {
            Ok(pipe) => return Ok(Stream::new(pipe)),
            Err(error) if error.raw_os_error() == Some(ERROR_PIPE_BUSY) => {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            Err(error) => return Err(super::stream::connect_error(engine_name, &error)),
        }
    }
}
