// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;

/// Something that a source found, or why it found nothing.
#[derive(Debug)]
pub enum SourceResult<T> {
    Found(T),
    Missing {
        /// What was queried, such as an engine's address.
        place: String,
        error: ShownError,
    },
}
