// SPDX-License-Identifier: Apache-2.0

//! Diagnoses the end of a member's log, and classifies its *signatures* (known messages) for the rules. The
//! catalogue gives each a *rank*, and the lowest is the cause. An *echo* is a symptom of another problem.

use etcd_logs::{Finding as LogFinding, LogDiagnosis, MemberState, Severity, Signature};

use crate::model::MemberObservation;

/// The signature of a member that the cluster has removed.
pub(crate) const MEMBER_REMOVED: &str = "member-removed";
/// Signatures up to this rank describe a fault of the member that logs them
/// (docs/reference/log-signatures.md).
const MAX_OWN_FAULT_RANK: u8 = 49;
/// Signatures that a healthy member logs about another member's identity.
const PEER_IDENTITY_RANKS: std::ops::RangeInclusive<u8> = 20..=25;
/// Signatures of rejected connections. On a healthy member, they concern the other party's certificate.
const CONNECTION_RANKS: std::ops::RangeInclusive<u8> = 40..=49;
/// Signatures that only result from another problem.
const CONSEQUENCE_RANKS: std::ops::RangeInclusive<u8> = 50..=59;

/// The diagnosis of the end of a member's log, and where that log was read.
#[derive(Clone, Debug)]
pub struct LogReading {
    pub source: String,
    pub diagnosis: LogDiagnosis,
}

impl LogReading {
    /// Returns `None` if the process has no log, or the log is not etcd's.
    pub(crate) fn from_member(member: &MemberObservation) -> Option<Self> {
        let tail = member.process.as_ref()?.log.value()?;
        let catalogue = etcd_logs::catalogue().ok()?;
        let lines = tail.lines.iter().map(String::as_str);
        let scan = catalogue.scan(lines).ok()?;
        Some(Self {
            source: tail.source.clone(),
            diagnosis: catalogue.diagnose(&scan),
        })
    }

    /// Returns the problems in the log, starting with the cause and omitting its consequences.
    pub(crate) fn problems(&self) -> impl Iterator<Item = &LogFinding> {
        self.diagnosis.cause.iter().chain(&self.diagnosis.others)
    }

    /// Returns all current findings, including those about other members.
    pub(crate) fn all_findings(&self) -> impl Iterator<Item = &LogFinding> {
        self.problems().chain(&self.diagnosis.echoes)
    }

    /// Whether this finding made the process exit.
    pub(crate) fn is_crash_cause(&self, finding: &LogFinding) -> bool {
        let cause = self.diagnosis.cause.as_ref();
        self.diagnosis.state == MemberState::Crashed
            && cause.is_some_and(|cause| cause.id == finding.id)
    }

    /// Returns the location of a line for use as evidence.
    pub(crate) fn evidence_source(&self, finding: &LogFinding) -> String {
        if finding.count > 1 {
            format!("{}, {} times", self.source, finding.count)
        } else {
            self.source.clone()
        }
    }
}

/// Returns a finding's catalogue entry, or `None` for an unknown fatal error.
pub(crate) fn signature(finding: &LogFinding) -> Option<&'static Signature> {
    etcd_logs::catalogue().ok()?.get(&finding.id)
}

/// Whether the finding concerns other members, or only results from their problems.
pub(crate) fn concerns_other_members(finding: &LogFinding, member_is_healthy: bool) -> bool {
    let Some(signature) = signature(finding) else {
        return false;
    };
    let consequence = CONSEQUENCE_RANKS.contains(&signature.rank);
    let about_others = member_is_healthy
        && (PEER_IDENTITY_RANKS.contains(&signature.rank)
            || CONNECTION_RANKS.contains(&signature.rank));
    // A refused request says nothing about the member that refused it.
    let refused = signature.severity <= Severity::Refused;
    signature.echo || consequence || about_others || refused
}

/// Whether the finding shows that the member's own files are damaged or gone.
pub(crate) fn damages_data(finding: &LogFinding) -> bool {
    signature(finding).is_some_and(|s| {
        // These catalogue groups cover the database, raft snapshots, the write-ahead log and raft.
        matches!(s.group, 'A'..='D')
            && s.severity >= Severity::Error
            && s.rank <= MAX_OWN_FAULT_RANK
    })
}
