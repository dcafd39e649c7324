// SPDX-License-Identifier: Apache-2.0

//! The input and results of a scan. A signature is a known problem in the catalogue, and a run lasts
//! from one start of the process to its exit.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::catalogue::{Candidate, Platform};
use crate::line::{Format, Wrapper, sanitize};
use crate::wrapper::LineMetadata;

/// A log line that supports a finding.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Evidence {
    /// The file name, if several files were read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The line number, from 1.
    pub line: u64,
    /// The time in the line, or in the wrapper that a collector such as journald put around it.
    pub time: Option<Timestamp>,
    /// The shortened message, without secrets and control characters.
    pub text: String,
}

/// All lines of one run that match one signature.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Hit {
    /// The id of the signature.
    pub id: String,
    pub count: u64,
    pub first: Evidence,
    pub last: Evidence,
    /// The latest value of each placeholder in the patterns, such as a page number, path or ID.
    pub captured: BTreeMap<String, String>,
    /// Ids of the members the lines are about.
    pub peers: Vec<String>,
    /// The hosts whose connections were rejected.
    pub clients: Vec<String>,
    /// Other signatures found in the same lines.
    pub together_with: Vec<String>,
    /// A later event resolved the problem, such as an election or the return of the peer.
    #[serde(rename = "over")]
    pub is_resolved: bool,
    /// The times of the last eight occurrences, oldest first.
    pub recent: Vec<Timestamp>,
    /// When the lines were last frequent, or last reported a request that was far too slow.
    #[serde(skip)]
    pub(crate) serious_at: Option<Timestamp>,
    /// Only a general message matched, and the error inside it is unknown, cut short or missing.
    #[serde(skip)]
    pub(crate) lacks_reason: bool,
}

impl Hit {
    /// Creates a hit that the scanner infers from several lines, such as a restart loop. It has no pattern.
    pub(crate) fn derived(id: &str, count: u64, first: &Evidence, last: &Evidence) -> Self {
        Self {
            id: id.to_owned(),
            count,
            first: first.clone(),
            last: last.clone(),
            ..Self::default()
        }
    }
}

/// Who reported the end of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ExitReporter {
    /// etcd, the Go runtime or the kernel.
    Etcd,
    /// k3s or RKE2, which run etcd.
    Host,
    /// systemd, which does not know why the process exited.
    Supervisor,
    /// Another program, which panicked in its own code. It may embed etcd.
    Program,
}

/// An abnormal exit of the process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Failure {
    /// The fatal line.
    pub evidence: Evidence,
    /// The line's `error` field. If systemd wrote the line, this is etcd's last message.
    pub error: Option<String>,
    #[serde(rename = "writer")]
    pub reporter: ExitReporter,
    /// Whether the line is a Go crash or was followed by one.
    pub panicked: bool,
    #[serde(rename = "fatal")]
    pub has_fatal_level: bool,
    /// The signatures in the lines that report this exit.
    pub ids: Vec<String>,
}

/// One run of the process, from its first lines to its end.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunSummary {
    /// The number of the run, from 1. It is 0 if etcd was already running when the log began.
    pub number: u64,
    pub first_line: u64,
    pub last_line: u64,
    /// The line that says that clients are served.
    pub ready_line: Option<u64>,
    /// The signal that stopped the process.
    pub signal: Option<String>,
    /// How long the member had been serving clients when the signal arrived.
    pub served_seconds: Option<i64>,
    /// The number of truncated warnings and errors that matched no pattern since the member became ready.
    pub unreadable_warnings: u64,
    /// The last error that matched nothing, unless the member was seen working after it.
    pub unmatched_error: Option<String>,
    /// The number of unmatched warnings with an `error` field since the member was last seen working.
    pub unmatched_warnings: u64,
    /// Whether a line shows a working member, such as a compaction or an elected leader.
    pub works: bool,
    /// Space was freed after a NOSPACE alarm, but this release does not log whether it was disarmed.
    #[serde(rename = "alarm_unconfirmed")]
    pub awaits_disarm: bool,
    /// Whether a client of etcd has panicked since the member was last seen working.
    #[serde(skip)]
    pub has_client_panic: bool,
    pub failure: Option<Failure>,
}

