// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;

/// Something that a source found, or why it found nothing.
#[derive(Debug)]
pub enum SourceResult<T> {
    /// Found.
    Found(T),
    /// Not found: the place asked and the reason.
    Missing {
        /// The place, such as an engine's address.
        place: String,
        /// The reason.
        error: ShownError,
    },
}
