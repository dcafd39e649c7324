// SPDX-License-Identifier: Apache-2.0

//! Diagnoses the end of a member's log, and tells the rules which findings are that member's own faults.
//!
//! Each finding matches a *signature*, a known message in the catalogue of `etcd_logs`. A signature's *rank*
//! is its priority as a cause, and each range of ranks covers one topic (docs/development/design/log-signatures.md).

use etcd_logs::Role;
use etcd_logs::{Finding as LogFinding, LogDiagnosis, MemberState, Severity, Signature};
use model::MemberObservation;

/// The signature of a member that the cluster has removed.
pub(crate) const MEMBER_REMOVED: &str = "member-removed";
/// The signature of a member that receives messages for another member id.
pub(crate) const MEMBER_ID_MISMATCH: &str = "member-id-mismatch";

/// The diagnosis of the end of a member's log, and where that log was read.
#[derive(Clone, Debug)]
pub struct LogReading {
    pub source: String,
    pub diagnosis: LogDiagnosis,
    /// The number of voters in the last configuration that raft logged, or 0 if there is none.
    pub(crate) voter_count: usize,
}

impl LogReading {
    /// Returns `None` if the process has no log, or the log is not etcd's or not about its present data.
    pub(crate) fn from_member(member: &MemberObservation) -> Option<Self> {
        let tail = member.process.as_ref()?.log.value()?;
        let catalogue = etcd_logs::catalogue().ok()?;
        let lines = tail.lines.iter().map(String::as_str);
        let mut scan = catalogue.scan(lines).ok()?;
        let mut diagnosis = catalogue.diagnose(&scan);
        // The catalogue advises no replacement in a pod, because a log does not show what owns that pod.
        if member.process.as_ref()?.replica().is_some()
            && diagnosis
                .cause
                .as_ref()
                .and_then(signature)
                .is_some_and(|it| it.needs_new_data())
        {
            scan.stats.platform = None;
            diagnosis = catalogue.diagnose(&scan);
        }
        if ran_on_other_data(member, &diagnosis) == Some(true) {
            return None;
        }
        Some(Self {
            source: tail.source.clone(),
            diagnosis,
            voter_count: scan.voters.len(),
        })
    }

    /// Returns the problems in the log, starting with the cause and omitting the symptoms.
    pub(crate) fn problems(&self) -> impl Iterator<Item = &LogFinding> {
        self.diagnosis.cause.iter().chain(&self.diagnosis.others)
    }

    /// Returns all current findings, including the symptoms.
    pub(crate) fn all_findings(&self) -> impl Iterator<Item = &LogFinding> {
        self.problems().chain(&self.diagnosis.symptoms)
    }

    /// Whether this finding made the process exit.
    pub(crate) fn is_crash_cause(&self, finding: &LogFinding) -> bool {
        let cause = self.diagnosis.cause.as_ref();
        self.diagnosis.state == MemberState::Crashed
            && cause.is_some_and(|cause| cause.id == finding.id)
    }

    /// Returns the label for a quoted line: where the log was read, and how often the message repeats.
    pub(crate) fn evidence_source(&self, finding: &LogFinding) -> String {
        if finding.count > 1 {
            format!("{}, {} times", self.source, finding.count)
        } else {
            self.source.clone()
        }
    }
}

/// Whether the member's files contradict its last error, as after its disk was mounted again.
fn ran_on_other_data(member: &MemberObservation, diagnosis: &LogDiagnosis) -> Option<bool> {
    let cause = diagnosis.cause.as_ref()?;
    let storage = member.process.as_ref()?.host.as_ref()?.storage.as_ref()?;
    let raft = storage
        .raft
        .as_ref()
        .filter(|raft| raft.is_database_read && raft.is_in_leader_log == Some(true))?;
    Some(match cause.id.as_str() {
        // etcd asks its peers to let it join only if it finds no log.
        "already-bootstrapped"
        | "count-unequal"
        | "peerurl-nomatch"
        | "fetch-cluster"
        | "incompatible" => raft.log == model::LogContent::Used,
        "raft-tocommit" => {
            let logged: u64 = cause
                .last
                .text
                .split_once("lastIndex(")?
                .1
                .split(')')
                .next()?
                .parse()
                .ok()?;
            logged < raft.last_committed?.index
        }
        "cluster-id-mismatch" => {
            *diagnosis.identity.cluster_id.as_ref()? != storage.identity?.cluster.to_string()
        }
        _ => false,
    })
}

/// Returns a finding's catalogue entry, or `None` for an unknown fatal error.
pub(crate) fn signature(finding: &LogFinding) -> Option<&'static Signature> {
    etcd_logs::catalogue().ok()?.get(&finding.id)
}

/// Whether the finding is only a symptom, concerns a peer or a client, or needs no action.
pub(crate) fn shows_no_own_fault(finding: &LogFinding, member_is_healthy: bool) -> bool {
    let Some(signature) = signature(finding) else {
        return false;
    };
    let is_symptom = signature.role.is_consequence() || signature.echo;
    // A member that works has been started, and it rejects the connections of another party.
    let is_about_other_party = member_is_healthy
        && matches!(
            signature.role,
            Role::Identity | Role::Start | Role::Tls | Role::Network
        );
    // A refused request says nothing about the member that refused it.
    let needs_no_action = matches!(signature.severity, Severity::Info | Severity::Refused);
    is_symptom || is_about_other_party || needs_no_action
}

/// Whether the finding shows that the member's own files are damaged or gone.
pub(crate) fn damages_data(finding: &LogFinding) -> bool {
    signature(finding).is_some_and(|s| {
        // These catalogue groups cover the database, raft snapshots, the write-ahead log and raft.
        let is_about_data = matches!(s.group, 'A'..='D');
        is_about_data && s.role.is_cause() && s.severity >= Severity::Error
    })
}
