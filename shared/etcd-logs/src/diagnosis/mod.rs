// SPDX-License-Identifier: Apache-2.0

//! From what was scanned to one cause: the order of diagnosis.

mod diagnose;
mod finding;
mod notes;
mod order;
mod remedy;
mod report;
mod state;
#[cfg(test)]
mod tests;
mod types;

pub use report::{LogsReport, report_text};
pub use types::{ExitKind, ExitNote, Finding, LogDiagnosis, MemberState, Note, Verdict, Window};
