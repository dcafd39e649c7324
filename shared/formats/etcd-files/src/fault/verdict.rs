// SPDX-License-Identifier: Apache-2.0

//! The overall result of a check.

use serde::Serialize;

use super::kind::Severity;

/// The overall result for a file or data directory, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Sound,
    /// The files are usable, but need attention.
    Warning,
    /// The files changed during the check, or could not be read completely.
    Unknown,
    Damaged,
}

impl Verdict {
    /// Returns the verdict for the highest severity among the faults.
    pub(crate) fn from_worst_severity(worst: Option<Severity>) -> Self {
        match worst {
            Some(Severity::Damage) => Self::Damaged,
            Some(Severity::Warning) => Self::Warning,
            Some(Severity::Note) | None => Self::Sound,
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Sound => "sound",
            Self::Warning => "warning",
            Self::Unknown => "unknown",
            Self::Damaged => "damaged",
        }
    }
}
