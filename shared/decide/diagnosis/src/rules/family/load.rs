// SPDX-License-Identifier: Apache-2.0

//! Rules for the metrics that show overload or network problems. Each rule's `condition` states its
//! thresholds.

use model::Metrics;
use planner::Need;

use crate::report::{Finding, Severity};
use crate::rules::histogram::{
    Window, counter_increase, label_value, since_process_start, smoothed_p99, window,
};
use crate::rules::latency::{ELECTIONS_METRIC, LATE_HEARTBEATS_METRIC, ROUND_TRIP_METRIC};
use crate::rules::past_slowness::check_each_period;
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "load",
    rules: &[
        PEER_DISCONNECTED,
        PEER_SLOW,
        LEADER_CHANGES,
        PROPOSALS_FAILED,
        PROPOSALS_PENDING,
        HEARTBEATS_MISSED,
        SLOW_APPLIES,
        FILE_DESCRIPTORS,
    ],
    check,
};

pub(crate) const PEER_DISCONNECTED: Rule = Rule {
    id: "peer-disconnected",
    title: "there is no connection to a healthy peer",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT + 1,
    condition: "etcd_network_active_peers is 0 for a member that is healthy (from 3.4)",
    authority: "etcd metrics guide",
    meaning: "If one of them becomes the leader, the other loses contact with the cluster.",
    need: Need::Attention,
    remedy: "Check port 2380 between these two nodes, both ways, and the peer certificates.",
    reference: "https://etcd.io/docs/latest/metrics/",
};
pub(crate) const PEER_SLOW: Rule = Rule {
    id: "peer-slow",
    title: "the round trip between two members is slow",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the round trip to a peer exceeds 150 ms in a test of the link, between two \
                samples, or since etcd started (info); or a test shows 50 ms and reads wait",
    authority: "etcd mixin (150 ms)",
    meaning: "Every write waits for the round trip to a majority. The election timeout should be \
              ten times the round trip.",
    need: Need::NodeRepair,
    remedy: "Check the network. For distant members, raise --heartbeat-interval and \
             --election-timeout.",
    reference: "https://etcd.io/docs/latest/tuning/#time-parameters",
};
pub(crate) const LEADER_CHANGES: Rule = Rule {
    id: "leader-changes",
    title: "the leader changes often",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the leader changed at least 4 times in 15 minutes, or that often on average since \
                etcd started (info)",
    authority: "etcd mixin (4 in 15 min)",
    meaning: "A slow disk, a slow network or a lack of CPU causes elections, which delay \
              requests.",
    need: Need::Attention,
    remedy: "Check the leader's disk and CPU, and the network between the members.",
    reference: "https://etcd.io/docs/latest/tuning/",
};
pub(crate) const PROPOSALS_FAILED: Rule = Rule {
    id: "proposals-failed",
    title: "raft proposals are failing",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "proposals failed at a rate of more than 5 a second between two samples",
    authority: "etcd mixin",
    meaning: "Writes failed during an election or a loss of quorum.",
    need: Need::Attention,
    remedy: "Check for leader changes and unreachable members.",
    reference: "https://etcd.io/docs/latest/metrics/",
};
pub(crate) const PROPOSALS_PENDING: Rule = Rule {
    id: "proposals-pending",
    title: "raft proposals are queuing up",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "more than 5 proposals are pending, and the number has grown since the previous \
                sample",
    authority: "etcd metrics guide",
    meaning: "Writes arrive faster than they are committed.",
    need: Need::Attention,
    remedy: "Check the members' disks and the write load.",
    reference: "https://etcd.io/docs/latest/metrics/",
};
pub(crate) const HEARTBEATS_MISSED: Rule = Rule {
    id: "heartbeats-missed",
    title: "the leader sends heartbeats too late",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "etcd_server_heartbeat_send_failures_total grew between two samples",
    authority: "etcd metrics guide",
    meaning: "A slow disk or a lack of CPU delays the leader, which can cause elections.",
    need: Need::Attention,
    remedy: "Check the leader's disk and CPU.",
    reference: "https://etcd.io/docs/latest/tuning/",
};
pub(crate) const SLOW_APPLIES: Rule = Rule {
    id: "slow-applies",
    title: "requests are slow to apply",
    severity: Severity::Info,
    rank: rank::INDEPENDENT,
    condition: "etcd_server_slow_apply_total or etcd_server_slow_read_indexes_total grew between \
                two samples",
    authority: "etcd FAQ (100 ms)",
    meaning: "Applying a request took over 100 ms because of large ranges, a slow disk or a lack \
              of CPU.",
    need: Need::Attention,
    remedy: "Check the disk and CPU, and look for clients that make large list requests.",
    reference: "https://etcd.io/docs/latest/faq/",
};
pub(super) const FILE_DESCRIPTORS: Rule = Rule {
    id: "file-descriptors",
    title: "etcd is running out of file descriptors",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "at least 80 % of the file descriptor limit is in use",
    authority: "etcd (etcdserver/metrics.go)",
    meaning: "At the limit, etcd cannot accept connections or open its files.",
    need: Need::Attention,
    remedy: "Raise the limit (LimitNOFILE, ulimit), and look for leaked connections.",
    reference: "https://etcd.io/docs/latest/op-guide/performance/",
};

