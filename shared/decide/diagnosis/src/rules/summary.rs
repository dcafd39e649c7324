// SPDX-License-Identifier: Apache-2.0

//! Writes the one-sentence summary at the top of a health report.

use super::family::{identity, membership};
use super::grouping::grouped_by_problem;
use super::{ClusterView, outage};
use crate::report::{Finding, Severity, Subject, Verdict};
use crate::view::labels;

/// `findings` must be sorted with the most important first.
pub(super) fn summary(view: &ClusterView<'_>, verdict: Verdict, findings: &[Finding]) -> String {
    if let Some(split) = findings.first().filter(|f| f.id == identity::SPLIT.id) {
        return format!("{}: {}", split.title, split.cause);
    }
    // After a divergence, the finding about it has the highest severity and rank, so it is first.
    if let Some(divergence) = findings.first().filter(|_| view.has_diverged()) {
        return divergence.title.clone();
    }
    if let Some(cause) = outage::cause(view, findings).filter(|_| verdict == Verdict::Degraded) {
        return format!("no member could serve this check: {}", cause.title);
    }
    let healthy = match view.quorum.voters {
        1 => "the only member is healthy".to_owned(),
        n => format!("all {n} voting members are healthy"),
    };
    let tolerance = tolerance_text(view);
    match verdict {
        Verdict::Healthy => format!("{healthy}; {tolerance}"),
        Verdict::Warning => {
            let serious = findings.iter().filter(|f| f.severity >= Severity::Warning);
            match grouped_by_problem(serious).len() {
                1 => format!("{healthy}; {tolerance}; one finding needs attention"),
                n => format!("{healthy}; {tolerance}; {n} findings need attention"),
            }
        }
        Verdict::Degraded => degraded_summary(view, findings),
        Verdict::QuorumLost => quorum_lost_summary(view),
        Verdict::Unknown => unknown_summary(view),
    }
}

fn tolerance_text(view: &ClusterView<'_>) -> String {
    match view.quorum.tolerance {
        i64::MIN..=0 => "the cluster cannot tolerate another failure".to_owned(),
        1 => "the cluster can tolerate one failure".to_owned(),
        n => format!("the cluster can tolerate {n} failures"),
    }
}

/// Names the voters that are down or unknown, or the worst finding if all are healthy.
fn degraded_summary(view: &ClusterView<'_>, findings: &[Finding]) -> String {
    let voters = view.quorum.voters;
    if view.is_slow() {
        return format!(
            "the cluster of {voters} members has a leader but is too slow to serve reads"
        );
    }
    let not_healthy = view.voters().filter(|m| !m.health.is_healthy());
    let (unknown, down): (Vec<_>, Vec<_>) = not_healthy.partition(|m| m.health.is_unknown());
    let mut parts = Vec::new();
    if !down.is_empty() {
        let (count, names) = (down.len(), labels(down));
        let verb = if count == 1 { "is" } else { "are" };
        parts.push(format!("{count} of {voters} members {verb} down ({names})"));
    }
    if !unknown.is_empty() {
        let (count, names) = (unknown.len(), labels(unknown));
        parts.push(format!(
            "the state of {count} of {voters} members is unknown ({names})"
        ));
    }
    let tolerance = tolerance_text(view);
    if parts.is_empty() {
        let worst = findings.first().map_or_else(String::new, |finding| {
            match &finding.subject {
                // The summary has no heading that says which member is meant.
                Subject::Member { name, .. } if finding.id == membership::UNLISTED_ADDRESS.id => {
                    format!("{name} is not a member of the running cluster")
                }
                Subject::Member { name, .. }
                    if is_unlisted_and_down(view, name)
                        && !finding.title.contains("this member") =>
                {
                    format!(
                        "{name} is down and not in the member list: {}",
                        finding.title
                    )
                }
                Subject::Member { name, .. } => finding.title.replace("this member", name),
                _ => finding.title.clone(),
            }
        });
        return format!("all voting members respond, but {worst}; {tolerance}");
    }
    format!(
        "{}; the cluster has quorum and {}",
        parts.join(" and "),
        tolerance.trim_start_matches("the cluster ")
    )
}

fn is_unlisted_and_down(view: &ClusterView<'_>, name: &str) -> bool {
    let mut members = view.members.iter();
    members.any(|member| member.label() == name && member.listed().is_none() && member.is_down())
}

/// States the shortfall of voters, and warns of members that may still accept writes.
fn quorum_lost_summary(view: &ClusterView<'_>) -> String {
    let quorum = &view.quorum;
    let mut text = format!("{}; etcd rejects writes", view.quorum_shortfall());
    if quorum.unknown_voters > 0 {
        let quorum_caveat = if quorum.unknown_voters >= quorum.quorum {
            " with their own quorum"
        } else {
            ""
        };
        text.push_str(&format!(
            " ({} unreachable, which may be running{quorum_caveat})",
            quorum.unknown_voters
        ));
    }
    let separate = labels(view.voters().filter(|voter| view.has_own_quorum(voter)));
    if !separate.is_empty() {
        text +=
            &format!(", but a separate cluster on {separate} may accept them, so stop its clients");
    }
    text
}

fn unknown_summary(view: &ClusterView<'_>) -> String {
    if view.members.is_empty() {
        return "no etcd member was found".to_owned();
    }
    if view.sees_only_api() {
        return "the API server responds, but etcd was not checked".to_owned();
    }
    if view.login_error().is_some() {
        return "etcd's authentication rejected this check".to_owned();
    }
    let mut members = view.members.iter();
    if members.any(|m| m.observed.answered() || m.observed.cannot_serve_login()) {
        return "too few members responded to determine whether the cluster has a quorum"
            .to_owned();
    }
    if let [only] = &view.members[..] {
        return format!("{} did not answer", only.label());
    }
    let noun = if view.observation.listed().next().is_some() {
        "members"
    } else {
        "endpoints or processes"
    };
    format!("none of the {} {noun} answered", view.members.len())
}
