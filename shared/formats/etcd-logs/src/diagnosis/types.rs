// SPDX-License-Identifier: Apache-2.0

//! The diagnosis of one member's log, which is also the JSON output of `logs`. The serde renames keep the
//! JSON keys that have been released. A *run* lasts from one start of the etcd process to its exit.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::catalogue::Severity;
use crate::scan::{Evidence, Identity, LogStats, PanicTrace};

/// The overall result, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The log shows a working member, and nothing is wrong now.
    Sound,
    /// No problem was found, but the log does not show a working member either.
    Unknown,
    /// Something needs attention.
    Warning,
    /// Something does not work.
    Damaged,
}

impl Verdict {
    /// The exit code of `logs`.
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Sound => 0,
            Self::Unknown => 1,
            Self::Warning => 3,
            Self::Damaged => 4,
        }
    }
}

/// The state of the process at the end of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    Serving,
    /// The member had started but was not serving yet.
    Starting,
    /// The process exited with a fatal error or a panic, or was killed.
    Crashed,
    /// The process received a signal to stop.
    Stopped,
    /// The log shows neither a start nor an exit.
    Running,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ExitKind {
    /// A Go panic or crash: exit code 2.
    Panic,
    /// A fatal error of etcd, k3s or RKE2, or a failure that only systemd reported.
    Fatal,
    /// The member was removed from the cluster. The exit code is 0, or 1 in newer releases.
    Removed,
    /// A clean shutdown after a signal.
    Signal,
    /// Another process or the kernel killed etcd: exit code 137.
    Killed,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ExitNote {
    pub kind: ExitKind,
    /// The usual exit code for this kind of exit.
    pub code: Option<u8>,
    /// The description that the report prints.
    pub text: String,
    /// The line that shows a failure.
    pub evidence: Option<Evidence>,
}

/// A problem that the log shows, with its evidence and remedy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// The problem's id in the catalogue, or `unlisted-fatal` or `unlisted-error` for an unknown message.
    pub id: String,
    pub severity: Severity,
    /// One clause that describes the problem, including the captured values.
    pub cause: String,
    pub remedy: String,
    #[serde(flatten)]
    pub further: FurtherAdvice,
    pub command: Option<String>,
    pub references: Vec<String>,
    /// The number of matching lines, from `first` to `last`.
    pub count: u64,
    pub first: Evidence,
    pub last: Evidence,
    /// Values from the lines: page numbers, paths, ids.
    pub captured: BTreeMap<String, String>,
    /// Ids of the members concerned.
    pub peers: Vec<String>,
    /// Another program reported it beside a failure of etcd, so the connection is not proven.
    #[serde(default, rename = "likely", skip_serializing_if = "std::ops::Not::not")]
    pub is_likely: bool,
}

/// What `logs` and `explain` print after a remedy. A repair plan leaves it out.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FurtherAdvice {
    pub details: Option<String>,
    pub without_quorum: Option<String>,
}

/// A question that the log cannot answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Note {
    pub text: String,
    /// The command that helps to answer the question.
    pub command: String,
    /// Whether the note applies only if the quorum is lost.
    #[serde(default)]
    pub is_recovery: bool,
}

/// The part of the log that was judged.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DiagnosedWindow {
    /// The number of the run that was judged. The first start of etcd in the log begins run 1. Run 0 is a
    /// process that was already running when the log began.
    #[serde(rename = "life")]
    pub run: u64,
    /// The first line of that run.
    pub first_line: u64,
    /// Whether that run crashed, and the log ends before the next start has succeeded or failed.
    pub restarting: bool,
    #[serde(flatten)]
    pub stats: LogStats,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LogDiagnosis {
    pub verdict: Verdict,
    pub state: MemberState,
    pub cause: Option<Finding>,
    /// Symptoms of the cause, or of another member's problem.
    #[serde(rename = "echoes")]
    pub symptoms: Vec<Finding>,
    /// Independent problems that also need attention.
    pub others: Vec<Finding>,
    /// Minor findings, which are too rare or too old to act on. They are unrelated to `notes`.
    pub noted: Vec<Finding>,
    /// Problems that have been resolved.
    pub earlier: Vec<Finding>,
    #[serde(default)]
    pub notes: Vec<Note>,
    /// The panics of the run that was judged.
    pub panics: Vec<PanicTrace>,
    pub exit: Option<ExitNote>,
    pub identity: Identity,
    pub window: DiagnosedWindow,
}
