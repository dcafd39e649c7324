// SPDX-License-Identifier: Apache-2.0

//! Reports why a member is slow, and removes the findings that are only symptoms of that cause. The input is
//! a *measurement*, which times reads and samples the metrics and nodes for a few seconds, and gives each
//! member a `Latency`. `bottlenecks` finds the causes on a node, and `links` those in the network.

use super::{bottlenecks, consistency, disk, health_pages, links, load, quorum_loss};
use crate::report::{Finding, Severity, Subject};
use crate::rules::histogram::{since_process_start, timing};
use crate::rules::latency::{ELECTIONS_METRIC, Latency, ROUND_TRIP_METRIC, format_duration};
use crate::rules::past_slowness::SLOW_EARLIER;
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};
use planner::Need;

/// This family replaces findings of other families, so it runs last.
pub(crate) const FAMILY: Family = Family {
    name: "slowness",
    rules: &[
        bottlenecks::CONTENDED,
        bottlenecks::CPU_LIMIT,
        bottlenecks::IO_LIMIT,
        bottlenecks::STARVED,
        bottlenecks::PAGING,
        bottlenecks::EXPENSIVE,
        links::REFUSED,
        links::BLOCKED,
        links::MTU,
        links::LOSS,
        UNDETERMINED,
        SLOW_EARLIER,
    ],
    check,
};

const UNDETERMINED: Rule = Rule {
    id: "member-slow",
    title: "the member is slow for an undetermined reason",
    severity: Severity::Warning,
    rank: rank::SYMPTOM,
    condition: "reads wait over 100 ms for half of a measurement, or many heartbeats are late, and \
                no figure explains it",
    authority: "etcd FAQ (100 ms)",
    meaning: "The cause was not measured, or cannot be seen from the node, such as a busy hypervisor.",
    need: Need::Attention,
    remedy: "Measure for longer with `kubectl etcd-health --sample 30s`.",
    reference: "docs/guides/slow.md",
};

/// A measured cause explains these findings on the slow member itself. On other members, it explains them
/// only if their severity is `Info`. `overload` is the id of a log message in the catalogue of `etcd_logs`.
const SAME_MEMBER_SYMPTOMS: &[&str] = &[disk::SLOW.id, disk::COMMIT_SLOW.id, "overload"];
/// The findings that a measured cause explains on every member.
const CLUSTER_SYMPTOMS: &[&str] = &[
    SLOW_EARLIER.id,
    load::SLOW_APPLIES.id,
    load::HEARTBEATS_MISSED.id,
    load::LEADER_CHANGES.id,
    load::PROPOSALS_PENDING.id,
    load::PROPOSALS_FAILED.id,
    load::PEER_SLOW.id,
];
/// The additional findings that a faulty link explains.
const LINK_SYMPTOMS: &[&str] = &[
    load::PEER_DISCONNECTED.id,
    consistency::LEADERS_DIFFER.id,
    consistency::TERMS_DIFFER.id,
];
/// The findings that suggest that clients' requests time out.
const TIMEOUTS: &[&str] = &[
    quorum_loss::SLOW.id,
    health_pages::HEALTH.id,
    health_pages::READYZ.id,
];

/// Above this sync time, a leadership transfer exceeds the default timeout of 5 s, because the request waits
/// for two or three syncs.
const STALLED_FSYNC: std::time::Duration = std::time::Duration::from_secs(2);

// A member's findings are merged into the highest rank. These two are above its symptoms and below a crash.
const DEGRADING_CAUSE_RANK: u8 = rank::CAUSE + 12;
const MINOR_CAUSE_RANK: u8 = rank::SYMPTOM + 9;
/// Ranks below `rank::SYMPTOM` are not merged, so a member's second cause stays visible.
const SECOND_CAUSE_RANK: u8 = rank::INDEPENDENT + 9;

