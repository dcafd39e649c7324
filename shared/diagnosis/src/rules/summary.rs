// SPDX-License-Identifier: Apache-2.0

//! Writes the one-sentence summary at the top of a health report.

use crate::model::{Finding, Severity, Verdict};

use super::family::identity;
use super::{ClusterView, MemberView, grouped, outage};

/// `findings` must be sorted with the most important first.
pub(super) fn summary(view: &ClusterView<'_>, verdict: Verdict, findings: &[Finding]) -> String {
    if let Some(split) = findings.first().filter(|f| f.id == identity::SPLIT.id) {
        return format!("{}: {}", split.title, split.cause);
    }
    if let Some(divergence) = findings.first().filter(|_| view.has_diverged()) {
        return divergence.title.clone();
    }
    if let Some(cause) = outage::cause(view, findings).filter(|_| verdict == Verdict::Degraded) {
        return format!("no member could serve this check: {}", cause.title);
    }
    match verdict {
        Verdict::Healthy => format!("{}; {}", all_healthy_text(view), tolerance_text(view)),
        Verdict::Warning => format!(
            "{}; {}; {}",
            all_healthy_text(view),
            tolerance_text(view),
            attention_text(findings)
        ),
        Verdict::Degraded => degraded_summary(view, findings),
        Verdict::QuorumLost => quorum_lost_summary(view),
        Verdict::Unknown => unknown_summary(view),
    }
}

fn all_healthy_text(view: &ClusterView<'_>) -> String {
    match view.quorum.voters {
        1 => "the only member is healthy".to_owned(),
        n => format!("all {n} voting members are healthy"),
    }
}

fn tolerance_text(view: &ClusterView<'_>) -> String {
    match view.quorum.tolerance {
        i64::MIN..=0 => "the cluster cannot tolerate another failure".to_owned(),
        1 => "the cluster can tolerate one failure".to_owned(),
        n => format!("the cluster can tolerate {n} failures"),
    }
}

fn attention_text(findings: &[Finding]) -> String {
    let count = grouped(findings.iter().filter(|f| f.severity >= Severity::Warning)).len();
    match count {
        1 => "one finding needs attention".to_owned(),
        n => format!("{n} findings need attention"),
    }
}

fn degraded_summary(view: &ClusterView<'_>, findings: &[Finding]) -> String {
    let voters = view.quorum.voters;
    if view.is_slow() {
        return format!(
            "the cluster of {voters} members has a leader but is too slow to serve reads"
        );
    }
    let down = voters_where(view, |m| !m.health.is_healthy() && !m.health.is_unknown());
    let unknown = voters_where(view, |m| m.health.is_unknown());
    let mut parts = Vec::new();
    if !down.is_empty() {
        parts.push(format!(
            "{} of {voters} members {} down ({})",
            down.len(),
            is_are(down.len()),
            down.join(", ")
        ));
    }
    if !unknown.is_empty() {
        parts.push(format!(
            "the state of {} of {voters} members is unknown ({})",
            unknown.len(),
            unknown.join(", ")
        ));
    }
    if parts.is_empty() {
        let worst = findings.first().map_or("", |f| f.title.as_str());
        return format!(
            "all voting members respond, but {worst}; {}",
            tolerance_text(view)
        );
    }
    format!(
        "{}; the cluster has quorum and {}",
        parts.join(" and "),
        tolerance_text(view).trim_start_matches("the cluster ")
    )
}

fn quorum_lost_summary(view: &ClusterView<'_>) -> String {
    let quorum = &view.quorum;
    let mut text = format!("{}; etcd rejects writes", view.quorum_shortfall());
    if quorum.unknown_voters > 0 {
        let together = if quorum.unknown_voters >= quorum.quorum {
            " with their own quorum"
        } else {
            ""
        };
        text.push_str(&format!(
            " ({} unreachable, which may be running{together})",
            quorum.unknown_voters
        ));
    }
    text
}

fn unknown_summary(view: &ClusterView<'_>) -> String {
    if view.members.is_empty() {
        return "no etcd member was found".to_owned();
    }
    if view.login_error().is_some() {
        return "etcd's authentication rejected this check".to_owned();
    }
    if view
        .members
        .iter()
        .any(|m| m.observed.answered() || m.observed.cannot_serve_login())
    {
        return "too few members responded to determine whether the cluster has a quorum"
            .to_owned();
    }
    let noun = if view.observation.listed().next().is_some() {
        "members"
    } else {
        "endpoints or processes"
    };
    format!("none of the {} {noun} answered", view.members.len())
}

fn voters_where<'a>(
    view: &'a ClusterView<'_>,
    keep: impl Fn(&MemberView<'_>) -> bool,
) -> Vec<&'a str> {
    view.members
        .iter()
        .filter(|m| m.is_voter() && keep(m))
        .map(|m| m.label())
        .collect()
}

fn is_are(count: usize) -> &'static str {
    if count == 1 { "is" } else { "are" }
}
