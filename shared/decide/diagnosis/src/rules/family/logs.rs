// SPDX-License-Identifier: Apache-2.0

//! Turns the signatures (known messages) at the end of a member's log into findings. `etcd_logs` has already
//! matched the log against its catalogue (docs/development/design/log-signatures.md). Each match is a `LogFinding`,
//! and becomes a `Finding` of the report. Both have the signature's id, unless the signature names a rule.

use etcd_files::FileCheck;
use etcd_logs::{Finding as LogFinding, MemberState, Origin, Severity as LogSeverity};
use model::{ProbeErrorKind, ProcessState};
use planner::Need;

use super::{certificates, identity};
use crate::report::{Finding, Severity};
use crate::rules::measurement_triggers::SLOW_SIGNATURES;
use crate::rules::{ClusterView, Family, MemberView, Rule, past_slowness, rank};
use crate::view::log_reading::{LogReading, shows_no_own_fault, signature};

pub(crate) const FAMILY: Family = Family {
    name: "logs",
    rules: &[],
    check,
};

/// Logged alarms. They are ignored if the member is healthy or the live alarm list, which is newer, was read.
const ALARM_SIGNATURES: &[&str] = &["nospace", "alarm-raised", "corrupt-cluster"];

/// Problems that are not fatal, and have ended once the member responds.
const STARTUP_SIGNATURES: &[&str] = &["db-flock", "publish", "discovery"];

// `Finding::rank` has the opposite order to a signature's: a member's highest rank is shown as the cause. The offsets only
// order these findings among those of other rules.
const CRASH_RANK: u8 = rank::CAUSE + 24;
const MAIN_CAUSE_RANK: u8 = rank::CAUSE + 10;
const SLOW_DISK_RANK: u8 = rank::CAUSE + 3;
const OTHER_CAUSE_RANK: u8 = rank::CAUSE + 2;
/// This is below `rank::SYMPTOM`, because a problem of a working member explains none of its other findings.
const MAX_HEALTHY_RANK: u8 = rank::INDEPENDENT + 5;

const SOUND_FILES: &str = "every page of the database is sound now, and so is the log; check the \
                           node's memory and disk";

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in &view.members {
        let Some(log) = member.log() else { continue };
        if !view.is_presumed_member(member) {
            findings.extend(unlisted_finding(view, member, log));
        } else if member.health.is_healthy() {
            let problems = log.problems();
            findings.extend(problems.filter_map(|f| healthy_finding(view, member, log, f)));
            findings.extend(super::storage::full_disk_warning(view, member));
        } else {
            findings.extend(unhealthy_findings(view, member, log));
        }
    }
}

fn unhealthy_findings(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
) -> Vec<Finding> {
    let mut responding = view.responding_members();
    let has_alarm_list = responding.any(|m| m.observed.alarms.value().is_some());
    // A stopped member's log keeps its errors after the certificates or the addresses were corrected.
    let has_exited = member.process_state() == ProcessState::Exited;
    let is_renewed = has_exited && !view.may_have_expired_certificate(member);
    let is_superseded = |it: &LogFinding| {
        (has_alarm_list && ALARM_SIGNATURES.contains(&id(it)))
            || (id(it).starts_with("tls-")
                && id(it) != "tls-expired"
                && it.last.text.contains("rejected connection")
                && certificates::have_separate_peer_ca(view))
            // A pod has no DNS name while it does not exist.
|| (id(it) == "net-dns" && view.members.iter().any(|peer| view.lacks_pod(peer))) || (has_exited && id(it) == "bind-addr" && member.has_listen_addresses())
            || (is_renewed && id(it) == "tls-expired" && !log.is_crash_cause(it))
    };
    let has_crashed = log.all_findings().any(|it| log.is_crash_cause(it));
    let mut findings = Vec::new();
    for log_finding in log.all_findings().filter(|it| !is_superseded(it)) {
        let mut finding = unhealthy_finding(view, member, log, log_finding);
        // After a crash, quote only the line that caused it. `merge` combines the evidence of these findings,
        // and the other lines would make that one hard to find.
        if has_crashed && !log.is_crash_cause(log_finding) {
            finding.evidence.clear();
        }
        let blames_files = finding.reports_damaged_files() || finding.id == "unlisted-fatal";
        if blames_files && member.file_check() == Some(&FileCheck::Sound) {
            finding = finding.with_evidence(member.place_of_files(), SOUND_FILES);
        }
        findings.push(finding);
    }
    findings
}

