// SPDX-License-Identifier: Apache-2.0

//! The result of querying one source: a Docker engine, a node or the Kubernetes API.

use base::error::ShownError;

/// Something that a source found, or why it found nothing.
#[derive(Debug)]
pub enum SourceResult<T> {
    Found(T),
    Missing {
        /// The address of the source that was queried.
        source_url: String,
        error: ShownError,
    },
}

/// Returns the error's message, preceded by `source_url` unless it already names it.
pub fn message_with_source(source_url: &str, error: &ShownError) -> String {
    match error.message() {
        message if message.contains(source_url) => message.to_owned(),
        message => format!("{source_url}: {message}"),
    }
}
