// SPDX-License-Identifier: Apache-2.0

//! Turns the signatures (known messages) at the end of a member's log into findings.
//!
//! A finding uses the signature's id (docs/reference/log-signatures.md), unless a rule detects the
//! same problem.

use etcd_logs::{Finding as LogFinding, MemberState, Severity as LogSeverity};

use super::{alarms, certificates, clock, consistency, disk, expiry, identity, load, process};
use crate::model::{Distribution, Finding, ProbeErrorKind, ProcessState, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, earlier, host_faults, rank};
use crate::view::log_reading::{LogReading, concerns_other_members, signature};

pub(crate) const FAMILY: Family = Family {
    name: "logs",
    rules: &[],
    check,
};

/// Signatures that detect the same problem as a rule, and therefore use the rule's id.
const EQUIVALENT_RULES: &[(&str, &Rule)] = &[
    ("tls-expired", &expiry::EXPIRED),
    ("tls-unknown-ca", &certificates::FOREIGN_CA),
    ("db-flock", &process::DB_LOCKED),
    ("oom", &process::OOM),
    ("nospace", &alarms::NOSPACE),
    ("cluster-id-mismatch", &identity::CLUSTER_ID_MISMATCH),
    ("hash-divergence", &consistency::HASH_MISMATCH),
    ("slow-fsync", &disk::SLOW),
    ("slow-heartbeat", &load::HEARTBEATS_MISSED),
    ("slow-apply", &load::SLOW_APPLIES),
    ("expensive-read", &load::SLOW_APPLIES),
    ("fd-limit", &load::FILE_DESCRIPTORS),
    ("clock", &clock::DIFFERS),
];

/// These signatures are ignored, because the alarms that etcd reports are more current.
const ALARM_SIGNATURES: &[&str] = &["nospace", "alarm-raised", "corrupt-cluster"];

/// Problems that are not fatal, and have ended once the member responds.
const STARTUP_SIGNATURES: &[&str] = &["db-flock", "publish", "discovery"];

/// Signatures from this catalogue rank on are harmless, such as a leftover v2 store. The catalogue's
/// ranks are a separate scale from the `rank` of a finding.
const FIRST_HARMLESS_RANK: u8 = 80;

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in &view.members {
        let Some(log) = member.log() else { continue };
        if member.listed().is_none() {
            findings.extend(unlisted_finding(view, member, log));
        } else if member.health.is_healthy() {
            let problems = log.problems();
            findings.extend(problems.filter_map(|f| healthy_finding(view, member, log, f)));
            findings.extend(host_faults::full_disk_warning(view, member));
        } else {
            let has_alarm_list = view
                .responding_members()
                .any(|m| m.observed.alarms.value().is_some());
            let relevant = log
                .all_findings()
                .filter(|f| !(has_alarm_list && ALARM_SIGNATURES.contains(&id(f))));
            let crashed = log.all_findings().any(|f| log.is_crash_cause(f));
            for logged in relevant {
                let mut finding = unhealthy_finding(view, member, log, logged);
                // Earlier messages do not explain a crash, and would hide the line that does.
                if crashed && !log.is_crash_cause(logged) {
                    finding.evidence.clear();
                }
                findings.push(finding);
            }
        }
    }
}