/// Adds the measured causes and removes the findings that they explain. If the leader is the slow
/// member, the advice begins with moving the leadership.
fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let members = view.presumed_members();
    let latencies = Vec::from_iter(members.filter_map(Latency::from_member));
    let mut causes = links::findings(view);
    let has_link_fault = !causes.is_empty();
    if !view.quorum_is_lost() {
        causes.extend(member_causes(view, &latencies, has_link_fault));
    } else {
        // Without a quorum every member is delayed, so only a silent one can be blamed.
        let silent = latencies.iter().filter(|it| !it.member.observed.answered());
        causes.extend(silent.filter_map(|it| bottlenecks::local_cause(view, it)));
    }
    let times_out = |finding: &Finding| TIMEOUTS.contains(&finding.id.as_str());
    // An alarm also makes /health and /readyz fail, so `TIMEOUTS` count only if no alarm is active.
    let clients_time_out = view.alarms().is_empty() && findings.iter().any(times_out);
    let slow_subjects = Vec::from_iter(causes.iter().map(|cause| cause.subject.clone()));
    for (index, cause) in causes.iter_mut().enumerate() {
        let mut measured = latencies.iter().map(|latency| latency.member);
        let member = measured.find(|it| it.subject() == cause.subject);
        // A finding hides symptoms only if its member was measured and its cause was determined.
        let Some(member) = member.filter(|_| cause.id != UNDETERMINED.id) else {
            continue;
        };
        // A voter whose slowness affects clients degrades the cluster.
        if !member.observed.is_learner()
            && (clients_time_out || !member.health.is_healthy() || member.responds_slowly())
        {
            (cause.severity, cause.rank) = (Severity::Degraded, DEGRADING_CAUSE_RANK);
        } else {
            cause.rank = MINOR_CAUSE_RANK;
        }
        if slow_subjects[..index].contains(&cause.subject) {
            cause.rank = SECOND_CAUSE_RANK;
        }
        let symptoms = findings.extract_if(.., |it| is_symptom(it, &cause.subject, has_link_fault));
        // `SLOW_EARLIER` says that the slowness has ended, so it is dropped but not listed as a symptom.
        let ids = symptoms.map(|finding| finding.id);
        cause
            .symptoms
            .extend(ids.filter(|id| *id != SLOW_EARLIER.id));
        // Another leader would cure neither a client's expensive requests nor a faulty link.
        if is_leader(view, member) && cause.id != bottlenecks::EXPENSIVE.id && !has_link_fault {
            advise_moving_leader(view, cause, &slow_subjects);
        }
    }
    findings.extend(causes);
}

fn is_symptom(finding: &Finding, slow_member: &Subject, has_link_fault: bool) -> bool {
    let id = finding.id.as_str();
    let is_own_or_minor = finding.subject == *slow_member || finding.severity == Severity::Info;
    CLUSTER_SYMPTOMS.contains(&id)
        || (has_link_fault && LINK_SYMPTOMS.contains(&id))
        || (is_own_or_minor && SAME_MEMBER_SYMPTOMS.contains(&id))
}

/// Prepends advice to move the leadership to a fast member, or a warning that the leader is too slow for it.
fn advise_moving_leader(view: &ClusterView<'_>, cause: &mut Finding, slow_subjects: &[Subject]) {
    // `is_slow` means that no voter completed a linearizable read. `leader` is `None` if it gave no status.
    let is_stalled = view.is_slow()
        || view
            .leader()
            .is_none_or(|it| view.fsync_time(it) > Some(STALLED_FSYNC));
    if view.quorum.voters > 1 && is_stalled {
        cause.cause += "; every write waits for this leader, which is so slow that `move-leader` is \
                        unlikely to succeed";
        return;
    }
    // Read times are no guide, because a slow leader delays every follower's reads. Instead, a member counts
    // as fast if it was measured and no cause was found on it.
    let is_fast = |member: &MemberView<'_>| {
        !slow_subjects.contains(&member.subject())
            && Latency::from_member(member).is_some_and(|latency| latency.metrics.is_some())
    };
    if let Some((successor, command)) = view.move_leader_command(is_fast) {
        let name = successor.label();
        let advice = format!(
            "Every write waits for this leader, so move the leadership to {name} \
                              first."
        );
        cause.remedy.before.push(planner::Remedy::new(
            Need::Attention,
            [],
            advice,
            [command.into()],
        ));
    }
}

fn is_leader(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    // A very slow leader does not report its status, but its followers name it.
    let followed = || view.responding_members().find_map(MemberView::leader);
    view.leader().map(MemberView::id).or_else(followed) == Some(member.id())
}