fn unhealthy_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
    log_finding: &LogFinding,
) -> Finding {
    let mut finding = to_finding(member, log, log_finding);
    if is_harmless(log_finding) {
        // Such a message never kept a member from running, and it explains nothing.
        finding.severity = Severity::Info;
        return finding.with_rank(rank::SYMPTOM);
    }
    finding.severity = Severity::Degraded;
    finding.rank = rank_as_explanation(view, member, log, log_finding);
    // Both sides log a cluster id mismatch. This member answers with the right id, so its peer is at fault.
    // One that only asks for a login has not shown a wrong id either.
    let may_be_right = member.answers_as_listed
        || member.login_error().is_some()
        || member.observed.cannot_serve_login();
    if log_finding.id == identity::CLUSTER_ID_MISMATCH.id && may_be_right {
        return finding
            .with_title("the member's log reports a peer with another cluster id")
            .with_remedy(
                "Keep this member and its data as they are, and check the other members.",
            );
    }
    if log_finding.id == identity::CLUSTER_ID_MISMATCH.id
        && let Some(why) = identity::explain_from_log(view, member, log_finding)
    {
        finding.cause += &format!("; {why}");
    }
    add_catalogue_remedy(view, member, log, log_finding, finding)
}

fn rank_as_explanation(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
    log_finding: &LogFinding,
) -> u8 {
    // If the member was stopped deliberately, earlier errors do not explain why it is down.
    let was_stopped = log.diagnosis.state == MemberState::Stopped;
    let is_slowness_irrelevant = SLOW_SIGNATURES.contains(&id(log_finding))
        && !slowness_may_explain(view, member, log, log_finding);
    // A failed handshake does not end the process.
    let is_tls_irrelevant = ["tls-unknown-ca", "tls-bad-cert"].contains(&id(log_finding))
        && member.process_state() == ProcessState::Exited
        && !log.is_crash_cause(log_finding);
    // Raft does not depend on clocks, and etcd also logs a delayed probe as clock drift.
    let is_irrelevant = is_slowness_irrelevant || is_tls_irrelevant || id(log_finding) == "clock";
    // The files decide. The log leads only if it names the same remedy, or a fault that new data does not fix.
    let is_outranked_by_files = !member.damage().is_empty()
        && !signature(log_finding).is_some_and(|it| {
            it.origin == Origin::Node || (it.needs_new_data() && log_finding.command.is_some())
        });
    // A running process can be unresponsive because its disk is slow.
    let runs = member.process_state() == ProcessState::Running;
    let waits_for_its_disk =
        runs && log.diagnosis.state != MemberState::Crashed && id(log_finding) == "slow-fsync";
    // The log's diagnosis can name this message as its main cause, even if etcd did not crash.
    let cause = log.diagnosis.cause.as_ref();
    let is_main_cause = cause.is_some_and(|cause| cause.id == log_finding.id);
    if was_stopped || is_irrelevant {
        rank::SYMPTOM
    } else if is_outranked_by_files {
        OTHER_CAUSE_RANK
    } else if waits_for_its_disk {
        SLOW_DISK_RANK
    } else if shows_no_own_fault(log_finding, /* member_is_healthy */ false) {
        rank::SYMPTOM
    } else if log.is_crash_cause(log_finding) {
        CRASH_RANK
    } else if is_main_cause {
        MAIN_CAUSE_RANK
    } else {
        OTHER_CAUSE_RANK
    }
}

