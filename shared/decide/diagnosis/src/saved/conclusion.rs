// SPDX-License-Identifier: Apache-2.0

//! Sums up the input (saved logs and etcdctl output) as a verdict, a sentence and a command.

use std::collections::BTreeMap;

use base::human::pluralize;
use base::plugin::Plugin;
use etcd_logs::{MemberLog, Platform};
use model::{Alarm, ClusterId, MemberId};
use planner::{Need, Remedy};
use serde::Serialize;

use super::answers::{Answer, EtcdctlOutput};
use super::from_logs::member_name;
use super::roster::{Roster, SavedMember, SavedState};
use crate::report::{Finding, Severity, Verdict};
use crate::view::ClusterView;

/// The state of the cluster at the end of the input.
#[derive(Clone, Debug, Serialize)]
pub struct Conclusion {
    pub verdict: Verdict,
    pub summary: String,
    /// Whether the input shows a leader. False does not mean that there is none.
    pub shows_leader: bool,
    pub members: Vec<SavedMember>,
    /// What the rules of a live check find in etcdctl's output.
    pub findings: Vec<Finding>,
    pub remedy: Option<Remedy>,
}

/// Judges the cluster that most of the input belongs to.
pub fn conclude(logs: &[MemberLog], outputs: &[EtcdctlOutput]) -> Conclusion {
    let platform = logs
        .iter()
        .find_map(|log| log.diagnosis.window.stats.platform);
    let platform = platform.or(outputs
        .iter()
        .any(|it| it.is_from_talos)
        .then_some(Platform::Talos));
    let outputs = &super::compare::with_exact_ids(outputs, logs);
    let worst_log_verdict = logs.iter().map(|log| log.diagnosis.verdict).max();
    let Some(mut roster) = build_roster(logs, outputs) else {
        return Conclusion {
            verdict: Verdict::Unknown,
            summary: "the members report different cluster IDs, so they do not form one cluster"
                .to_owned(),
            shows_leader: false,
            members: Vec::new(),
            findings: Vec::new(),
            remedy: remedy(Verdict::Unknown, platform),
        };
    };
    roster.members.sort_by(|a, b| a.name.cmp(&b.name));
    let alarms = Vec::from_iter(outputs.iter().flat_map(|output| &output.alarms).copied());
    let observation = roster.observation(&alarms);
    let view = ClusterView::new(&observation);
    let mut findings = roster.compare_revisions();
    findings.extend(roster.findings(&view));
    let shows_leader = roster.shows_leader();
    let (mut verdict, mut summary) = match shows_leader {
        true => verdict_with_leader(&roster),
        false => verdict_without_leader(&roster, &view),
    };
    let has_logged_damage = worst_log_verdict == Some(etcd_logs::Verdict::Damaged);
    // Add at most one problem to the summary: a serious finding or an alarm, or else, in a healthy cluster, a
    // warning, a logged cause or an inconclusive log, in that order. A warning must not hide logged damage.
    if verdict != Verdict::QuorumLost
        && let Some(problem) = serious_problem(&findings, &alarms)
    {
        verdict = Verdict::Degraded;
        summary += &format!("; {problem}");
    } else if verdict == Verdict::Healthy {
        if !has_logged_damage && let Some(warning) = findings.first() {
            verdict = Verdict::Warning;
            summary += &format!("; {}", warning.title);
        } else if let Some(cause) = logs.iter().find_map(logged_cause) {
            verdict = match has_logged_damage {
                true => Verdict::Degraded,
                false => Verdict::Warning,
            };
            summary += &format!("; {cause}");
        } else if worst_log_verdict.is_some_and(|worst| worst != etcd_logs::Verdict::Sound) {
            verdict = Verdict::Unknown;
            summary += "; a log is inconclusive";
        }
    }
    if let Some(conflict) = &roster.list_conflict {
        verdict = if verdict == Verdict::QuorumLost {
            verdict
        } else {
            Verdict::Degraded
        };
        summary += &format!("; {conflict}");
    }
    let wiped = logs.iter().filter(|log| log.diagnosis.identity.was_wiped());
    let wiped = Vec::from_iter(wiped.map(member_name)).join(", ");
    if !wiped.is_empty() {
        summary += &format!("; {wiped} restarted without data, so keep every other member's data");
    }
    Conclusion {
        verdict,
        summary,
        shows_leader,
        members: roster.members,
        findings,
        remedy: remedy(verdict, platform),
    }
}

