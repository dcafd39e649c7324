// SPDX-License-Identifier: Apache-2.0

//! Runs all rules on an observation, and assembles the health report.

use model::{MemberObservation, Observation};
use planner::Remedy;

use super::merge::merge_by_cause;
use super::skipped::skipped_checks;
use super::summary::summary;
use super::{ClusterView, FAMILIES, member_health, outage};
use crate::distributions::HasProcedures as _;
use crate::report::{
    Assessment, Finding, MemberAssessment, REPORT_SCHEMA, Severity, Subject, Verdict,
};

pub fn assess(observation: Observation) -> Assessment {
    let view = ClusterView::new(&observation);
    let mut findings = merge_by_cause(&view, view.check_all());
    for finding in &mut findings {
        defer_to_recovery(&mut finding.remedy, &view);
        add_caveats(&mut finding.remedy, &observation);
    }
    let verdict = verdict_of(&view, &findings);
    let summary = summary(&view, verdict, &findings);
    let skipped_checks = skipped_checks(&view);
    let quorum = view.quorum;
    let members: Vec<_> = observation
        .members
        .iter()
        .map(|member| MemberAssessment {
            id: member.id(),
            label: member.label.clone(),
            health: member_health(&observation, member),
            top_finding: top_finding(&findings, member),
        })
        .collect();
    let healthy = members.iter().filter(|m| m.health.is_healthy());
    Assessment {
        schema: REPORT_SCHEMA.to_owned(),
        verdict,
        summary,
        quorum,
        healthy_members: healthy.filter_map(|m| m.id).collect(),
        members,
        findings,
        skipped_checks,
        observation,
    }
}

fn verdict_of(view: &ClusterView<'_>, findings: &[Finding]) -> Verdict {
    if view.quorum_is_lost() {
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

/// Advises `resume` in place of commands that the locks of an unfinished recovery would refuse.
fn defer_to_recovery(remedy: &mut Remedy, view: &ClusterView<'_>) {
    let needs_lock = |command: &String| {
        let arguments = command.strip_prefix("kubectl etcd-replace ");
        let verb = arguments.and_then(|arguments| arguments.split(' ').next());
        matches!(verb, Some("node" | "plan" | "remove" | "recover"))
    };
    if let Some(run) = view.observation.unfinished_recovery()
        && remedy.all_commands().any(needs_lock)
    {
        *remedy = Remedy::new(
            "A recovery is not finished. Unless it is still running, resume it on the machine that \
             started it. Do not start any member yourself.",
            [view.commands().resume_command(run)],
        );
    }
}

fn add_caveats(remedy: &mut Remedy, observation: &Observation) {
    #[cfg(test)]
    super::tests::evidence::assert_known(&remedy.text, remedy.all_commands());
    if remedy.all_commands().any(|it| it.contains("etcdctl ")) {
        remedy.text.extend(observation.procedures().etcdctl_note());
    }
    let untested_warning = planner::evidence::caveat(&remedy.text, remedy.all_commands());
    remedy.text.extend(untested_warning);
}
