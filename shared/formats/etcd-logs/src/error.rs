// SPDX-License-Identifier: Apache-2.0

//! The limits on a saved log, and the errors of reading one.

use std::io;

use base::error::{Explain, Kind};
use base::human::pluralize;
use thiserror::Error;

/// etcd's longest lines contain one request, which is at most 1.5 MiB by default.
pub(crate) const MAX_LINE_BYTES: usize = 8 << 20;
pub(crate) const MAX_NESTING: usize = 64;
/// The most members whose logs are diagnosed together. The limit bounds memory.
pub const MAX_MEMBERS: usize = 64;

/// Why a saved log could not be diagnosed.
#[derive(Debug, Error)]
pub enum LogError {
    #[error("the log cannot be read")]
    Read(#[source] io::Error),
    #[error("the log is empty")]
    Empty,
    #[error("this is {what}, not a text log")]
    NotText {
        /// What the first bytes look like.
        what: &'static str,
        /// The command to use instead.
        remedy: &'static str,
    },
    /// Text without any line that etcd wrote.
    #[error("found no etcd log records in {}", pluralize(*lines, "line"))]
    NotALog { lines: u64 },
    #[error("a line is longer than the limit of {} MiB", MAX_LINE_BYTES >> 20)]
    LineTooLong,
    #[error("JSON is nested deeper than the limit of {MAX_NESTING} levels")]
    NestedTooDeeply,
    #[error("the lines come from more than the limit of {MAX_MEMBERS} members")]
    TooManyMembers,
}

impl Explain for LogError {
    fn kind(&self) -> Kind {
        Kind::Unknown
    }

    fn hint(&self) -> Option<String> {
        let (advice, command) = match self {
            Self::Read(_) => {
                return Some("check that the file is complete and readable".to_owned());
            }
            Self::Empty => (
                "etcd logs to standard error, so save that too",
                "docker logs etcd > etcd.log 2>&1",
            ),
            Self::NotText { remedy, .. } => ("try this command instead", *remedy),
            Self::NotALog { .. } | Self::NestedTooDeeply => (
                "pass the log of an etcd member; without an API server, use `crictl logs` or the files in /var/log/pods",
                "kubectl -n kube-system logs etcd-NODE | kubectl etcd-health logs -",
            ),
            Self::LineTooLong => (
                "if this is a JSON export, split it into lines",
                "jq . FILE | kubectl etcd-health logs -",
            ),
            Self::TooManyMembers => (
                "select the lines of one member or cluster",
                "grep NAME FILE | kubectl etcd-health logs -",
            ),
        };
        Some(format!("{advice}:\n  {command}"))
    }
}
