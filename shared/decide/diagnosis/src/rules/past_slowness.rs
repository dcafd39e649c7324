// SPDX-License-Identifier: Apache-2.0

//! Separates current slowness, which is a warning, from earlier slowness, which is reported in the past tense
//! with its time. The `logs`, `disk` and `load` families pass their findings through here. A *measurement* is
//! the few seconds for which a check samples a member after a sign of slowness.

use base::human::human_time;
use etcd_logs::Finding as LogFinding;
use model::Metrics;
use planner::Need;

use super::histogram::{Window, window};
use super::latency::{Latency, age_seconds};
use super::{ClusterView, MemberView, Rule, rank};
use crate::report::{Evidence, Finding, Severity};

pub(super) const SLOW_EARLIER: Rule = Rule {
    id: "slow-earlier",
    title: "the member was slow earlier",
    severity: Severity::Info,
    rank: rank::INDEPENDENT,
    condition: "its log or the metrics since the previous check show slowness, but nothing shows \
                that it continues",
    authority: "kubectl-etcd",
    meaning: "The cause can only be measured while the member is slow.",
    need: Need::Attention,
    remedy: "Check what ran on the node at that time. If it recurs, keep a check running with \
             `kubectl etcd-health --watch`.",
    reference: "docs/guides/slow.md",
};

/// The ids of log signatures and rules, with their descriptions in the past tense.
const PAST_TENSE_TEXTS: &[(&[&str], &str)] = &[
    (&["slow-fsync", "disk-slow"], "syncing its log was slow"),
    (&["disk-commit-slow"], "writing its database was slow"),
    (
        &["slow-heartbeat", "heartbeats-missed"],
        "it sent heartbeats late as the leader",
    ),
    (&["slow-apply"], "requests took too long"),
    (&["expensive-read"], "it served expensive reads"),
    (
        &["overload"],
        "it rejected requests because it was overloaded",
    ),
    (&["peer-slow"], "the round trip to a peer was slow"),
    (&["leader-changes"], "the leader changed often"),
    (&["proposals-failed"], "raft proposals failed"),
    (&["proposals-pending"], "raft proposals queued up"),
];

/// A log line that is older than this does not describe the present.
pub(super) const CURRENT_LINE_SECONDS: f64 = 45.0;
/// A comparison with a cached sample that is older than this does not describe the present.
const CURRENT_SAMPLE_SECONDS: f64 = 60.0;
/// A measurement must last this long to be reliable. In a shorter one, a single brief delay would decide a
/// percentile or a rate.
const SHORTEST_RATE_SECONDS: f64 = 10.0;

fn past_tense_text(id: &str) -> Option<&'static str> {
    PAST_TENSE_TEXTS
        .iter()
        .find(|(ids, _)| ids.contains(&id))
        .map(|(_, text)| *text)
}

/// Reports slowness in a healthy member's log as past. Returns `None` if the line is not about
/// slowness, or still counts as current.
pub(super) fn from_log(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log_finding: &LogFinding,
) -> Option<Finding> {
    let symptom = past_tense_text(&log_finding.id)?;
    let is_old = age_seconds(view, member, log_finding) > Some(CURRENT_LINE_SECONDS);
    let is_current = match log_finding.id.as_str() {
        // If the fsync latency was measured, the measurement describes the present and the log does not.
        // Otherwise the line is current if it is recent, or if the member still responds slowly.
        "slow-fsync" => {
            let was_measured = Latency::from_member(member).is_some_and(|it| it.fsync.is_some());
            !was_measured && (!is_old || member.responds_slowly())
        }
        "overload" => !is_old,
        // The other messages show only symptoms. If the slowness continues, a measurement reports it.
        _ => false,
    };
    if is_current {
        return None;
    }
    let cause = match log_finding.last.time {
        Some(time) => format!("{symptom}, most recently at {}", human_time(time)),
        None => symptom.to_owned(),
    };
    let mut finding = SLOW_EARLIER.finding(member.subject(), cause);
    finding.symptoms.push(log_finding.into());
    let source = member.log()?.evidence_source(log_finding);
    Some(finding.with_evidence(source, &log_finding.last.text))
}

/// Runs `rules` on the latest period (from `metrics.before` to `now`) and, if there is a third sample, on
/// the older period (from `earlier` to `before`). The findings of the older period are reported as past.
pub(super) fn check_each_period(
    member: &MemberView<'_>,
    metrics: &Metrics,
    rules: impl Fn(&Metrics) -> Vec<Finding>,
) -> Vec<Finding> {
    let mut findings = rules(metrics);
    for finding in &mut findings {
        downgrade_if_brief_or_old(finding, member, metrics);
    }
    // The older period runs from the previous check's cached sample to the start of the measurement.
    if let (Some(before), Some(_)) = (&metrics.before, &metrics.earlier) {
        let period = Metrics {
            now: before.clone(),
            before: metrics.earlier.clone(),
            ..Metrics::default()
        };
        let past = rules(&period);
        findings.extend(past.iter().filter_map(|it| as_past_finding(it, &period)));
    }
    findings
}

/// Weakens a finding whose `period` says little about the present. If the period is a very short measurement,
/// the finding becomes info. If it began at an old cached sample and the member works well now, the finding
/// is restated as past.
fn downgrade_if_brief_or_old(finding: &mut Finding, member: &MemberView<'_>, period: &Metrics) {
    let measurement = member.observed.measurement.as_ref();
    if let Some(measurement) = measurement.filter(|it| it.has_metrics) {
        // These two rules keep their severity: they need more events than one brief delay can cause.
        let counts_events = finding.id == "leader-changes" || finding.id == "proposals-failed";
        if measurement.seconds < SHORTEST_RATE_SECONDS && !counts_events {
            (finding.severity, finding.rank) = (Severity::Info, rank::INDEPENDENT);
        }
        return;
    }
    let is_old = matches!(window(period), Window::Seconds(age) if age > CURRENT_SAMPLE_SECONDS);
    let has_ended = is_old && member.health.is_healthy() && !member.responds_slowly();
    if has_ended && let Some(past) = as_past_finding(finding, period) {
        *finding = past;
    }
}

/// Restates a finding as `slow-earlier`. Returns `None` if its severity is only info, if it has no entry in
/// `PAST_TENSE_TEXTS`, or if the start or end of `period` is unknown.
fn as_past_finding(finding: &Finding, period: &Metrics) -> Option<Finding> {
    if finding.severity == Severity::Info {
        return None;
    }
    let symptom = past_tense_text(finding.id.as_str())?;
    let (from, to) = (period.before.as_ref()?.taken_at?, period.now.taken_at?);
    let cause = format!(
        "{symptom} between {} and {}",
        human_time(from),
        human_time(to)
    );
    // "over the last 60 s" becomes "in 60 s", because the period has ended.
    let evidence = finding.evidence.iter().map(|it| Evidence {
        text: it.text.replace("over the last", "in"),
        ..it.clone()
    });
    Some(Finding {
        evidence: evidence.collect(),
        symptoms: vec![finding.id.clone()],
        ..SLOW_EARLIER.finding(finding.subject.clone(), cause)
    })
}