/// Tries three kinds of cause on all members, the most certain first, and stops at the first kind found.
fn member_causes(
    view: &ClusterView<'_>,
    latencies: &[Latency<'_, '_>],
    has_link_fault: bool,
) -> Vec<Finding> {
    let find_on_members = |find_cause: &dyn Fn(&Latency<'_, '_>) -> Option<Finding>| {
        let causes = latencies.iter().filter_map(find_cause);
        Vec::from_iter(causes.map(|cause| with_member_comparison(view, latencies, cause)))
    };
    let causes = find_on_members(&|latency| bottlenecks::local_cause(view, latency));
    // Skip the weaker checks. They would blame a busy node whose member only waits for a slow peer or link.
    if has_link_fault || !causes.is_empty() {
        return causes;
    }
    let causes = find_on_members(&|latency| {
        slow_round_trip(view, latency).or_else(|| bottlenecks::cpu_starvation(latency))
    });
    if causes.is_empty() {
        find_on_members(&|latency| undetermined(view, latency))
    } else {
        causes
    }
}

fn with_member_comparison(
    view: &ClusterView<'_>,
    latencies: &[Latency<'_, '_>],
    finding: Finding,
) -> Finding {
    let mut rows = Vec::from_iter(latencies);
    let is_subject = |member: &MemberView<'_>| member.subject() == finding.subject;
    rows.sort_by_key(|row| (!is_subject(row.member), !is_leader(view, row.member)));
    rows.iter().fold(finding, |finding, latency| {
        let mut source = latency.member.label().to_owned();
        if is_leader(view, latency.member) {
            source += " (leader)";
        }
        finding.with_evidence(source, latency.summary_line())
    })
}

/// Reports a slow round trip to the leader as the reason that reads wait, unless the links were tested
/// directly. etcd records a round trip only every 30 s, so the measurement may contain none. The mean since
/// etcd started is then used.
fn slow_round_trip(view: &ClusterView<'_>, latency: &Latency<'_, '_>) -> Option<Finding> {
    let (leader, metrics) = (view.leader()?, latency.metrics?);
    let to = format!("To=\"{}\"", leader.id());
    let seconds = timing(metrics, ROUND_TRIP_METRIC, &to)
        .or_else(|| timing(&since_process_start(metrics), ROUND_TRIP_METRIC, &to))?
        .mean();
    let cause = format!(
        "reads wait, and etcd measures a round trip of {} to {}",
        format_duration(seconds),
        leader.label()
    );
    (seconds > load::SLOW_ROUND_TRIP_SECONDS
        && latency.waits_for_raft()
        && !links::are_tested(view, latency.member))
    .then(|| load::PEER_SLOW.finding(latency.member.subject(), cause))
}

/// Reports a slow member for which no cause was found, and lists the causes that are ruled out.
fn undetermined(view: &ClusterView<'_>, latency: &Latency<'_, '_>) -> Option<Finding> {
    // Reads wait during any election, so one in progress (no leader) or a single finished one is no finding.
    if !latency.is_slow()
        || latency.member.leader().is_none()
        || latency.counter_increase(ELECTIONS_METRIC) == Some(1.0)
    {
        return None;
    }
    let has_timed_disk = latency.fsync.is_some() && !latency.is_still_waiting();
    // Each possible cause, and whether it was measured and is therefore ruled out.
    let mut checks = vec![
        ("the disk", has_timed_disk),
        ("large responses", latency.sent_bytes_per_second().is_some()),
        ("the network", links::are_tested(view, latency.member)),
    ];
    checks.extend(bottlenecks::node_checks(latency));
    let symptom = if latency.waits_for_raft() {
        "its reads wait"
    } else {
        "it sends heartbeats late"
    };
    let cause = format!("{symptom}{}", bottlenecks::describe_exclusions(&checks));
    let finding = UNDETERMINED.finding(latency.member.subject(), cause);
    Some(match latency.node {
        Some(_) => finding,
        None => {
            finding.with_remedy("Add `--ssh USER@HOST`, so that the check can read the nodes and test the links between them.")
        }
    })
}
