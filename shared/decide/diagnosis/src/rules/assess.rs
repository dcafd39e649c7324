// SPDX-License-Identifier: Apache-2.0

//! Runs all rules on an observation, and assembles the health report.

use model::{MemberObservation, Observation};

use super::merge::merge_by_cause;
use super::skipped::skipped_checks;
use super::summary::summary;
use super::{ClusterView, FAMILIES, outage};
use crate::report::{
    Assessment, Finding, MemberAssessment, REPORT_SCHEMA, Severity, Subject, Verdict,
};

#[cfg_attr(not(test), allow(clippy::let_and_return))]
pub fn assess(observation: Observation) -> Assessment {
    let view = ClusterView::new(&observation);
    let mut findings = merge_by_cause(&view, view.check_all());
    super::node_events::explain(&view, &mut findings);
    let verdict = verdict_of(&view, &findings);
    if verdict != Verdict::Healthy && findings.iter().all(|it| it.severity == Severity::Info) {
        findings.insert(0, super::family::access::unexplained(&view));
    }
    let plan = super::proposals::plan(&view, &mut findings);
    let summary = summary(&view, verdict, &findings);
    let skipped_checks = skipped_checks(&view);
    let quorum = view.quorum;
    let members: Vec<_> = observation
        .members
        .iter()
        .filter_map(|it| {
            view.members
                .iter()
                .find(|member| std::ptr::eq(member.observed, it))
        })
        .map(|member| MemberAssessment {
            id: member.observed.id(),
            label: member.label().to_owned(),
            health: member.health.clone(),
            start: view.start_safety(member),
            top_finding: top_finding(&findings, member.observed),
        })
        .collect();
    let healthy = members.iter().filter(|m| m.health.is_healthy());
    let assessment = Assessment {
        schema: REPORT_SCHEMA.to_owned(),
        verdict,
        summary,
        quorum,
        healthy_members: healthy.filter_map(|m| m.id).collect(),
        members,
        findings,
        plan,
        skipped_checks,
        observation,
    };
    #[cfg(test)]
    super::tests::briefings::assert_clear(&assessment);
    assessment
}

fn verdict_of(view: &ClusterView<'_>, findings: &[Finding]) -> Verdict {
    // A member that a limit has silenced still runs, and may still commit writes.
    if view.quorum_is_lost() && !outage::cause(view, findings).is_some_and(outage::is_limit) {
        return Verdict::QuorumLost;
    }
    // If slowness or another known cause explains why no member serves reads, the verdict is `Degraded` and
    // not `Unknown`.
    if view.is_slow() || outage::cause(view, findings).is_some() {
        return Verdict::Degraded;
    }
    // The quorum is neither known to be lost nor confirmed.
    if !view.quorum_holds() {
        return Verdict::Unknown;
    }
    let all_voters_healthy = view.quorum.healthy_voters == view.quorum.voters;
    let worst = findings.iter().map(|f| f.severity).max();
    match worst {
        _ if !all_voters_healthy => Verdict::Degraded,
        Some(Severity::Critical | Severity::Degraded) => Verdict::Degraded,
        Some(Severity::Warning) => Verdict::Warning,
        Some(Severity::Info) | None => Verdict::Healthy,
    }
}

/// Returns the id of the worst finding about a member. `findings` is sorted worst first.
fn top_finding(findings: &[Finding], member: &MemberObservation) -> Option<String> {
    let subject = Subject::Member {
        id: member.id(),
        name: member.label.clone(),
    };
    findings
        .iter()
        .find(|f| f.subject == subject)
        .map(|f| f.id.to_string())
}

impl ClusterView<'_> {
    /// Returns the findings of every rule, before causes hide their symptoms.
    pub(crate) fn check_all(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for family in FAMILIES {
            (family.check)(self, &mut findings);
        }
        findings
    }
}
