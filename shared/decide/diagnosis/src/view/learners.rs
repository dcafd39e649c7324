// SPDX-License-Identifier: Apache-2.0

//! Decides whether a learner has caught up or is stuck, and so whether it may be promoted or removed.

use etcd_files::Comparison;

use super::{ClusterView, MemberView};

/// A learner can be promoted once its raft index reaches this share of the leader's (etcd
/// server/etcdserver/server.go, readyPercentThreshold).
const READY_SHARE: f64 = 0.9;
/// The time allowed for catching up. k3s evicts a learner that makes no progress for this long.
const STALLED_SECONDS: i64 = 300;

/// Why a learner is not becoming a voter. `CutOff` holds the evidence that the leader cannot reach it.
pub(crate) enum Stall {
    Unhealthy,
    NoLeader,
    CutOff { source: String, text: String },
    Behind,
    NotPromoted,
}

/// Returns why the learner is stuck, or `None` if it may still be making progress.
pub(crate) fn stall_reason(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Stall> {
    if !member.health.is_healthy() {
        return Some(Stall::Unhealthy);
    }
    let status = member.observed.status.value();
    if status.is_some_and(|s| s.leader.0 == 0 || s.errors.iter().any(|e| e.contains("no leader"))) {
        return Some(Stall::NoLeader);
    }
    let by_process = member.observed.process.as_ref().and_then(|p| p.started_at);
    let started = by_process.map(|t| t.as_second()).or_else(|| {
        let metrics = member.observed.metrics.value()?;
        let second = metrics.now.process_start_seconds as i64;
        (second > 0).then_some(second)
    });
    let is_overdue =
        started.is_some_and(|s| view.now().as_second().saturating_sub(s) > STALLED_SECONDS);
    if fraction_of_leader_index(view, member).is_none_or(|share| share >= READY_SHARE) {
        return is_overdue.then_some(Stall::NotPromoted);
    }
    disconnection(view, member).or(is_overdue.then_some(Stall::Behind))
}

/// A learner has caught up only if this agrees. The same log leads to other data if the leader's database has
/// writes that its log lacks.
pub(crate) fn learner_data(member: &MemberView<'_>) -> Comparison<String> {
    let unread = || Comparison::not_compared("this check did not read its keys");
    member.observed.learner_data.clone().unwrap_or_else(unread)
}

/// Whether the member is a learner whose promotion etcd would accept. etcd looks only at its log.
pub(crate) fn has_leader_log(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    member
        .listed()
        .is_some_and(|entry| entry.is_learner && entry.is_started())
        && matches!(stall_reason(view, member), None | Some(Stall::NotPromoted))
        && fraction_of_leader_index(view, member).is_some_and(|share| share >= READY_SHARE)
}

pub(crate) fn is_stalled_learner(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    member.observed.is_learner() && stall_reason(view, member).is_some()
}

/// Returns [`Stall::CutOff`] if there is evidence that the leader cannot reach the learner.
fn disconnection(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Stall> {
    if let Some(error) = member.observed.peer_tls.error() {
        return Some(Stall::CutOff {
            source: format!("peer port of {}", member.label()),
            text: error.message.clone(),
        });
    }
    // From 3.4 on, the leader's metrics count its connections to each peer.
    let id = member.observed.id()?;
    let leader = view.leader()?;
    let metrics = leader.observed.metrics.value()?;
    let remote = format!("Remote=\"{id}\"");
    let (name, streams) = metrics.now.values.iter().find(|(name, _)| {
        name.starts_with("etcd_network_active_peers") && name.contains(&remote)
    })?;
    (*streams < 1.0).then(|| Stall::CutOff {
        source: format!("metrics of {}", leader.label()),
        text: format!("{name} 0"),
    })
}

fn fraction_of_leader_index(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<f64> {
    let learner = member.observed.status.value()?.raft_index;
    let leader = leader_index(view)?;
    (leader > 0).then(|| learner as f64 / leader as f64)
}

pub(crate) fn leader_index(view: &ClusterView<'_>) -> Option<u64> {
    Some(view.leader()?.observed.status.value()?.raft_index)
}