pub(in crate::rules) const SLOW_ROUND_TRIP_SECONDS: f64 = 0.15;
const QUARTER_HOUR_SECONDS: f64 = 900.0;

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for (_, member) in view.listed() {
        let Some(metrics) = member.observed.metrics.value() else {
            continue;
        };
        findings.extend(check_each_period(member, metrics, |it| {
            check_rates(view, member, it)
        }));
        disconnected_peers(view, member, metrics, findings);
        findings.extend(file_descriptors(member, metrics));
    }
}

/// Checks the period between the two samples in `metrics`. Without such a period, it checks only elections
/// and round trips, since etcd started.
pub(in crate::rules) fn check_rates(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    metrics: &Metrics,
) -> Vec<Finding> {
    let mut findings = Vec::from_iter(leader_changes(member, metrics));
    slow_peers(view, member, metrics, &mut findings);
    if let Window::Seconds(seconds) = window(metrics) {
        check_counters(member, metrics, seconds, &mut findings);
    }
    findings
}

/// Reports each peer with a slow round trip. If the figure covers the whole time since etcd started, the
/// slowness may have ended, so the severity is only `Info`.
fn slow_peers(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    metrics: &Metrics,
    findings: &mut Vec<Finding>,
) {
    // etcd records round trips only every 30 seconds, so a short window may have none.
    let (window, trips) = match smoothed_p99(metrics, ROUND_TRIP_METRIC) {
        trips if trips.is_empty() => (
            Window::Lifetime,
            smoothed_p99(&since_process_start(metrics), ROUND_TRIP_METRIC),
        ),
        trips => (window(metrics), trips),
    };
    let is_link_tested = super::links::are_tested(view, member);
    let next_step = match is_link_tested {
        true => "If the test of the links found a fault, it is a separate finding.",
        false => {
            "To test the network itself, check again with `kubectl etcd-health --ssh USER@HOST --sample 5s`."
        }
    };
    for (labels, seconds) in trips {
        if seconds <= SLOW_ROUND_TRIP_SECONDS {
            continue;
        }
        let to = label_value(&labels, "To").unwrap_or(&labels);
        let name = view
            .listed()
            .find(|(l, _)| l.id.to_string() == to)
            .map_or(to, |(_, m)| m.label());
        let (severity, state) = match window {
            // etcd's figure is a moving average, so a direct test of the link is better evidence.
            Window::Seconds(_) if is_link_tested => (Severity::Info, "has been slow recently"),
            Window::Seconds(_) => (Severity::Warning, "is slow"),
            Window::Lifetime => (Severity::Info, "has been slow at times since etcd started"),
        };
        let cause = format!("the round trip to {name} {state}");
        let evidence = format!(
            "round trip to {name} p99 {:.0} ms {}",
            seconds * 1000.0,
            window.label()
        );
        let finding = PEER_SLOW
            .finding(member.subject(), cause)
            .with_severity(severity)
            .with_remedy(format!(
                "etcd's figure also stays high for minutes after a member was paused or busy. {next_step}"
            ))
            .with_member_evidence("metrics", member, evidence);
        findings.push(finding);
    }
}

/// Reports lost connections between healthy members. A lost connection to an unhealthy member is skipped,
/// because it is only a result of that member's fault.
fn disconnected_peers(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    metrics: &Metrics,
    findings: &mut Vec<Finding>,
) {
    if !member.health.is_healthy() {
        return;
    }
    let prefix = "etcd_network_active_peers{";
    // The map is sorted, so this metric's series are adjacent and the first other name ends the loop.
    for (name, active) in metrics.now.values.range(prefix.to_owned()..) {
        let rest = name.strip_prefix(prefix);
        let Some(labels) = rest.and_then(|rest| rest.strip_suffix('}')) else {
            break;
        };
        let remote = label_value(labels, "Remote").unwrap_or_default();
        let mut members = view.listed();
        let peer = members.find(|(l, m)| l.id.to_string() == remote && m.health.is_healthy());
        if let Some((_, peer)) = peer
            && *active <= 0.0
        {
            let cause = format!(
                "it has no peer connection to {}, which is healthy",
                peer.label()
            );
            let evidence = format!("{name} 0");
            let finding = PEER_DISCONNECTED.finding(member.subject(), cause);
            findings.push(finding.with_member_evidence("metrics", member, evidence));
        }
    }
}