/// Reports the cause in an unhealthy member's log, with the other messages as consequences.
fn unhealthy_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
    logged: &LogFinding,
) -> Finding {
    let mut finding = quoting_finding(view, member, log, logged);
    if is_harmless(logged) {
        // Such a message never kept a member from running, and it explains nothing.
        finding.severity = Severity::Info;
        return finding.with_rank(rank::SYMPTOM);
    }
    // If the member was stopped deliberately, earlier errors do not explain why it is down.
    let stopped = log.diagnosis.state == MemberState::Stopped;
    // Only a working member logs these, so they do not explain why it stopped working.
    let was_still_working =
        ["slow-heartbeat", "expensive-read"].contains(&id(logged)) && !log.is_crash_cause(logged);
    // Slowness does not explain a failed connection, and an outage also slows reads that wait for peers.
    let out_of_reach = [ProbeErrorKind::DialTimeout, ProbeErrorKind::NoRoute];
    let is_slowness_irrelevant = id(logged).starts_with("slow-")
        && (view.waits_for_quorum(member)
            || member.process_state() == ProcessState::Exited
            || member.no_response_error(&out_of_reach).is_some());
    let rank = if stopped || was_still_working || is_slowness_irrelevant {
        rank::SYMPTOM
    } else if waits_for_its_disk(member, log, logged) {
        rank::CAUSE + 3
    } else if concerns_other_members(logged, member.health.is_healthy()) {
        rank::SYMPTOM
    } else if log.is_crash_cause(logged) {
        rank::CAUSE + 24
    } else if is_cause(log, logged) {
        rank::CAUSE + 10
    } else {
        rank::CAUSE + 2
    };
    finding.severity = Severity::Degraded;
    finding.rank = rank;
    // Both sides log a mismatch, and this member's response shows that it has the cluster's id.
    if logged.id == identity::CLUSTER_ID_MISMATCH.id && member.answers_as_listed {
        return finding
            .with_title("the member's log reports a peer with another cluster id")
            .with_remedy(
                "Keep this member and its data as they are, and check the other members.",
            );
    }
    if logged.id == identity::CLUSTER_ID_MISMATCH.id
        && let Some(why) = identity::explain_from_log(view, member, logged)
    {
        finding.cause += &format!("; {why}");
    }
    add_catalogue_remedy(view, member, logged, finding)
}

/// Whether the finding is harmless by itself, such as unexpected files in the data directory.
fn is_harmless(logged: &LogFinding) -> bool {
    signature(logged).is_some_and(|it| it.rank >= FIRST_HARMLESS_RANK)
        && logged.severity < LogSeverity::Fatal
}

/// Whether a running process is unresponsive and logs that its disk is slow.
fn waits_for_its_disk(member: &MemberView<'_>, log: &LogReading, logged: &LogFinding) -> bool {
    let runs = member.process_state() == ProcessState::Running;
    runs && log.diagnosis.state != MemberState::Crashed && id(logged) == "slow-fsync"
}

fn id(logged: &LogFinding) -> &str {
    &logged.id
}

fn is_cause(log: &LogReading, logged: &LogFinding) -> bool {
    let cause = log.diagnosis.cause.as_ref();
    cause.is_some_and(|cause| cause.id == logged.id)
}

/// Reports a healthy member's own current problems. Fatal errors in its log have evidently ended.
fn healthy_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
    logged: &LogFinding,
) -> Option<Finding> {
    let is_resolved =
        logged.severity == LogSeverity::Fatal || STARTUP_SIGNATURES.contains(&id(logged));
    // etcd 3.6 and later do not log that a mismatch was resolved, so live answers take precedence.
    let has_live_answer =
        member.observed.hash_kv.value().is_some() || member.observed.alarms.value().is_some();
    let is_resolved = is_resolved || (id(logged) == "hash-divergence" && has_live_answer);
    if is_resolved
        || concerns_other_members(logged, member.health.is_healthy())
        || ALARM_SIGNATURES.contains(&id(logged))
    {
        return None;
    }
    if let Some(earlier) = earlier::from_log(view, member, logged) {
        return Some(earlier);
    }
    let finding = quoting_finding(view, member, log, logged);
    let severity = match equivalent_rule(member, logged) {
        Some(rule) => rule.severity,
        None if is_harmless(logged) => Severity::Info,
        None => Severity::Warning,
    };
    if id(logged) == "slow-fsync" && member.responds_slowly() {
        let finding = finding.with_severity(Severity::Degraded);
        return Some(finding.with_rank(rank::CAUSE + 3));
    }
    // A problem of a working member does not explain other findings.
    let rank = finding.rank.min(rank::INDEPENDENT + 5);
    Some(finding.with_severity(severity).with_rank(rank))
}

