// SPDX-License-Identifier: Apache-2.0

//! Merges the findings of all rules for `assess`, so that each cause is listed once, with the ids of its
//! `symptoms`. A finding's `rank` says how much it explains. Below `rank::SYMPTOM`, it is
//! *independent* of the member's other findings.

use std::cmp::Reverse;

use super::family::{
    alarms, consistency, disk, expiry, health_pages, kubernetes, learners, leftovers, load,
    membership, quorum_loss, reachability, space,
};
use super::peer_log_evidence::attach_complaints;
use super::{ClusterView, outage, rank};
use crate::report::{Finding, Subject};
use crate::view::log_reading::MEMBER_REMOVED;
use base::list::add_new;

/// Limits the evidence of one finding, to keep the report readable.
const MAX_EVIDENCE: usize = 8;

/// Pairs of finding ids: a cause, and a symptom that is merged into it even if their subjects differ.
const CAUSES_AND_SYMPTOMS: &[(&str, &str)] = &[
    (quorum_loss::LOST.id, consistency::NO_LEADER.id),
    (quorum_loss::LOST.id, consistency::LEADERS_DIFFER.id),
    (quorum_loss::LOST.id, consistency::TERMS_DIFFER.id),
    (quorum_loss::LOST.id, health_pages::HEALTH.id),
    (quorum_loss::LOST.id, health_pages::READYZ.id),
    (quorum_loss::LOST.id, reachability::NO_QUORUM_READ.id),
    (quorum_loss::LOST.id, kubernetes::API_DOWN.id),
    (quorum_loss::LOST.id, consistency::APPLIED_LAG.id),
    (quorum_loss::LOST.id, load::SLOW_APPLIES.id),
    (quorum_loss::LOST.id, load::HEARTBEATS_MISSED.id),
    (quorum_loss::LOST.id, load::PROPOSALS_FAILED.id),
    (quorum_loss::LOST.id, load::PROPOSALS_PENDING.id),
    (quorum_loss::SLOW.id, reachability::NO_QUORUM_READ.id),
    (quorum_loss::SLOW.id, health_pages::HEALTH.id),
    (quorum_loss::SLOW.id, health_pages::READYZ.id),
    (quorum_loss::SLOW.id, kubernetes::API_DOWN.id),
    (consistency::NO_LEADER.id, consistency::LEADERS_DIFFER.id),
    (consistency::NO_LEADER.id, health_pages::HEALTH.id),
    (consistency::NO_LEADER.id, health_pages::READYZ.id),
    (consistency::HASH_MISMATCH.id, alarms::CORRUPT.id),
    (consistency::HASH_MISMATCH.id, health_pages::HEALTH.id),
    (consistency::HASH_MISMATCH.id, health_pages::READYZ.id),
    (alarms::CORRUPT.id, health_pages::HEALTH.id),
    (alarms::CORRUPT.id, health_pages::READYZ.id),
    (alarms::NOSPACE.id, health_pages::HEALTH.id),
    (alarms::NOSPACE.id, health_pages::READYZ.id),
    (alarms::NOSPACE.id, space::QUOTA.id),
    (alarms::NOSPACE.id, space::FRAGMENTED.id),
    (membership::UNSTARTED.id, membership::EVEN_VOTERS.id),
    (MEMBER_REMOVED, membership::EVEN_VOTERS.id),
    (membership::UNLISTED_ADDRESS.id, membership::EVEN_VOTERS.id),
    (learners::STALLED.id, membership::EVEN_VOTERS.id),
    (learners::PRESENT.id, membership::EVEN_VOTERS.id),
    (MEMBER_REMOVED, membership::NODE_WITHOUT_MEMBER.id),
    (
        membership::NODE_WITHOUT_MEMBER.id,
        membership::EVEN_VOTERS.id,
    ),
    (leftovers::FORCE_NEW.id, MEMBER_REMOVED),
    (
        super::family::process::COPIED.id,
        membership::DUPLICATE_NAME.id,
    ),
    (
        super::family::process::COPIED.id,
        membership::DUPLICATE_URL.id,
    ),
    (
        super::family::process::COPIED.id,
        membership::LISTS_DIFFER.id,
    ),
    (disk::SLOW.id, disk::COMMIT_SLOW.id),
    (disk::SLOW.id, load::SLOW_APPLIES.id),
    (disk::SLOW.id, load::HEARTBEATS_MISSED.id),
    (disk::SLOW.id, load::LEADER_CHANGES.id),
    (disk::SLOW.id, load::PROPOSALS_PENDING.id),
    (disk::SLOW.id, load::PROPOSALS_FAILED.id),
];

