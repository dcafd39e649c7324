// SPDX-License-Identifier: Apache-2.0

//! Rules for learners that have not been promoted or are not catching up.

use etcd_files::Comparison;
use model::ProcessState;
use planner::{Choice, Effect, Need};

use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};
use crate::view::learners::{Stall, has_leader_log, leader_index, learner_data, stall_reason};

pub(crate) const FAMILY: Family = Family {
    name: "learners",
    rules: &[PRESENT, STALLED, DATA_DIFFERS],
    check,
};

pub(crate) const PRESENT: Rule = Rule {
    id: "learner-present",
    title: "a member is still a learner",
    severity: Severity::Info,
    rank: rank::INDEPENDENT,
    condition: "a learner is in sync, or started less than 5 minutes ago; it is a warning if the \
                number of voting members is even",
    authority: "etcd (learner design)",
    meaning: "A learner receives the data but does not vote until it is promoted.",
    need: Need::Attention,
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
    need: Need::Attention,
    remedy: "Check its log and its connection to the leader. Promote it once it is in sync, or \
             remove it.",
    reference: "https://etcd.io/docs/latest/learning/design-learner/",
};

const DATA_DIFFERS: Rule = Rule {
    id: "learner-data-differs",
    title: "a learner has other data than the leader",
    severity: Severity::Degraded,
    rank: rank::CAUSE,
    condition: "a learner has applied the leader's log, but has another revision or other keys",
    authority: "kubectl-etcd",
    meaning: "etcd would promote it, because it compares only the logs. It would then serve wrong data.",
    need: Need::NewData,
    remedy: "Do not promote it. Replace it.",
    reference: "https://etcd.io/docs/latest/learning/design-learner/",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for (listed, member) in view.listed() {
        if !listed.is_learner || !listed.is_started() {
            continue;
        }
        findings.push(match learner_data(member) {
            Comparison::Differs(what) => {
                let finding = DATA_DIFFERS.finding(member.subject(), what);
                let finding = finding.with_evidence("status", index_text(view, member));
                view.advise_replacement(finding, member)
            }
            Comparison::Agrees => advise(view, member, "It has caught up."),
            Comparison::NotCompared(why) => {
                let state = format!(
                    "Its data was not compared, because {why}; unlike etcdctl, the `node` command compares it first."
                );
                advise(view, member, &state)
            }
        });
    }
}

/// Adds the next step: promote a learner in sync, start a stopped one, or remove a stalled one.
fn advise(view: &ClusterView<'_>, member: &MemberView<'_>, state_of_data: &str) -> Finding {
    let mut finding = learner_finding(view, member);
    // This finding replaces the `even-voters` warning, so it must be at least as severe.
    if view.quorum.voters.is_multiple_of(2) {
        finding.severity = finding.severity.max(Severity::Warning);
    }
    if !has_leader_log(view, member) {
        let removal = view
            .remove_command(member)
            .filter(|_| finding.id == STALLED.id);
        let is_startable = member.process_state() == ProcessState::Exited && !member.has_no_data();
        let start = view
            .safe_start_command(member)
            .filter(|_| is_startable && view.may_start_members());
        if start.is_some() {
            finding = finding
                .needing(Need::Join)
                .with_effects(view.effects(Effect::Start, [member]));
        }
        return match (start, removal) {
            (Some(start), Some(remove)) => finding.with_choices([
                Choice::new("Start it, so that it can catch up.", [start]),
                Choice::new("Cancel the join.", [remove]),
            ]),
            (start, remove) => finding.with_commands(start.or(remove)),
        };
    }
    match view.try_promote_command(member) {
        Ok(command) => finding
            .needing(Need::Join)
            .with_remedy(format!(
                "{state_of_data} Promote it, unless the tool that added it is still running."
            ))
            .with_command(command),
        Err(blocker) => finding.blocked_by("Do not promote it yet", &blocker),
    }
}

fn learner_finding(view: &ClusterView<'_>, member: &MemberView<'_>) -> Finding {
    let index = index_text(view, member);
    let stalled = |cause: &str| STALLED.finding(member.subject(), cause);
    match stall_reason(view, member) {
        Some(Stall::Unhealthy) => {
            let reason = member.health.reason().unwrap_or_default();
            let entry = format!("member {} is a learner", member.id());
            stalled(&format!("the learner is not healthy: {reason}"))
                .with_evidence("member list", entry)
                .with_evidence(member.label(), reason)
        }
        Some(Stall::NoLeader) => {
            stalled("the learner has no contact with the leader, so it receives nothing")
                .with_member_evidence("status", member, "no leader")
                .with_evidence("status", index)
        }
        Some(Stall::CutOff { source, text }) => {
            stalled("it is far behind and the leader cannot send it anything")
                .with_evidence("status", index)
                .with_evidence(source, text)
        }
        Some(Stall::Behind) => {
            stalled("it has been up for more than 5 minutes and is still far behind the leader")
                .with_evidence("status", index)
        }
        Some(Stall::NotPromoted) => {
            stalled("it has been running for more than 5 minutes without being promoted")
                .with_severity(Severity::Warning)
                .with_title("a learner has the leader's log and is not promoted")
                .with_evidence("status", index)
        }
        None => {
            let cause = "it was added as a learner and not promoted yet";
            let finding = PRESENT.finding(member.subject(), cause);
            finding.with_evidence("status", index)
        }
    }
}

fn index_text(view: &ClusterView<'_>, member: &MemberView<'_>) -> String {
    let learner = member.observed.status.value().map(|s| s.raft_index);
    match (learner, leader_index(view)) {
        (Some(learner), Some(leader)) => format!("raft index {learner}, the leader's is {leader}"),
        (Some(learner), None) => format!("raft index {learner}"),
        _ => "no status".to_owned(),
    }
}
