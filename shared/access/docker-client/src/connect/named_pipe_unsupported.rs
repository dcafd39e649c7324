// SPDX-License-Identifier: Apache-2.0
//! Replaces `named_pipe.rs` on systems without named pipes.

use std::path::Path;

use super::stream::Stream;
use crate::EngineError;

pub(super) async fn connect(_: &Path, name: &str) -> Result<Stream, EngineError> {
    Err(EngineError::Unsupported {
        host: name.to_owned(),
        why: "named pipes are available only on Windows",
    })
}