fn leader_changes(member: &MemberView<'_>, metrics: &Metrics) -> Option<Finding> {
    let changes = counter_increase(metrics, ELECTIONS_METRIC)?;
    let window = window(metrics);
    let (seconds, severity) = match window {
        Window::Seconds(seconds) => (seconds, Severity::Warning),
        Window::Lifetime => (lifetime_seconds(metrics)?, Severity::Info),
    };
    // A shorter period counts as 15 minutes, so that a few elections are not extrapolated.
    let quarter_hours = (seconds / QUARTER_HOUR_SECONDS).max(1.0);
    if changes / quarter_hours < 4.0 {
        return None;
    }
    let evidence = format!("{changes:.0} leader changes {}", window.label());
    let finding = LEADER_CHANGES
        .finding(member.subject(), "elections are frequent")
        .with_severity(severity)
        .with_member_evidence("metrics", member, evidence);
    Some(finding)
}

fn lifetime_seconds(metrics: &Metrics) -> Option<f64> {
    let now = metrics.now.taken_at?.as_second() as f64;
    let seconds = now - metrics.now.process_start_seconds;
    (metrics.now.process_start_seconds > 0.0 && seconds > 0.0).then_some(seconds)
}

fn check_counters(
    member: &MemberView<'_>,
    metrics: &Metrics,
    seconds: f64,
    findings: &mut Vec<Finding>,
) {
    let increase = |name| counter_increase(metrics, name).filter(|g| *g > 0.0);
    let period = format!("over the last {seconds:.0} s");
    let source = format!("metrics of {}", member.label());
    let failed = increase("etcd_server_proposals_failed_total");
    if let Some(failed) = failed.filter(|f| f / seconds > 5.0) {
        let finding = PROPOSALS_FAILED
            .finding(member.subject(), "writes failed before they were committed")
            .with_evidence(&source, format!("{failed:.0} failed proposals {period}"));
        findings.push(finding);
    }
    let pending = |sample: &model::MetricSample| {
        let value = sample.values.get("etcd_server_proposals_pending");
        value.copied().unwrap_or(0.0)
    };
    let before = metrics.before.as_ref().map_or(0.0, pending);
    let now = pending(&metrics.now);
    if now > 5.0 && now > before {
        let cause = "writes arrive faster than they are committed";
        let evidence = format!("{now:.0} pending proposals, {before:.0} before");
        let finding = PROPOSALS_PENDING.finding(member.subject(), cause);
        findings.push(finding.with_evidence(&source, evidence));
    }
    if let Some(missed) = increase(LATE_HEARTBEATS_METRIC) {
        let finding = HEARTBEATS_MISSED
            .finding(member.subject(), "it was delayed while it was the leader")
            .with_evidence(&source, format!("{missed:.0} late heartbeats {period}"));
        findings.push(finding);
    }
    for (name, what) in [
        ("etcd_server_slow_apply_total", "slow applies"),
        ("etcd_server_slow_read_indexes_total", "slow read indexes"),
        (
            "etcd_server_read_indexes_failed_total",
            "failed read indexes",
        ),
    ] {
        if let Some(slow) = increase(name) {
            let cause = "requests took over 100 ms to apply or confirm";
            let finding = SLOW_APPLIES.finding(member.subject(), cause);
            findings.push(finding.with_evidence(&source, format!("{slow:.0} {what} {period}")));
        }
    }
}

fn file_descriptors(member: &MemberView<'_>, metrics: &Metrics) -> Option<Finding> {
    let value = |name: &str| metrics.now.values.get(name).copied();
    let open = value("process_open_fds").or_else(|| value("os_fd_used"))?;
    let limit = value("process_max_fds").or_else(|| value("os_fd_limit"))?;
    if limit <= 0.0 || open / limit < 0.8 {
        return None;
    }
    let evidence = format!("{open:.0} of {limit:.0} in use");
    let finding =
        FILE_DESCRIPTORS.finding(member.subject(), "it is close to its limit of open files");
    Some(finding.with_member_evidence("metrics", member, evidence))
}
