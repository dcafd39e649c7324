// SPDX-License-Identifier: Apache-2.0

//! From a heap of findings to an explanation: one cause on top, what follows from it beneath.

use std::cmp::Reverse;

use crate::model::{Finding, Subject};
use crate::view::log_reading::MEMBER_REMOVED;

use super::complaints::attach_complaints;
use super::family::{
    alarms, consistency, disk, expiry, health_pages, kubernetes, learners, leftovers, load,
    membership, quorum_loss, reachability, space,
};
use super::{ClusterView, outage, rank};

/// How much evidence one finding shows; the rest would bury the point.
const MOST_EVIDENCE: usize = 8;

/// Whatever they are about: where the first is found, the second only follows from it.
const FOLLOWS: &[(&str, &str)] = &[
    (quorum_loss::LOST.id, consistency::NO_LEADER.id),
    (quorum_loss::LOST.id, consistency::LEADERS.id),
    (quorum_loss::LOST.id, consistency::TERMS.id),
    (quorum_loss::LOST.id, health_pages::HEALTH.id),
    (quorum_loss::LOST.id, health_pages::READYZ.id),
    (quorum_loss::LOST.id, reachability::NO_QUORUM_READ.id),
    (quorum_loss::LOST.id, kubernetes::API_DOWN.id),
    (quorum_loss::LOST.id, consistency::APPLIED_LAG.id),
    (quorum_loss::LOST.id, load::SLOW_APPLIES.id),
    (quorum_loss::LOST.id, load::FAILED.id),
    (quorum_loss::LOST.id, load::PENDING.id),
    (quorum_loss::SLOW.id, reachability::NO_QUORUM_READ.id),
    (quorum_loss::SLOW.id, health_pages::HEALTH.id),
    (quorum_loss::SLOW.id, health_pages::READYZ.id),
    (quorum_loss::SLOW.id, kubernetes::API_DOWN.id),
    (consistency::NO_LEADER.id, consistency::LEADERS.id),
    (consistency::NO_LEADER.id, health_pages::HEALTH.id),
    (consistency::NO_LEADER.id, health_pages::READYZ.id),
    (consistency::HASH.id, alarms::CORRUPT.id),
    (consistency::HASH.id, health_pages::HEALTH.id),
    (consistency::HASH.id, health_pages::READYZ.id),
    (alarms::CORRUPT.id, health_pages::HEALTH.id),
    (alarms::CORRUPT.id, health_pages::READYZ.id),
    (alarms::NOSPACE.id, health_pages::HEALTH.id),
    (alarms::NOSPACE.id, health_pages::READYZ.id),
    (alarms::NOSPACE.id, space::QUOTA.id),
    (alarms::NOSPACE.id, space::FRAGMENTED.id),
    (membership::UNSTARTED.id, membership::EVEN.id),
    (MEMBER_REMOVED, membership::EVEN.id),
    (learners::STALLED.id, membership::EVEN.id),
    (learners::PRESENT.id, membership::EVEN.id),
    (MEMBER_REMOVED, membership::NO_MEMBER.id),
    (membership::NO_MEMBER.id, membership::EVEN.id),
    (leftovers::FORCE_NEW.id, MEMBER_REMOVED),
    (disk::SLOW.id, disk::COMMIT_SLOW.id),
    (disk::SLOW.id, load::SLOW_APPLIES.id),
    (disk::SLOW.id, load::HEARTBEATS.id),
    (disk::SLOW.id, load::LEADER_CHANGES.id),
    (disk::SLOW.id, load::PENDING.id),
    (disk::SLOW.id, load::FAILED.id),
];

/// Folds, then sorts: worst first, and the same whatever order the members were observed in.
pub(super) fn explain(view: &ClusterView<'_>, findings: Vec<Finding>) -> Vec<Finding> {
    let mut findings = merge_same(findings);
    sort(&mut findings);
    let mut findings = fold_per_member(findings);
    super::histories::fold(view, &mut findings);
    outage::fold(view, &mut findings);
    expiry::advise_renewal(view, &mut findings);
    fold_following(&mut findings);
    fold_nodes(view, &mut findings);
    sort(&mut findings);
    super::host_faults::correct_owners_first(view, &mut findings);
    attach_complaints(view, &mut findings);
    for finding in &mut findings {
        tidy(finding);
    }
    sort(&mut findings);
    findings
}