/// Whether the slowness that a member logged can be the reason why it is unhealthy now.
fn slowness_may_explain(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
    log_finding: &LogFinding,
) -> bool {
    // These two can exhaust the memory, which ends the process without a message.
    if ["expensive-read", "overload"].contains(&id(log_finding)) && log.is_crash_cause(log_finding)
    {
        return true;
    }
    let has_exited = member.process_state() == ProcessState::Exited
        || (member.process_state() == ProcessState::Restarting && member.replica().is_some());
    // Without a quorum, slowness is only a symptom, because reads wait for the missing peers.
    if has_exited || view.waits_for_quorum(member) {
        return false;
    }
    match id(log_finding) {
        // Only a working member logs these two messages, so they do not explain why it stopped working.
        "slow-heartbeat" | "expensive-read" => false,
        // A disk can block etcd completely, but the host still accepts connections.
        "slow-fsync" => {
            let out_of_reach = [ProbeErrorKind::DialTimeout, ProbeErrorKind::NoRoute];
            member.no_response_error(&out_of_reach).is_none()
        }
        // Any busy member logs the others, and it still reports its status.
        _ => member.observed.answered(),
    }
}

fn is_harmless(log_finding: &LogFinding) -> bool {
    signature(log_finding).is_some_and(|it| it.role == etcd_logs::Role::Harmless)
        && log_finding.severity < LogSeverity::Fatal
}

fn id(log_finding: &LogFinding) -> &str {
    &log_finding.id
}

/// Reports a healthy member's own current problems. Fatal errors in its log have evidently ended.
fn healthy_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
    log_finding: &LogFinding,
) -> Option<Finding> {
    let would_prevent_serving =
        log_finding.severity == LogSeverity::Fatal || STARTUP_SIGNATURES.contains(&id(log_finding));
    // etcd 3.6 and later do not log that a mismatch was resolved, so live answers take precedence.
    let has_live_answer =
        member.observed.hash_kv.value().is_some() || member.observed.alarms.value().is_some();
    let has_ended =
        would_prevent_serving || (id(log_finding) == "hash-divergence" && has_live_answer);
    if has_ended
        || shows_no_own_fault(log_finding, /* member_is_healthy */ true)
        || ALARM_SIGNATURES.contains(&id(log_finding))
    {
        return None;
    }
    // Slowness that has since ended gets a finding of its own.
    if let Some(earlier) = past_slowness::from_log(view, member, log_finding) {
        return Some(earlier);
    }
    let finding = to_finding(member, log, log_finding);
    let severity = match equivalent_rule(member, log_finding) {
        Some(rule) => rule.severity,
        None if is_harmless(log_finding) => Severity::Info,
        None => Severity::Warning,
    };
    if id(log_finding) == "slow-fsync" && member.responds_slowly() {
        let finding = finding.with_severity(Severity::Degraded);
        return Some(finding.with_rank(SLOW_DISK_RANK));
    }
    let rank = finding.rank.min(MAX_HEALTHY_RANK);
    Some(finding.with_severity(severity).with_rank(rank))
}

/// Explains why an unlisted process crashed: it was removed, or it keeps failing, as when its settings do not
/// match the entry that was added for it. One that stays stopped affects the verdict only if it logged its removal.
fn unlisted_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
) -> Option<Finding> {
    let cause = log.diagnosis.cause.as_ref()?;
    let process = member.observed.process.as_ref()?;
    let has_exited_without_removal =
        process.state == ProcessState::Exited && !member.has_logged_removal();
    if !log.is_crash_cause(cause) || view.is_retired(member) {
        return None;
    }
    let mut finding = to_finding(member, log, cause);
    if has_exited_without_removal {
        return Some(super::process::of_non_member(finding));
    }
    finding.severity = Severity::Degraded;
    finding.rank = CRASH_RANK;
    Some(add_catalogue_remedy(view, member, log, cause, finding))
}

