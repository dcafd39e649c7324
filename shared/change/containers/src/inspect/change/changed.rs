// SPDX-License-Identifier: Apache-2.0
//! The record of a change to a container's settings, which is shown to the user.

/// One applied change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedChange {
    /// The field, such as `Config.Cmd`.
    pub field: String,
    /// The old value, or `None` if it was absent.
    pub from: Option<String>,
    /// The new value, or `None` if it was removed.
    pub to: Option<String>,
}

impl AppliedChange {
    pub(super) fn new(field: &str, from: Option<String>, to: Option<String>) -> Self {
        let field = field.to_owned();
        Self { field, from, to }
    }
}
