// SPDX-License-Identifier: Apache-2.0

use crate::model::{Choice, Finding, ProcessState, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

/// Learners.
pub(crate) const FAMILY: Family = Family {
    name: "learners",
    rules: &[PRESENT, STALLED],
    check,
};

/// Share of the leader's index from which the leader lets a learner be promoted (etcd
/// server/etcdserver/server.go, readyPercentThreshold).
const READY_SHARE: f64 = 0.9;
/// How long a learner may take; k3s evicts one that makes no progress for this long.
const STALLED_SECONDS: i64 = 300;

pub(crate) const PRESENT: Rule = Rule {
    id: "learner-present",
    title: "a member is still a learner",
    severity: Severity::Info,
    rank: rank::OWN,
    condition: "a learner is in sync, or started less than 5 minutes ago; it is a warning if the \
                number of voting members is even",
    authority: "etcd (learner design)",
    meaning: "A learner receives the data but does not vote until it is promoted.",
    remedy: "Promote it once it is in sync, or wait for whatever added it to do so.",
    reference: "https://etcd.io/docs/latest/learning/design-learner/",
};
pub(crate) const STALLED: Rule = Rule {
    id: "learner-stalled",
    title: "a learner is not catching up",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 1,
    condition: "a started learner does not respond, has no contact with the leader, or is below \
                90 % of the leader's index and receives nothing; or after 5 minutes it is still \
                below 90 % or has not been promoted",
    authority: "etcd (90 %), k3s (5 minutes)",
    meaning: "No other learner can be added until this one is promoted or removed.",
    remedy: "Check its log and its connection to the leader. Promote it once it is in sync, or \
             remove it.",
    reference: "https://etcd.io/docs/latest/learning/design-learner/",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for (listed, member) in view.listed() {
        if listed.is_learner && listed.is_started() {
            findings.push(advise(view, member, learner(view, member)));
        }
    }
}

fn advise(view: &ClusterView<'_>, member: &MemberView<'_>, mut finding: Finding) -> Finding {
    // It then takes the place of the warning about the number of voters.
    if view.quorum.voters.is_multiple_of(2) {
        finding.severity = finding.severity.max(Severity::Warning);
    }
    if !has_caught_up(view, member) {
        let removal = view
            .remove_command(member)
            .filter(|_| finding.id == STALLED.id);
        let stopped = member.seen.process.as_ref().filter(|it| {
            it.state == ProcessState::Exited && view.may_start_members() && !member.has_no_data()
        });
        return match (
            stopped.and_then(|it| view.commands().start_command(it)),
            removal,
        ) {
            (Some(start), Some(remove)) => finding.with_choices([
                Choice::new("Start it, so that it can catch up.", [start]),
                Choice::new("Cancel the join.", [remove]),
            ]),
            (start, remove) => finding.with_commands(start.or(remove)),
        };
    }
    match view.promotion(member) {
        Ok(command) => finding
            .remedied(
                "It has caught up. Promote it, unless the tool that added it is still running.",
            )
            .with_command(command),
        Err(blocker) => finding
            .remedied(format!(
                "Do not promote it yet: {}. {}",
                blocker.sentence, blocker.remedy
            ))
            .with_commands(blocker.commands),
    }
}

/// Whether it is a learner whose promotion etcd would accept.
pub(crate) fn has_caught_up(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    member
        .listed()
        .is_some_and(|entry| entry.is_learner && entry.is_started())
        && learner(view, member).severity < Severity::Degraded
        && share_of_leader(view, member).is_some_and(|share| share >= READY_SHARE)
}

pub(crate) fn is_stalled_learner(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    member.seen.is_learner() && learner(view, member).id == STALLED.id
}

fn learner(view: &ClusterView<'_>, member: &MemberView<'_>) -> Finding {
    let id = member.id();
    if !member.health.is_healthy() {
        let reason = member.health.reason().unwrap_or_default();
        return STALLED
            .finding(
                member.subject(),
                format!("the learner is not healthy: {reason}"),
            )
            .shown_by("member list", format!("member {id} is a learner"))
            .shown_by(member.label(), reason);
    }
    let status = member.seen.status.value();
    if status.is_some_and(|s| s.leader.0 == 0 || s.errors.iter().any(|e| e.contains("no leader"))) {
        return STALLED
            .finding(
                member.subject(),
                "the learner has no contact with the leader, so it receives nothing",
            )
            .shown_by(format!("status of {}", member.label()), "no leader")
            .shown_by("status", index_text(view, member));
    }
    let share = share_of_leader(view, member);
    let old = started_long_ago(view, member);
    let index = index_text(view, member);
    if let Some(cut) = cut_off(view, member)
        && share.is_some_and(|s| s < READY_SHARE)
    {
        return STALLED
            .finding(
                member.subject(),
                "it is far behind and the leader cannot send it anything",
            )
            .shown_by("status", index)
            .shown_by(cut.0, cut.1);
    }
    if old && share.is_some_and(|s| s < READY_SHARE) {
        return STALLED
            .finding(
                member.subject(),
                "it has been up for more than 5 minutes and is still far behind the leader",
            )
            .shown_by("status", index);
    }
    if old {
        return STALLED
            .finding(
                member.subject(),
                "it has been running for more than 5 minutes without being promoted",
            )
            .rated(Severity::Warning)
            .titled("a learner is in sync and not promoted")
            .shown_by("status", index);
    }
    PRESENT
        .finding(
            member.subject(),
            "it was added as a learner and not promoted yet",
        )
        .shown_by("status", index)
}

/// What shows that nothing gets from the leader to the learner: source and text.
fn cut_off(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<(String, String)> {
    if let Some(error) = member.seen.peer_tls.error() {
        return Some((
            format!("peer port of {}", member.label()),
            error.message.clone(),
        ));
    }
    // 0 streams to it, by the leader's own metrics (from 3.4).
    let id = member.seen.id()?;
    let leader = view.leader()?;
    let metrics = leader.seen.metrics.value()?;
    let remote = format!("Remote=\"{id}\"");
    let (name, streams) = metrics.now.values.iter().find(|(name, _)| {
        name.starts_with("etcd_network_active_peers") && name.contains(&remote)
    })?;
    (*streams < 1.0).then(|| {
        (
            format!("metrics of {}", leader.label()),
            format!("{name} 0"),
        )
    })
}

fn started_long_ago(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    let by_process = member.seen.process.as_ref().and_then(|p| p.started_at);
    let started = by_process.map(|t| t.as_second()).or_else(|| {
        let metrics = member.seen.metrics.value()?;
        // Whole seconds are plenty here.
        #[allow(clippy::cast_possible_truncation)]
        let second = metrics.now.process_start_seconds as i64;
        (second > 0).then_some(second)
    });
    started.is_some_and(|s| view.now().as_second().saturating_sub(s) > STALLED_SECONDS)
}

fn share_of_leader(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<f64> {
    let own = member.seen.status.value()?.raft_index;
    let leader = leader_index(view)?;
    #[allow(clippy::cast_precision_loss)]
    (leader > 0).then(|| own as f64 / leader as f64)
}

fn leader_index(view: &ClusterView<'_>) -> Option<u64> {
    Some(view.leader()?.seen.status.value()?.raft_index)
}

fn index_text(view: &ClusterView<'_>, member: &MemberView<'_>) -> String {
    let own = member.seen.status.value().map(|s| s.raft_index);
    match (own, leader_index(view)) {
        (Some(own), Some(leader)) => format!("raft index {own}, the leader's is {leader}"),
        (Some(own), None) => format!("raft index {own}"),
        _ => "no status".to_owned(),
    }
}