/// `findings` must be sorted with the most severe first.
fn serious_problem(findings: &[Finding], alarms: &[Alarm]) -> Option<String> {
    match findings.first() {
        Some(worst) if worst.severity > Severity::Warning => Some(worst.title.clone()),
        _ => Some(format!("a {} alarm is active", alarms.first()?.kind)),
    }
}

fn logged_cause(log: &MemberLog) -> Option<String> {
    let finding = log.diagnosis.cause.as_ref()?;
    Some(format!("{}: {}", member_name(log), finding.cause))
}

/// Lists the members and their states for the cluster whose ID occurs most often in the input, or returns
/// `None` if several IDs tie. A member with another ID counts as down, unless other input shows it with a
/// leader in the chosen cluster.
fn build_roster(logs: &[MemberLog], outputs: &[EtcdctlOutput]) -> Option<Roster> {
    let mut logs = Vec::from_iter(logs.iter().filter(|log| !log.is_from_other_programs()));
    // If etcdctl reached no member, its flags may be wrong. Use such output only if there are no logs.
    let usable = outputs
        .iter()
        .filter(|output| logs.is_empty() || output.reached_etcd());
    let mut answers = Vec::from_iter(usable.flat_map(|output| &output.answers));
    // etcdctl's tables have no cluster ID, which leaves it at 0.
    let answer_cluster_id =
        |answer: &Answer| Some(answer.status()?.header.cluster_id).filter(|id| id.0 != 0);
    let logged_ids = logs.iter().filter_map(|log| log_cluster_id(log));
    let answered_ids = answers.iter().filter_map(|it| answer_cluster_id(it));
    let mut counts = BTreeMap::<ClusterId, usize>::new();
    for id in logged_ids.chain(answered_ids) {
        *counts.entry(id).or_default() += 1;
    }
    let highest_count = counts.values().max().copied();
    counts.retain(|_, count| Some(*count) == highest_count);
    if counts.len() > 1 {
        return None;
    }
    let is_foreign = |id: Option<ClusterId>| id.is_some_and(|id| !counts.contains_key(&id));
    let mut foreign_members = Vec::new();
    for log in logs.extract_if(.., |log| is_foreign(log_cluster_id(log))) {
        foreign_members.push((log.id.map(MemberId), member_name(log)));
    }
    for answer in answers.extract_if(.., |answer| is_foreign(answer_cluster_id(answer))) {
        let id = answer.status().map(|status| status.header.member_id);
        foreign_members.push((id, answer.endpoint.as_str()));
    }

    let mut roster = Roster::default();
    let lists = outputs
        .iter()
        .flat_map(|output| &output.member_lists)
        .map(Vec::as_slice);
    roster.compare_lists(lists.clone());
    roster.add_member_list(lists.max_by_key(|list| list.len()).unwrap_or_default());
    roster.add_logs(&logs);
    roster.add_answers(&answers);
    // Healthy logs do not disprove etcdctl's failure: if all members lose power at once, none logs an error.
    let has_sent_requests = outputs.iter().any(|output| !output.answers.is_empty());
    if has_sent_requests && !outputs.iter().any(EtcdctlOutput::reached_etcd) {
        roster.doubts.push(
            "etcdctl reached no member, so either its flags were wrong or the members were down"
                .to_owned(),
        );
    }
    if !foreign_members.is_empty() {
        roster
            .doubts
            .push("some of the input comes from another cluster".to_owned());
    }
    for (id, name) in foreign_members {
        let member = roster.member_or_insert(id, name);
        if !member.state.shows_leader() {
            member.set_state(SavedState::Down, "belongs to another cluster");
        }
    }
    Some(roster)
}

fn log_cluster_id(log: &MemberLog) -> Option<ClusterId> {
    log.diagnosis.identity.cluster_id.as_ref()?.parse().ok()
}

/// Joins the names of the voters in a matching state or, if none matches, of such members without an ID,
/// which are probably voters under other names. Returns `None` if there are neither.
fn names_in_state(roster: &Roster, is_included: impl Fn(SavedState) -> bool) -> Option<String> {
    let names_with_role = |is_voter: bool| {
        let members = roster
            .possible_voters()
            .filter(|member| member.is_voter == is_voter && is_included(member.state));
        Some(Vec::from_iter(members.map(|member| member.name.as_str())).join(", "))
            .filter(|names| !names.is_empty())
    };
    names_with_role(/* is_voter */ true).or_else(|| names_with_role(/* is_voter */ false))
}