/// Explains why an unlisted process is down: it was removed, or its settings do not match the entry
/// that was added for it.
fn unlisted_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
) -> Option<Finding> {
    let cause = log.diagnosis.cause.as_ref()?;
    let process = member.observed.process.as_ref()?;
    let has_exited_without_removal = process.state == ProcessState::Exited && !member.was_removed();
    if !log.is_crash_cause(cause) || has_exited_without_removal {
        return None;
    }
    let mut finding = quoting_finding(view, member, log, cause);
    finding.severity = Severity::Degraded;
    finding.rank = rank::CAUSE + 24;
    Some(add_catalogue_remedy(view, member, cause, finding))
}

/// Builds a finding that quotes the log line.
fn quoting_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
    logged: &LogFinding,
) -> Finding {
    let place = log.evidence_source(logged);
    if let Some(rule) = equivalent_rule(member, logged) {
        let mut finding = rule
            .finding(member.subject(), logged.cause.clone())
            .with_evidence(place, &logged.last.text);
        if rule.id != logged.id {
            finding.echoes.push(logged.into());
        }
        return finding;
    }
    let title =
        signature(logged).map_or("etcd stopped with an unknown message", |s| s.title.as_str());
    Finding {
        id: logged.into(),
        severity: Severity::Degraded,
        subject: member.subject(),
        title: title.to_owned(),
        evidence: Vec::new(),
        cause: logged.cause.clone(),
        remedy: crate::model::Remedy::new(applicable_remedy(view, logged), []),
        reference: logged.references.join(", "),
        echoes: Vec::new(),
        rank: rank::INDEPENDENT,
    }
    .with_evidence(place, &logged.last.text)
}

/// Returns the rule for the same problem. A certificate error may concern a peer, so it only counts if
/// the member's own handshake does not contradict it.
fn equivalent_rule(member: &MemberView<'_>, logged: &LogFinding) -> Option<&'static Rule> {
    let (_, rule) = EQUIVALENT_RULES.iter().find(|(id, _)| *id == logged.id)?;
    let about_certificates = logged.id.starts_with("tls-");
    if about_certificates && certificates::are_verified(member) {
        return None;
    }
    Some(rule)
}

/// Adds the catalogue's remedy. A replacement is only advised if it cannot lose data.
fn add_catalogue_remedy(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    logged: &LogFinding,
    mut finding: Finding,
) -> Finding {
    finding.remedy.text = applicable_remedy(view, logged);
    let is_unstarted = member.listed().is_some_and(|entry| !entry.is_started());
    let is_cause = member.log().is_some_and(|log| log.is_crash_cause(logged));
    if is_unstarted && is_cause && member.has_failed_to_join() && view.quorum_holds() {
        return view.advise_finishing_join(finding, member);
    }
    let command = logged.command.as_deref().unwrap_or_default();
    if !command.contains("etcd-replace node") {
        return host_faults::advise(view, member, finding);
    }
    view.advise_replacement(finding, member)
}

/// Returns a signature's remedy without the sentences that do not apply to this cluster.
fn applicable_remedy(view: &ClusterView<'_>, logged: &LogFinding) -> String {
    use Distribution::{K3s, Kubeadm, Rke1, Rke2};
    let distribution = view.observation.distribution();
    let is_ruled_out = |sentence: &str| {
        let named = [Kubeadm, Rke1, Rke2, K3s].into_iter();
        let mut named = named.filter(|it| sentence.contains(it.name())).peekable();
        let is_for_others = named.peek().is_some()
            && distribution.is_some_and(|own| named.all(|other| other != own));
        is_for_others || (view.quorum_holds() && sentence.starts_with("If there is no quorum"))
    };
    let sentences = logged.remedy.split_inclusive(". ");
    let kept: String = sentences.filter(|it| !is_ruled_out(it)).collect();
    match kept.trim_end() {
        "" => logged.remedy.clone(),
        kept => kept.to_owned(),
    }
}