/// What the log shows about the member that wrote it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Identity {
    pub name: Option<String>,
    /// The member ID in hexadecimal.
    pub member_id: Option<String>,
    /// The ID of the cluster that the member's data belongs to.
    pub cluster_id: Option<String>,
    pub data_dir: Option<String>,
    /// The advertised client URLs, as the log lists them.
    #[serde(skip)]
    pub client_urls: Option<String>,
    pub version: Option<String>,
    /// Up to eight different cluster IDs that peers reported.
    pub foreign_cluster_ids: Vec<String>,
    /// The ID of a removed member, which is this member or a peer that still connects to it.
    pub removed_member_id: Option<String>,
    /// The member ID of the latest start without data.
    #[serde(skip)]
    pub empty_start_id: Option<String>,
    /// The member's ID, if it was wiped: it started without data under an ID that an earlier run had used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wiped_member_id: Option<String>,
    /// Whether a forced start discarded WAL entries, and the member has kept its data since.
    #[serde(skip)]
    pub has_discarded_entries: bool,
}

impl Identity {
    /// Whether the member once started without its data, and has not been replaced since.
    pub fn was_wiped(&self) -> bool {
        self.wiped_member_id.is_some() && self.wiped_member_id == self.member_id
    }

    pub(super) fn note_foreign_cluster(&mut self, id: &String) {
        if self.foreign_cluster_ids.len() < 8 && !self.foreign_cluster_ids.contains(id) {
            self.foreign_cluster_ids.push(sanitize(id));
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PanicTrace {
    /// The first line of the crash.
    pub evidence: Evidence,
    /// Up to eight functions of the goroutine that crashed, innermost first.
    pub functions: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LogStats {
    pub lines: u64,
    pub bytes: u64,
    /// Lines that etcd wrote or that concern it.
    pub recognized_lines: u64,
    /// Lines of unknown origin. Blank lines and lines of other programs are not counted.
    pub unrecognized_lines: u64,
    /// Recognized lines that another program wrote about etcd.
    #[serde(skip)]
    pub second_hand_lines: u64,
    /// Whether the log has lines of the script that Bitnami's image runs before etcd.
    #[serde(skip)]
    pub has_setup_lines: bool,
    /// Whether the etcd snap runs this member.
    #[serde(skip)]
    pub is_snap: bool,
    /// Whether a k3s server has opened an SQLite database.
    #[serde(skip)]
    pub has_sqlite: bool,
    /// Whether a bundle shows that this etcd is not the one behind Kubernetes.
    #[serde(skip)]
    pub is_of_application: bool,
    /// The platform, if it needs its own remedies.
    #[serde(skip)]
    pub platform: Option<Platform>,
    /// Lines whose end is missing.
    pub cut_lines: u64,
    pub first_time: Option<Timestamp>,
    pub last_time: Option<Timestamp>,
    pub starts: u64,
    /// The number of runs that ended abnormally.
    pub crashes: u64,
    /// The first structured format seen.
    pub format: Option<Format>,
    /// The first wrapper seen.
    pub wrapper: Option<Wrapper>,
}

/// The result of scanning one member's log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Scan {
    /// The run to diagnose: the last run or, if `restarting` is set, the crashed run before it.
    pub run: RunSummary,
    /// The signatures in that run, including resolved ones.
    pub hits: Vec<Hit>,
    /// The signatures in earlier runs.
    pub earlier: Vec<Hit>,
    /// Recurring errors of the diagnosed run that match no signature.
    pub unknown_errors: Vec<Hit>,
    /// The time of the latest line that shows a leader.
    pub leader_seen_at: Option<Timestamp>,
    /// The IDs of the voting members, if raft listed them.
    pub voters: Vec<u64>,
    /// Up to four panics of the diagnosed run.
    pub panics: Vec<PanicTrace>,
    pub identity: Identity,
    /// Whether `run` crashed and the log ends before the next start has succeeded or failed.
    pub restarting: bool,
    pub stats: LogStats,
}

/// A line without its wrappers.
pub(crate) struct Line<'l> {
    pub(crate) number: u64,
    pub(crate) text: &'l str,
    pub(crate) meta: &'l LineMetadata,
    /// The catalogue patterns that may match, because their literal text occurs in the line.
    pub(crate) candidates: &'l [Candidate],
}

pub(super) struct SignatureMatch {
    pub(super) signature_index: usize,
    /// The position of the matching pattern in the signature's `texts`.
    pub(super) text_index: usize,
    /// Whether the matched message only introduces another error.
    pub(super) is_generic: bool,
}
