// SPDX-License-Identifier: Apache-2.0

//! Rules for a slow or full disk. An offset such as `+ 5` only orders the rules within a level of [`rank`].

use model::Metrics;
use planner::Need;

use crate::report::{Finding, Severity};
use crate::rules::histogram::{Window, p99, window};
use crate::rules::latency::{COMMIT_METRIC, FSYNC_METRIC};
use crate::rules::past_slowness::check_each_period;
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "disk",
    rules: &[SLOW, COMMIT_SLOW, SPACE_LOW],
    check,
};

/// The `logs` family also reports this rule, if etcd logs slow syncs.
pub(crate) const SLOW: Rule = Rule {
    id: "disk-slow",
    title: "the disk is too slow for etcd",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT + 5,
    condition: "measured syncs average 50 ms or stall for a third of the time; or WAL fsync p99 \
                exceeds 10 ms (info), 100 ms (warning) or 1 s (degraded) between two samples, or \
                10 ms (info) since etcd started; or the log reports slow fsyncs in the last 45 s",
    authority: "etcd FAQ (10 ms), default heartbeat interval (100 ms), etcd mixin (1 s)",
    meaning: "Every write waits for fsync. A slow disk delays requests and causes elections.",
    need: Need::NodeRepair,
    remedy: "Give etcd a dedicated SSD. To measure the disk, run `fio --name=fsync-test \
             --directory=DATA_DIR --unlink=1 --rw=write --ioengine=sync --fdatasync=1 --size=22m \
             --bs=2300` on the node, and check that the 99th sync percentile is below 10 ms.",
    reference: "https://etcd.io/docs/latest/op-guide/hardware/#disks",
};
pub(crate) const COMMIT_SLOW: Rule = Rule {
    id: "disk-commit-slow",
    title: "writing the database to disk is slow",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT + 4,
    condition: "backend commit p99 exceeds 25 ms (info) or 250 ms (warning) between two samples, \
                or 25 ms (info) since etcd started",
    authority: "etcd FAQ (25 ms), etcd mixin (0.25 s)",
    meaning: "etcd writes its database in batches; when that is slow, requests queue up.",
    need: Need::NodeRepair,
    remedy: "Give etcd a dedicated SSD, and check what else writes to the disk.",
    reference: "https://etcd.io/docs/latest/faq/",
};
/// The `storage` family checks this rule.
pub(crate) const SPACE_LOW: Rule = Rule {
    id: "disk-space-low",
    title: "the file system of a running member is full",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the log reports a full disk, and the node has less than 16 MiB or no inode free there",
    authority: "bbolt (allocation size)",
    meaning: "etcd keeps running until it has used up the space that it has already allocated.",
    need: Need::Attention,
    remedy: "Free up space on that file system.",
    reference: "docs/guides/replace.md",
};

/// The limits for the 99th percentile of one histogram. Each list pairs a limit in seconds with the severity
/// of exceeding it, and starts with the highest limit.
struct Thresholds {
    rule: &'static Rule,
    metric: &'static str,
    description: &'static str,
    between_samples: &'static [(f64, Severity)],
    since_start: &'static [(f64, Severity)],
}

const THRESHOLDS: &[Thresholds] = &[
    Thresholds {
        rule: &SLOW,
        metric: FSYNC_METRIC,
        description: "WAL fsync p99",
        between_samples: &[
            (1.0, Severity::Degraded),
            (0.1, Severity::Warning),
            (0.01, Severity::Info),
        ],
        since_start: &[(0.01, Severity::Info)],
    },
    Thresholds {
        rule: &COMMIT_SLOW,
        metric: COMMIT_METRIC,
        description: "backend commit p99",
        between_samples: &[(0.25, Severity::Warning), (0.025, Severity::Info)],
        since_start: &[(0.025, Severity::Info)],
    },
];

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for (_, member) in view.listed() {
        let Some(metrics) = member.observed.metrics.value() else {
            continue;
        };
        findings.extend(check_each_period(member, metrics, |period| {
            check_latencies(member, period)
        }));
    }
}

pub(in crate::rules) fn check_latencies(
    member: &MemberView<'_>,
    metrics: &Metrics,
) -> Vec<Finding> {
    THRESHOLDS
        .iter()
        .filter_map(|thresholds| latency_finding(member, metrics, thresholds))
        .collect()
}

fn latency_finding(
    member: &MemberView<'_>,
    metrics: &Metrics,
    thresholds: &Thresholds,
) -> Option<Finding> {
    let window = window(metrics);
    let limits = match window {
        Window::Seconds(_) => thresholds.between_samples,
        Window::Lifetime => thresholds.since_start,
    };
    // The disk histograms have no labels, so there is at most one percentile.
    let (_, seconds) = p99(metrics, thresholds.metric).into_iter().next()?;
    let (_, severity) = limits.iter().find(|(limit, _)| seconds > *limit)?;
    let cause = match window {
        Window::Seconds(_) => "disk latency is above etcd's recommended limit",
        Window::Lifetime => {
            "disk latency has been above etcd's recommended limit at times since it started"
        }
    };
    let evidence = format!(
        "{} {:.1} ms {}",
        thresholds.description,
        seconds * 1000.0,
        window.label()
    );
    let mut finding = thresholds
        .rule
        .finding(member.subject(), cause)
        .with_severity(*severity)
        .with_member_evidence("metrics", member, evidence);
    // A disk this slow explains why the member is unhealthy or slow, so rank it as a cause.
    let is_affected = !member.health.is_healthy() || member.responds_slowly();
    if is_affected && *severity >= Severity::Warning {
        finding.rank = rank::CAUSE + 5;
    }
    Some(finding)
}
