// SPDX-License-Identifier: Apache-2.0
//! The transport for `unix://` addresses.

use std::path::{Path, PathBuf};

use super::stream::Stream;
use crate::EngineError;

pub(super) struct Unix {
    path: PathBuf,
}

impl Unix {
    pub(super) fn new(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
        }
    }

    #[cfg(unix)]
    pub(super) async fn connect(&self, name: &str) -> Result<Stream, EngineError> {
        match tokio::net::UnixStream::connect(&self.path).await {
            Ok(stream) => Ok(Stream::new(stream)),
            Err(error) => Err(super::stream::connect_error(name, &error)),
        }
    }

    #[cfg(not(unix))]
    pub(super) async fn connect(&self, name: &str) -> Result<Stream, EngineError> {
        // Avoids a warning about the unused field.
        let _ = &self.path;
        Err(EngineError::Unsupported {
            host: name.to_owned(),
            why: "unix sockets are not supported here; use tcp",
        })
    }
}
