// SPDX-License-Identifier: Apache-2.0

/// One thing that was changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changed {
    /// The field, such as `Config.Cmd`.
    pub field: String,
    /// What stood there; `None` where nothing did.
    pub from: Option<String>,
    /// What stands there now; `None` where nothing does.
    pub to: Option<String>,
}