/// Returns the verdict and summary for input that shows a leader. The verdict is healthy only if the input is
/// consistent and seems to cover every voter.
fn verdict_with_leader(roster: &Roster) -> (Verdict, String) {
    if let Some(summary) = &roster.split {
        return (Verdict::Degraded, summary.clone());
    }
    if let Some(names) = names_in_state(roster, |state| state == SavedState::Conflicting) {
        let summary = format!(
            "the input shows a leader, but the files disagree about {names}; they may have been saved at different times, or the cluster may be split"
        );
        return (Verdict::Unknown, summary);
    }
    if let Some(names) = names_in_state(roster, SavedState::is_failing) {
        let has_failed = |state: SavedState| state.is_failing() && state != SavedState::Unreachable;
        let problem = if roster.lacks_quorum_without(SavedState::is_failing) {
            "the input shows a leader, but too few working members to confirm a quorum"
        } else if names_in_state(roster, has_failed).is_some() {
            "the cluster has a leader, but not every member is working"
        } else {
            "the cluster has a leader, but not every member is reachable"
        };
        return (Verdict::Degraded, format!("{problem}; check {names}"));
    }
    if let Some(names) = names_in_state(roster, |state| state == SavedState::Unknown) {
        return (
            Verdict::Unknown,
            format!("the cluster has a leader, but the input does not show the state of {names}"),
        );
    }
    if !roster.doubts.is_empty() {
        let summary = format!("the input shows a leader, but {}", roster.doubts.join("; "));
        return (Verdict::Unknown, summary);
    }
    let count = roster.voters().count();
    let members = pluralize(count as u64, "working member");
    // One member or an even number suggests that some are missing: `endpoint status` asks one member by
    // default, and reports a failed member only on stderr.
    let seems_partial = !roster.is_complete && (count == 1 || count.is_multiple_of(2));
    let mut summary = format!("the cluster has a leader and {members}");
    if !roster.is_complete {
        summary += "; the input has no member list, so there may be others";
    }
    match seems_partial {
        true => (Verdict::Unknown, summary),
        false => (Verdict::Healthy, summary),
    }
}

/// Returns the verdict and summary. Unreachable members alone do not prove a lost quorum.
fn verdict_without_leader(roster: &Roster, view: &ClusterView<'_>) -> (Verdict, String) {
    let leaderless = names_in_state(roster, |state| state == SavedState::NoLeader);
    let is_lost = (leaderless.is_some() || (roster.is_complete && view.quorum_is_lost()))
        && roster.lacks_quorum_without(SavedState::is_failing);
    if !is_lost {
        let summary = "the input does not show whether the cluster has a quorum";
        return match names_in_state(roster, SavedState::is_failing) {
            Some(names) => (Verdict::Degraded, format!("{summary}; check {names}")),
            None => (Verdict::Unknown, summary.to_owned()),
        };
    }
    let mut summary = match leaderless {
        Some(names) => format!("{names} cannot elect a leader, and no other member shows one"),
        None => "too many voting members have stopped or exited".to_owned(),
    };
    if view.quorum.unknown_voters >= view.quorum.quorum {
        summary += "; the unreachable members may still have a quorum if the network is split";
    }
    (Verdict::QuorumLost, summary)
}

/// Chooses a read-only command to run next. `Workload` is a pod of a StatefulSet or an operator.
fn remedy(verdict: Verdict, platform: Option<Platform>) -> Option<Remedy> {
    const CHECK: &str = "Saved files can be outdated, so check the cluster before you change it:";
    let (text, command) = match (verdict, platform) {
        (Verdict::Healthy, _) => return None,
        (_, Some(Platform::Talos)) => (CHECK, base::plugin::Plugin::Health.line("--via talos")),
        (_, Some(Platform::Workload)) => (CHECK, "etcdctl endpoint status --cluster".to_owned()),
        (Verdict::QuorumLost, _) => (
            "Keep every data directory. This command changes nothing, and shows how to restore the quorum:",
            Plugin::Replace.line("recover --dry-run"),
        ),
        _ => (CHECK, Plugin::Health.line("")),
    };
    Some(Remedy::new(
        Need::Attention,
        [],
        text,
        [planner::Command::read(command)],
    ))
}