/// Merges the findings and sorts them by severity. The result does not depend on the order of the members.
pub(super) fn merge_by_cause(view: &ClusterView<'_>, findings: Vec<Finding>) -> Vec<Finding> {
    // Several steps take the first matching finding, so the list is sorted again between them.
    let mut findings = merge_duplicates(findings);
    super::family::servers::merge_missing_access(view, &mut findings);
    super::family::servers::merge_stuck_joins(view, &mut findings);
    super::family::servers::merge_full_database(view, &mut findings);
    sort(&mut findings);
    let mut findings = merge_per_member(findings);
    super::histories::merge_divergence_findings(view, &mut findings);
    outage::merge_outage_findings(view, &mut findings);
    expiry::advise_renewal(view, &mut findings);
    // A symptom that is more severe than its supposed cause stays separate: a slightly slow disk does not
    // explain lost leaders.
    for (cause, symptom) in CAUSES_AND_SYMPTOMS {
        let Some(cause_index) = findings.iter().position(|f| f.id == *cause) else {
            continue;
        };
        let mut cause_finding = findings.remove(cause_index);
        let severity = cause_finding.severity;
        for finding in findings.extract_if(.., |f| f.id == *symptom && f.severity <= severity) {
            absorb(&mut cause_finding, finding);
        }
        findings.push(cause_finding);
        sort(&mut findings);
    }
    // Merge a node's problems into the finding of a broken member on that node.
    let is_about_node = |it: &Finding| matches!(it.subject, Subject::Node { .. });
    for finding in Vec::from_iter(findings.extract_if(.., |it| is_about_node(it))) {
        let mut unhealthy = view.members.iter().filter(|it| !it.health.is_healthy());
        let member = unhealthy.find_map(|member| {
            let name = member.observed.node.as_ref()?.name.clone();
            (finding.subject == Subject::Node { name }).then(|| member.subject())
        });
        let is_main_problem =
            |it: &Finding| Some(&it.subject) == member.as_ref() && it.rank >= rank::SYMPTOM;
        match findings.iter_mut().find(|it| is_main_problem(it)) {
            Some(main_problem) => absorb(main_problem, finding),
            None => findings.push(finding),
        }
    }
    sort(&mut findings);
    attach_complaints(view, &mut findings);
    for finding in &mut findings {
        let evidence = std::mem::take(&mut finding.evidence);
        add_new(&mut finding.evidence, evidence);
        finding.evidence.truncate(MAX_EVIDENCE);
        finding.symptoms.sort();
        finding.symptoms.dedup();
        finding.symptoms.retain(|e| *e != finding.id);
        super::limits::name_limits(view, finding);
    }
    sort(&mut findings);
    findings
}

/// Merges the evidence of findings with the same id and subject.
fn merge_duplicates(findings: Vec<Finding>) -> Vec<Finding> {
    let mut merged: Vec<Finding> = Vec::with_capacity(findings.len());
    for finding in findings {
        let same = merged
            .iter_mut()
            .find(|f| f.id == finding.id && f.subject == finding.subject);
        match same {
            Some(first) => {
                first.severity = first.severity.max(finding.severity);
                first.rank = first.rank.max(finding.rank);
                first.evidence.extend(finding.evidence);
                first.symptoms.extend(finding.symptoms);
            }
            None => merged.push(finding),
        }
    }
    merged
}

/// Merges each member's findings into the one that explains them best, except for independent findings.
fn merge_per_member(findings: Vec<Finding>) -> Vec<Finding> {
    let mut kept: Vec<Finding> = Vec::with_capacity(findings.len());
    let (mut mergeable, independent): (Vec<_>, Vec<_>) = findings
        .into_iter()
        .partition(|f| matches!(f.subject, Subject::Member { .. }) && f.rank >= rank::SYMPTOM);
    mergeable.sort_by_key(|f| Reverse((f.rank, f.severity)));
    for finding in mergeable {
        match kept.iter_mut().find(|f| f.subject == finding.subject) {
            Some(cause) => absorb(cause, finding),
            None => kept.push(finding),
        }
    }
    kept.extend(independent);
    kept
}

fn absorb(cause: &mut Finding, symptom: Finding) {
    cause.severity = cause.severity.max(symptom.severity);
    // etcd's log and the refused connections say nothing about a start that never reached its data.
    // Damage is the exception, because it remains after the start is repaired.
    if cause.rank != super::family::start::RANK || symptom.reports_damaged_files() {
        cause.evidence.extend(symptom.evidence);
    }
    cause.symptoms.push(symptom.id);
    cause.symptoms.extend(symptom.symptoms);
}

fn sort(findings: &mut [Finding]) {
    findings.sort_by_key(|finding| {
        let subject_order = match finding.subject {
            Subject::Cluster => 0,
            Subject::Member { .. } => 1,
            Subject::Node { .. } => 2,
            Subject::Access => 3,
        };
        let importance = Reverse((finding.severity, finding.rank));
        let names = (finding.subject.to_string(), finding.id.to_string());
        (importance, subject_order, names)
    });
}
