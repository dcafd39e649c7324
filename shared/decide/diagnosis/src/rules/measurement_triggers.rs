// SPDX-License-Identifier: Apache-2.0

//! Tells `cluster::observe` whether to follow its first observation with a *measurement*: a few seconds of
//! timed reads and of samples of the metrics and nodes. A measurement delays the report, so it is made only
//! if there is a *sign*: something that suggests slowness or growth, but is too weak to be a finding.

use model::{MemberId, Metrics, ProbeErrorKind, ProcessState, Via};

use super::family::growth::may_be_growing;
use super::family::{consistency, disk, learners, links, load, quorum_loss};
use super::histogram::{Window, counter_increase, p99, timing, window};
use super::latency::{
    FSYNC_METRIC, Latency, ROUND_TRIP_METRIC, SLOW_FSYNC_SECONDS, SLOW_SECONDS, age_seconds,
    logged_within,
};
use super::merge::merge_by_cause;
use super::{ClusterView, MemberView, rank};
use crate::report::{Finding, Severity};
use crate::view::process_state;

pub(super) const SLOW_SIGNATURES: &[&str] = &[
    "slow-fsync",
    "slow-heartbeat",
    "slow-apply",
    "slow-readindex",
    "expensive-read",
    "request-waited",
    "overload",
];
/// The greatest age of a log line that counts as a sign.
const RECENT_SECONDS: f64 = 15.0;
/// The greatest age of a current `peer-unhealthy` line. etcd repeats it every five seconds, and observing
/// the cluster takes a few more.
const PEER_LOG_SECONDS: f64 = 8.0;
const MANY_PENDING_PROPOSALS: f64 = 3.0;

/// Whether there is a sign, and no fault that already accounts for it.
pub fn needs_measurement(view: &ClusterView<'_>) -> bool {
    let has_sign = has_sign_of_lag(view) || has_slow_metrics(view) || may_be_growing(view);
    has_sign && !has_known_fault(view)
}

/// Whether to test the peer connections too. The test adds lines to etcd's log, so it runs only if a member
/// seems to lag, or if the user asked for the measurement.
pub fn needs_link_test(view: &ClusterView<'_>, is_requested: bool) -> bool {
    (is_requested || has_sign_of_lag(view)) && !has_known_fault(view)
}

/// Returns the members to keep sampling after the measurement. They may be in the middle of a long disk sync,
/// which their metrics show only once it ends.
pub fn stalled_members(view: &ClusterView<'_>) -> Vec<MemberId> {
    let latencies = Vec::from_iter(view.responding_members().filter_map(Latency::from_member));
    let shows_cause = |latency: &Latency<'_, '_>| {
        latency.slow_fsync().is_some() || latency.member.leader().is_none()
    };
    // There is no need to wait for an unfinished sync if something else already explains the delay.
    if view.quorum_is_lost()
        || latencies.iter().any(shows_cause)
        || !links::findings(view).is_empty()
    {
        return Vec::new();
    }
    // Every member syncs each write, so a member with no finished sync is overdue if another made several.
    let have_others_synced = latencies
        .iter()
        .any(|latency| latency.fsync.is_some_and(|syncs| syncs.count >= 5.0));
    let is_stalled = |latency: &&Latency<'_, '_>| {
        let is_sync_overdue = latency.fsync.is_none()
            && (have_others_synced || pending_proposals(latency.member) > Some(0.0));
        let is_last_read_delayed = latency.is_still_waiting();
        latency.metrics.is_some() && (is_sync_overdue || is_last_read_delayed)
    };
    latencies
        .iter()
        .filter(is_stalled)
        .map(|latency| latency.member.id())
        .collect()
}

/// Whether the cluster has a fault that no measurement would explain better, such as a stopped member.
pub(super) fn has_known_fault(view: &ClusterView<'_>) -> bool {
    let findings = || merge_by_cause(view, view.check_all());
    !view
        .presumed_members()
        .all(|member| can_measure(view, member))
        || !view.alarms().is_empty()
        || view.has_diverged()
        || findings().iter().any(is_fault_other_than_slowness)
}

/// Whether a measurement would show anything. A member that hangs or has no leader can be measured only with
/// access to its node. `answers_as_listed` means that the member responds with the ids in the member list.
fn can_measure(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    let has_node_access = matches!(view.observation.access.via, Via::Ssh | Via::Local);
    if member.answers_as_listed {
        return has_node_access || member.health.is_healthy() || member.leader().is_some();
    }
    let timeouts = [ProbeErrorKind::NoAnswer, ProbeErrorKind::HandshakeTimeout];
    let is_running = process_state(member.observed) == Some(ProcessState::Running);
    has_node_access && is_running && member.no_response_error(&timeouts).is_some()
}

/// Whether the finding is a serious cause that is neither slowness nor a possible result of it.
fn is_fault_other_than_slowness(finding: &Finding) -> bool {
    let slowness_rules = [
        disk::SLOW.id,
        disk::COMMIT_SLOW.id,
        load::SLOW_APPLIES.id,
        quorum_loss::LOST.id,
        learners::STALLED.id,
    ];
    let id = finding.id.as_str();
    // Ignore log lines about rejected connections, because any client can cause them.
    let signature = etcd_logs::catalogue().ok().and_then(|all| all.get(id));
    let is_about_connection =
        signature.is_some_and(|it| it.origin == etcd_logs::Origin::Connection);
    let is_serious_cause = finding.rank >= rank::CAUSE && finding.severity >= Severity::Degraded;
    let may_be_slowness = slowness_rules.contains(&id) || SLOW_SIGNATURES.contains(&id);
    is_serious_cause && !is_about_connection && !may_be_slowness
}

