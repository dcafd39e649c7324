// SPDX-License-Identifier: Apache-2.0

//! Handles an outage whose cause is known, such as expired certificates on every member. `merge` calls this
//! to hide the symptoms, such as the lost quorum, so that the report shows only the remedy for the cause.

use model::ProcessState;

use super::family::{
    access, addresses, bottlenecks, certificates, expiry, identity, kubelet, kubernetes,
    membership, process, quorum_loss, start_rules, stateful_set,
};
use super::{ClusterView, MemberView, rank};
use crate::report::{Finding, Severity, Subject};

/// The rules whose own remedy also brings the quorum back, so that a lost quorum needs no separate remedy.
const OUTAGE_CAUSES: &[&str] = &[
    expiry::EXPIRED.id,
    expiry::CA_NOT_LOADED.id,
    certificates::EMPTY_FILE.id,
    addresses::MOVED.id,
    kubelet::CGROUPS.id,
    kubelet::PROBE.id,
    kubelet::STOPPED.id,
    process::OOM.id,
    stateful_set::PENDING.id,
    stateful_set::UNBOUND.id,
];

const LIMITS: &[&str] = &[
    bottlenecks::CPU_LIMIT.id,
    bottlenecks::IO_LIMIT.id,
    bottlenecks::PAGING.id,
];

/// The findings that result from restoring each node as a cluster of its own.
pub(super) const SEPARATE_RESTORE_SYMPTOMS: &[&str] = &[
    identity::CLUSTER_REPLACED.id,
    identity::FOREIGN_CLUSTER.id,
    identity::SPLIT.id,
    identity::SEVERAL_CLUSTERS.id,
    membership::NODE_WITHOUT_MEMBER.id,
    membership::MEMBER_WITHOUT_NODE.id,
    membership::UNLISTED_ADDRESS.id,
    membership::SINGLE_VOTER.id,
    process::AMBIGUOUS.id,
    process::NON_MEMBER.id,
    certificates::MISSING_ADDRESS.id,
];

/// Raises the cause of an outage to critical, and hides its symptoms.
pub(super) fn merge_outage_findings(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    // Hide a moved member's `MISSING_ADDRESS`: the remedy for the move also updates its certificates.
    let is_move = |it: &Finding| it.id == addresses::MOVED.id;
    let moves = findings.iter().filter(|it| is_move(it));
    let moved_members = Vec::from_iter(moves.map(|it| it.subject.clone()));
    hide_symptoms(findings, is_move, |it| {
        it.id == certificates::MISSING_ADDRESS.id && moved_members.contains(&it.subject)
    });
    // A member with an expired CA rejects every client certificate, so another one would not help.
    let is_expiry = |it: &Finding| {
        (it.id == expiry::EXPIRED.id || it.id == expiry::CA_NOT_LOADED.id) && is_outage_cause(it)
    };
    hide_symptoms(findings, is_expiry, |it| it.id == access::CLIENT_CERT.id);
    // Such data was not wiped, and a restore would bring back an older state.
    let is_displaced = |it: &Finding| {
        start_rules::DISPLACED_DATA.contains(&it.id.as_str()) && it.severity >= Severity::Degraded
    };
    hide_symptoms(findings, is_displaced, |it| {
        it.id == identity::CLUSTER_REPLACED.id
    });
    if cause(view, findings).is_none() {
        return;
    }
    for finding in findings.iter_mut().filter(|f| is_outage_cause(f)) {
        finding.severity = Severity::Critical;
    }
    // Hide access problems, external symptoms such as refused connections, and the outage itself.
    hide_symptoms(findings, is_outage_cause, |finding| match finding.subject {
        Subject::Access => finding.severity > Severity::Info,
        Subject::Member { .. } => (rank::SYMPTOM..rank::STATE).contains(&finding.rank),
        _ => finding.id == quorum_loss::LOST.id || finding.id == kubernetes::API_DOWN.id,
    });
}

/// Returns the finding that explains why no member serves clients. Returns `None` unless every voter has one
/// of the `OUTAGE_CAUSES`, still answers, or is waiting for a quorum.
pub(super) fn cause<'f>(view: &ClusterView<'_>, findings: &'f [Finding]) -> Option<&'f Finding> {
    let first_cause = findings.iter().find(|it| is_outage_cause(it))?;
    let is_explained = |it: &MemberView<'_>| {
        it.answers_as_listed || view.waits_for_quorum(it) || works_once_fixed(it, findings)
    };
    let is_list_unknown = view.quorum.voters == 0;
    let may_be_voter = |member: &&MemberView<'_>| member.is_voter() || is_list_unknown;
    let mut voters = view.members.iter().filter(may_be_voter);
    let is_outage = !view.quorum_holds() && !view.is_slow() && voters.all(is_explained);
    is_outage.then_some(first_cause)
}

/// Whether the member has one of the `OUTAGE_CAUSES`, and still has its data. An OOM kill does not count if
/// the member has stayed down, because its files must be checked before it is started.
fn works_once_fixed(member: &MemberView<'_>, findings: &[Finding]) -> bool {
    let has_data = findings
        .iter()
        .any(|it| it.subject == member.subject() && it.remedy.need == planner::Need::DataAccess)
        || !member.has_lost_its_data() && !member.has_no_data();
    let has_exited = member.process_state() == ProcessState::Exited;
    let stays_down = |cause: &Finding| cause.id == process::OOM.id && has_exited;
    let mut own_findings = findings.iter().filter(|it| it.subject == member.subject());
    has_data && own_findings.any(|it| is_outage_cause(it) && !stays_down(it))
}

/// Whether the finding comes from one of the `OUTAGE_CAUSES` and is ranked as a cause. Those rules lower the
/// rank if the fault does not explain why a member fails, as with an expired client certificate on a member
/// that answers.
pub(super) fn is_outage_cause(finding: &Finding) -> bool {
    (OUTAGE_CAUSES.contains(&finding.id.as_str())
        || is_limit(finding)
        || finding.rank == super::family::start::RANK)
        && finding.rank >= rank::CAUSE
}

/// Removes the symptoms if there is a cause, and lists their ids in the `symptoms` of each cause.
pub(super) fn hide_symptoms(
    findings: &mut Vec<Finding>,
    is_cause: impl Fn(&Finding) -> bool,
    is_symptom: impl Fn(&Finding) -> bool,
) {
    if !findings.iter().any(&is_cause) {
        return;
    }
    let hidden: Vec<_> = findings
        .extract_if(.., |finding| is_symptom(finding))
        .collect();
    for cause in findings.iter_mut().filter(|finding| is_cause(finding)) {
        let hidden_ids = hidden.iter().map(|finding| finding.id.clone());
        cause.symptoms.extend(hidden_ids);
    }
}

pub(super) fn is_limit(finding: &Finding) -> bool {
    LIMITS.contains(&finding.id.as_str())
}