/// One id about one subject is one finding, with all that shows it.
fn merge_same(findings: Vec<Finding>) -> Vec<Finding> {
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
                first.echoes.extend(finding.echoes);
            }
            None => merged.push(finding),
        }
    }
    merged
}

/// About each member the best explanation swallows the others that do not stand for themselves.
fn fold_per_member(findings: Vec<Finding>) -> Vec<Finding> {
    let mut kept: Vec<Finding> = Vec::with_capacity(findings.len());
    let (mut folding, standing): (Vec<_>, Vec<_>) = findings
        .into_iter()
        .partition(|f| matches!(f.subject, Subject::Member { .. }) && f.rank >= rank::SYMPTOM);
    folding.sort_by_key(|f| Reverse((f.rank, f.severity)));
    for finding in folding {
        match kept.iter_mut().find(|f| f.subject == finding.subject) {
            Some(cause) => absorb(cause, finding),
            None => kept.push(finding),
        }
    }
    kept.extend(standing);
    kept
}

/// Folds what [`FOLLOWS`] names. What is worse than its would-be cause has another one: a disk that is
/// only worth a word does not explain lost leaders.
fn fold_following(findings: &mut Vec<Finding>) {
    for (cause, echo) in FOLLOWS {
        let Some(at) = findings.iter().position(|f| f.id == *cause) else {
            continue;
        };
        let mut cause_finding = findings.remove(at);
        let mut rest = Vec::with_capacity(findings.len());
        for finding in findings.drain(..) {
            if finding.id == *echo && finding.severity <= cause_finding.severity {
                absorb(&mut cause_finding, finding);
            } else {
                rest.push(finding);
            }
        }
        rest.push(cause_finding);
        *findings = rest;
        sort(findings);
    }
}

/// A node in trouble is part of the explanation of a broken member on it.
fn fold_nodes(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let mut index = 0;
    while let Some(finding) = findings.get(index) {
        let Subject::Node { name } = &finding.subject else {
            index += 1;
            continue;
        };
        let member = view
            .members
            .iter()
            .filter(|m| !m.health.is_healthy())
            .find(|m| m.seen.node.as_ref().is_some_and(|n| n.name == *name))
            .map(|m| m.subject());
        let target = member.and_then(|subject| {
            findings
                .iter()
                .position(|f| f.subject == subject && f.rank >= rank::SYMPTOM)
        });
        match target {
            Some(target) if target != index => {
                let echo = findings.remove(index);
                let target = if target > index { target - 1 } else { target };
                if let Some(cause) = findings.get_mut(target) {
                    absorb(cause, echo);
                }
            }
            _ => index += 1,
        }
    }
}

/// Makes `echo` a part of `cause`.
fn absorb(cause: &mut Finding, echo: Finding) {
    cause.severity = cause.severity.max(echo.severity);
    cause.evidence.extend(echo.evidence);
    cause.echoes.push(echo.id);
    cause.echoes.extend(echo.echoes);
}

/// No doubled evidence, no finding that echoes itself.
fn tidy(finding: &mut Finding) {
    let mut seen = Vec::new();
    finding.evidence.retain(|e| {
        let fresh = !seen.contains(e);
        if fresh {
            seen.push(e.clone());
        }
        fresh
    });
    finding.evidence.truncate(MOST_EVIDENCE);
    finding.echoes.sort();
    finding.echoes.dedup();
    let own = finding.id.clone();
    finding.echoes.retain(|e| *e != own);
}

/// Worst first; among equals the better explanation, then cluster before members before nodes.
fn sort(findings: &mut [Finding]) {
    findings.sort_by_key(key);
}

fn key(
    finding: &Finding,
) -> (
    Reverse<crate::model::Severity>,
    Reverse<u8>,
    u8,
    String,
    String,
) {
    let place = match finding.subject {
        Subject::Cluster => 0,
        Subject::Member { .. } => 1,
        Subject::Node { .. } => 2,
        Subject::Access => 3,
    };
    (
        Reverse(finding.severity),
        Reverse(finding.rank),
        place,
        finding.subject.to_string(),
        finding.id.to_string(),
    )
}
