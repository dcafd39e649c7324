// SPDX-License-Identifier: Apache-2.0

//! Turns a scan into a verdict, a cause and a report.

mod attribution;
mod diagnose;
mod finding;
mod notes;
mod objection;
mod rank;
mod remedy;
mod report;
mod state;
#[cfg(test)]
mod tests;
mod types;

pub(crate) use finding::signature_finding;
pub use report::report_text;
pub use types::{
    DiagnosedWindow, ExitKind, ExitNote, Finding, FurtherAdvice, LogDiagnosis, MemberState, Note,
    Verdict,
};