/// Builds a finding that quotes the last matching log line. Its title and remedy come from the equivalent
/// rule if there is one, and otherwise from the signature.
fn to_finding(member: &MemberView<'_>, log: &LogReading, log_finding: &LogFinding) -> Finding {
    let source = log.evidence_source(log_finding);
    if let Some(rule) = equivalent_rule(member, log_finding) {
        let mut finding = rule
            .finding(member.subject(), log_finding.cause.clone())
            .with_evidence(source, &log_finding.last.text);
        if rule.id != log_finding.id {
            finding.symptoms.push(log_finding.into());
        }
        return finding;
    }
    let title = signature(log_finding).map_or("etcd stopped with an unknown message", |known| {
        known.title.as_str()
    });
    Finding {
        id: log_finding.into(),
        severity: Severity::Degraded,
        subject: member.subject(),
        title: title.to_owned(),
        evidence: Vec::new(),
        cause: log_finding.cause.clone(),
        remedy: planner::Remedy::new(Need::Attention, [], &log_finding.remedy, []),
        reference: log_finding.references.join(", "),
        symptoms: Vec::new(),
        rank: rank::INDEPENDENT,
    }
    .with_evidence(source, &log_finding.last.text)
}

/// Returns the rule for the same problem. A logged TLS error gets none if the member's own certificates were
/// verified, because the error must concern another party's certificate.
fn equivalent_rule(member: &MemberView<'_>, log_finding: &LogFinding) -> Option<&'static Rule> {
    let known = signature(log_finding)?;
    let id = known.rule.as_ref()?;
    let (_, rule) = crate::rules::catalogue().find(|(_, rule)| rule.id == id)?;
    let about_certificates = known.role == etcd_logs::Role::Tls;
    if about_certificates && certificates::are_verified(member) {
        return None;
    }
    Some(rule)
}

/// Adds the signature's remedy and the commands for it. A replacement is advised only if it cannot lose data.
fn add_catalogue_remedy(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
    log_finding: &LogFinding,
    mut finding: Finding,
) -> Finding {
    finding.remedy.text.clone_from(&log_finding.remedy);
    // A kill is no fault of the node that must be repaired first, and it says nothing about the member's files.
    let state = member.observed.process.as_ref().map(|it| it.state);
    if log_finding.id == "unit-killed" && state == Some(model::ProcessState::Exited) {
        finding.remedy.need = Need::Start;
        "Start it again, and find out who killed it.".clone_into(&mut finding.remedy.text);
    }
    if matches!(finding.remedy.need, Need::Attention | Need::NodeRepair) {
        let is_known_cause = finding.rank >= rank::CAUSE && finding.id != "unlisted-fatal";
        finding.remedy.need = if is_known_cause {
            Need::NodeRepair
        } else {
            Need::Attention
        };
    }
    let is_unstarted = member.listed().is_some_and(|entry| !entry.is_started());
    let is_join_error = log.is_crash_cause(log_finding) && member.has_failed_to_join();
    if is_unstarted && is_join_error && view.quorum_holds() {
        return view.advise_finishing_join(finding, member);
    }
    // A finding that turned out to be about a peer has no command.
    if log_finding.command.is_none()
        || !signature(log_finding).is_some_and(|it| it.needs_new_data())
    {
        return super::storage::advise(view, member, finding);
    }
    view.advise_replacement(finding, member)
}

#[test]
fn a_signature_names_only_a_rule_that_exists() {
    let named = etcd_logs::catalogue()
        .unwrap()
        .signatures()
        .iter()
        .flat_map(|it| &it.rule);
    for id in named {
        assert!(
            crate::rules::catalogue().any(|(_, rule)| rule.id == id),
            "{id}"
        );
    }
}