/// Whether any member's health, raft state, timings or log suggest that it is slow or cut off.
fn has_sign_of_lag(view: &ClusterView<'_>) -> bool {
    let mut findings = Vec::new();
    for family in [consistency::FAMILY, load::FAMILY] {
        (family.check)(view, &mut findings);
    }
    let lag_rules = [
        consistency::RAFT_LAG.id,
        consistency::APPLIED_LAG.id,
        consistency::NO_LEADER.id,
        load::PEER_DISCONNECTED.id,
    ];
    let is_lag = |finding: &Finding| {
        lag_rules.contains(&finding.id.as_str())
            || (finding.id == load::PEER_SLOW.id && finding.severity > Severity::Info)
    };
    findings.iter().any(is_lag)
        || view.presumed_members().any(|member| {
            !member.health.is_healthy()
                || has_delayed_answer(view, member)
                || has_slow_round_trip(view, member)
                || has_logged_lag(view, member)
        })
}

fn has_slow_round_trip(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    let mut trips = view.listed().filter_map(|(peer, _)| {
        let metrics = member.observed.metrics.value()?;
        timing(metrics, ROUND_TRIP_METRIC, &format!("To=\"{}\"", peer.id))
    });
    trips.any(|trip| trip.mean() > load::SLOW_ROUND_TRIP_SECONDS)
}

/// Whether the member has recently logged slowness or an unhealthy peer, at least three times.
fn has_logged_lag(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    let is_lag = |id: &str| SLOW_SIGNATURES.contains(&id) || id == "peer-unhealthy";
    let recent = logged_within(view, member, RECENT_SECONDS);
    // Also search the messages that look resolved, because a link that fails one way keeps reconnecting.
    let log = member.log();
    let resolved = log.iter().flat_map(|log| &log.diagnosis.earlier);
    let is_flapping = resolved
        .filter(|it| it.id == "peer-unhealthy" && it.count >= 3)
        .any(|it| age_seconds(view, member, it).is_some_and(|age| age <= PEER_LOG_SECONDS));
    is_flapping || recent.iter().any(|it| is_lag(&it.id) && it.count >= 3)
}

/// Whether the member `responds_slowly`, or its response times show one of two delays. Either a request that
/// needs a quorum took `SLOW_SECONDS` longer than the member's serializable read, or that read took 250 ms
/// longer than on another member.
fn has_delayed_answer(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    // Through `kubectl exec`, the time of a request is mostly that of starting a process.
    if view.observation.access.via == Via::ApiExec {
        return false;
    }
    if member.responds_slowly() {
        return true;
    }
    let observed = member.observed;
    let Some(serializable_ms) = observed.serializable_read.took_ms() else {
        return false;
    };
    let times = [
        observed.linearizable_read.took_ms(),
        observed.http_health.took_ms(),
        observed.http_readyz.took_ms(),
    ];
    let mut others = view
        .responding_members()
        .filter_map(|other| other.observed.serializable_read.took_ms());
    let mut quorum_times = times.into_iter().flatten();
    quorum_times
        .any(|quorum_ms| quorum_ms - serializable_ms >= SLOW_SECONDS * 1000.0 + member.link_ms)
        || others.any(|other_ms| serializable_ms - other_ms >= 250.0 + member.link_ms)
}

fn has_slow_metrics(view: &ClusterView<'_>) -> bool {
    view.responding_members().any(|member| {
        let Some(metrics) = member.observed.metrics.value() else {
            return false;
        };
        let has_two_samples = window(metrics) != Window::Lifetime;
        let has_warning = || {
            let findings = disk::check_latencies(member, metrics)
                .into_iter()
                .chain(load::check_rates(view, member, metrics));
            findings.map(|it| it.severity).max() >= Some(Severity::Warning)
        };
        pending_proposals(member) >= Some(MANY_PENDING_PROPOSALS)
            || timing(metrics, FSYNC_METRIC, /* labels */ "")
                .is_some_and(|it| it.mean() >= SLOW_FSYNC_SECONDS)
            || (has_two_samples && has_warning())
            || (member.log().is_none() && has_slow_tail(metrics))
    })
}

/// Whether 1 % of the syncs were slow, or 1 % of the requests (and at least five). The figures may cover the
/// process's whole lifetime, so they are used only if there is no log to show recent slowness.
fn has_slow_tail(metrics: &Metrics) -> bool {
    let count = |name| counter_increase(metrics, name).unwrap_or(0.0);
    let requests = count("etcd_mvcc_range_total") + count("etcd_mvcc_put_total");
    let has_slow_requests = count("etcd_server_slow_apply_total") >= (requests / 100.0).max(5.0);
    let sync_p99 = p99(metrics, FSYNC_METRIC);
    has_slow_requests || sync_p99.iter().any(|(_, seconds)| *seconds > SLOW_SECONDS)
}

fn pending_proposals(member: &MemberView<'_>) -> Option<f64> {
    let values = &member.observed.metrics.value()?.now.values;
    values.get("etcd_server_proposals_pending").copied()
}
