// SPDX-License-Identifier: Apache-2.0

//! Reads etcd logs, and matches them against a catalogue of known problems.
//!
//! ```text
//! saved → wrapper → format → matching (catalogue) → Scan → LogDiagnosis → report
//! ```
//!
//! The crate needs no cluster, runtime or clock. [`Catalogue::scan_reader`] takes any reader, and
//! [`Catalogue::diagnose`] is a pure function of the scan. docs/development/design/log-signatures.md has the rules.
//!
//! The crate uses these terms:
//!
//! - A *signature* is a known problem. Its *texts* are the patterns of the messages that show it.
//! - An *event* is a change of state, such as a start or an election. It can resolve a problem.
//! - A *run* lasts from one start of the process to its exit.
//! - A *hit* summarizes the lines that match one signature.
//! - A *wrapper* is what a runtime or log viewer adds around a line. Its *label* names the pod or host.
//! - A *segment* is a chronological part of one member's log.

mod catalogue;
mod diagnosis;
mod error;
mod explain;
mod fatal_line;
mod format;
mod line;
mod matching;
mod saved;
mod scan;
mod wrapper;

pub use catalogue::{
    Catalogue, CatalogueError, Group, MessagePattern, Origin, Phrase, Platform, Project,
    ProjectVersion, RESTART_LOOP, ResolvingEvent, Role, Severity, Signature, TextKind,
    VersionRange, catalogue,
};
pub use diagnosis::{
    DiagnosedWindow, ExitKind, ExitNote, Finding, FurtherAdvice, LogDiagnosis, MemberState, Note,
    Verdict, report_text,
};
pub use error::{LogError, MAX_MEMBERS};
pub use explain::{explain, explain_list, wrap};
pub use fatal_line::{exit_log_line, fatal_line, log_message};
pub use line::{Format, Level, LogLine, Wrapper, is_secret_setting, redact_setting, sanitize};
pub use matching::{Pattern, PatternError};
pub use saved::{BlockFilter, LogFile, MemberLog, SavedLogs, Section};
pub use scan::{
    Evidence, ExitReporter, Failure, Hit, Identity, LogStats, PanicTrace, RunSummary, Scan,
    StartError, match_start_error,
};
pub use wrapper::{is_etcd_tool, parse_line};

/// The TLS server name of a handshake that only reads a certificate. etcd logs it when it rejects that
/// handshake, so the line can be told from the error of a real client.
pub const PROBE_SERVER_NAME: &str = "kubectl-etcd-probe.invalid";
