// SPDX-License-Identifier: Apache-2.0

use etcd_logs::{Finding as LogFinding, MemberState, Severity as LogSeverity};

use super::{alarms, certificates, clock, consistency, disk, expiry, identity, load, process};
use crate::model::{Distribution, Finding, ProbeErrorKind, ProcessState, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, earlier, host_faults, rank};
use crate::view::log_reading::{LogReading, is_complaint, signature};

/// Findings from the end of a member's log. They use the signature's id
/// (docs/reference/log-signatures.md), unless a rule detects the same problem.
pub(crate) const FAMILY: Family = Family {
    name: "logs",
    rules: &[],
    check,
};

/// Signatures that detect the same problem as a rule, and therefore use the rule's id.
const EQUIVALENT_RULES: &[(&str, &Rule)] = &[
    ("tls-expired", &expiry::EXPIRED),
    ("tls-unknown-ca", &certificates::FOREIGN),
    ("db-flock", &process::LOCKED),
    ("oom", &process::OOM),
    ("nospace", &alarms::NOSPACE),
    ("cluster-id-mismatch", &identity::MISMATCH),
    ("hash-divergence", &consistency::HASH),
    ("slow-fsync", &disk::SLOW),
    ("slow-heartbeat", &load::HEARTBEATS),
    ("slow-apply", &load::SLOW_APPLIES),
    ("expensive-read", &load::SLOW_APPLIES),
    ("fd-limit", &load::FILES),
    ("clock", &clock::DIFFERS),
];

/// These signatures are ignored, because the alarms that etcd reports are more current.
const ALARM_SIGNATURES: &[&str] = &["nospace", "alarm-raised", "corrupt-cluster"];

/// Problems that are not fatal, and have ended once the member responds.
const STARTUP_SIGNATURES: &[&str] = &["db-flock", "publish", "discovery"];

/// Signatures from this rank on are harmless, such as a leftover v2 store.
const HOUSEKEEPING_RANK: u8 = 80;

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in &view.members {
        let Some(log) = member.log() else { continue };
        if member.listed().is_none() {
            findings.extend(unlisted_finding(view, member, log));
        } else if member.health.is_healthy() {
            findings.extend(
                log.troubles()
                    .filter_map(|f| healthy_finding(view, member, log, f)),
            );
            findings.extend(host_faults::about_to_fail(view, member));
        } else {
            let has_alarm_list = view.own().any(|m| m.seen.alarms.value().is_some());
            let found = log
                .everything()
                .filter(|f| !(has_alarm_list && ALARM_SIGNATURES.contains(&id(f))));
            let crashed = log.everything().any(|f| log.ended_in(f));
            for found in found {
                let mut finding = unhealthy_finding(view, member, log, found);
                // Earlier messages do not explain a crash, and would hide the line that does.
                finding.evidence.retain(|_| !crashed || log.ended_in(found));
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
    found: &LogFinding,
) -> Finding {
    // If the member was stopped deliberately, earlier errors do not explain why it is down.
    let stopped = log.diagnosis.state == MemberState::Stopped;
    let rank = if is_housekeeping(found) {
        // It never kept a member from running, and it explains nothing.
        let finding = quoting_finding(view, member, log, found);
        return Finding {
            severity: Severity::Info,
            rank: rank::SYMPTOM,
            ..finding
        };
    } else if stopped
        // The member was working when it logged these, so they do not explain why it no longer does.
        || ["slow-heartbeat", "expensive-read"].contains(&id(found)) && !log.ended_in(found)
        || (view.waits_for_quorum(member) && id(found).starts_with("slow-"))
        || (member.process_state() == ProcessState::Exited && id(found).starts_with("slow-"))
        || is_slow_and_out_of_reach(member, found)
    {
        rank::SYMPTOM
    } else if waits_for_its_disk(member, log, found) {
        rank::CAUSE + 3
    } else if is_complaint(found, false) {
        rank::SYMPTOM
    } else if log.ended_in(found) {
        rank::CAUSE + 24
    } else if is_cause(log, found) {
        rank::CAUSE + 10
    } else {
        rank::CAUSE + 2
    };
    let mut finding = quoting_finding(view, member, log, found);
    finding.severity = Severity::Degraded;
    finding.rank = rank;
    if found.id == identity::MISMATCH.id
        && let Some(why) = identity::explain_from_log(view, member, found)
    {
        finding.cause.push_str("; ");
        finding.cause.push_str(&why);
    }
    with_remedy(view, member, found, finding)
}

/// Whether the finding is harmless by itself, such as unexpected files in the data directory.
fn is_housekeeping(found: &LogFinding) -> bool {
    let Some(signature) = signature(found) else {
        return false;
    };
    signature.rank >= HOUSEKEEPING_RANK && found.severity < LogSeverity::Fatal
}

/// Slowness does not explain a failed connection, and a network outage also slows reads that wait for
/// peers.
fn is_slow_and_out_of_reach(member: &MemberView<'_>, found: &LogFinding) -> bool {
    let out_of_reach = [ProbeErrorKind::DialTimeout, ProbeErrorKind::NoRoute];
    id(found).starts_with("slow-") && member.silent_with(&out_of_reach).is_some()
}

/// Whether a running process is unresponsive and logs that its disk is slow.
fn waits_for_its_disk(member: &MemberView<'_>, log: &LogReading, found: &LogFinding) -> bool {
    let runs = member
        .seen
        .process
        .as_ref()
        .is_some_and(|process| process.state == ProcessState::Running);
    runs && log.diagnosis.state != MemberState::Crashed && id(found) == "slow-fsync"
}

fn id(found: &LogFinding) -> &str {
    &found.id
}

fn is_cause(log: &LogReading, found: &LogFinding) -> bool {
    let cause = log.diagnosis.cause.as_ref();
    cause.is_some_and(|cause| cause.id == found.id)
}

/// Reports a healthy member's own current problems. Fatal errors in its log have evidently ended.
fn healthy_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
    found: &LogFinding,
) -> Option<Finding> {
    let is_resolved =
        found.severity == LogSeverity::Fatal || STARTUP_SIGNATURES.contains(&id(found));
    // etcd 3.6 and later do not log that a mismatch was resolved, so live answers take precedence.
    let has_live_answer =
        member.seen.hash_kv.value().is_some() || member.seen.alarms.value().is_some();
    let is_resolved = is_resolved || (id(found) == "hash-divergence" && has_live_answer);
    if is_resolved || is_complaint(found, true) || ALARM_SIGNATURES.contains(&id(found)) {
        return None;
    }
    if let Some(earlier) = earlier::from_log(view, member, found) {
        return Some(earlier);
    }
    let severity = match found.severity {
        _ if is_housekeeping(found) => Severity::Info,
        _ => Severity::Warning,
    };
    let finding = quoting_finding(view, member, log, found);
    let severity = match equivalent_rule(member, found) {
        Some(rule) => rule.severity,
        None => severity,
    };
    if id(found) == "slow-fsync" && member.is_late() {
        return Some(Finding {
            severity: Severity::Degraded,
            rank: rank::CAUSE + 3,
            ..finding
        });
    }
    Some(Finding {
        severity,
        // A problem of a working member does not explain other findings.
        rank: finding.rank.min(rank::OWN + 5),
        ..finding
    })
}

/// Explains why an unlisted process is down: it was removed, or its settings do not match the entry
/// that was added for it.
fn unlisted_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
) -> Option<Finding> {
    let cause = log.diagnosis.cause.as_ref()?;
    let process = member.seen.process.as_ref()?;
    if !log.ended_in(cause) || process.state == ProcessState::Exited && !member.was_removed() {
        return None;
    }
    let mut finding = quoting_finding(view, member, log, cause);
    finding.severity = Severity::Degraded;
    finding.rank = rank::CAUSE + 24;
    Some(with_remedy(view, member, cause, finding))
}

/// Builds a finding that quotes the log line.
fn quoting_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log: &LogReading,
    found: &LogFinding,
) -> Finding {
    let place = log.place(found);
    if let Some(rule) = equivalent_rule(member, found) {
        let mut finding = rule
            .finding(member.subject(), found.cause.clone())
            .shown_by(place, &found.last.text);
        if rule.id != found.id {
            finding.echoes.push(found.into());
        }
        return finding;
    }
    let title =
        signature(found).map_or("etcd stopped with an unknown message", |s| s.title.as_str());
    Finding {
        id: found.into(),
        severity: Severity::Degraded,
        subject: member.subject(),
        title: title.to_owned(),
        evidence: Vec::new(),
        cause: found.cause.clone(),
        remedy: crate::model::Remedy::new(applicable_remedy(view, found), []),
        reference: found.references.join(", "),
        echoes: Vec::new(),
        rank: rank::OWN,
    }
    .shown_by(place, &found.last.text)
}

/// Returns the rule for the same problem. A certificate error may concern a peer, so it only counts if
/// the member's own handshake does not contradict it.
fn equivalent_rule(member: &MemberView<'_>, found: &LogFinding) -> Option<&'static Rule> {
    let (_, rule) = EQUIVALENT_RULES.iter().find(|(id, _)| *id == found.id)?;
    let about_certificates = found.id.starts_with("tls-");
    if about_certificates && certificates::are_sound(member) {
        return None;
    }
    Some(rule)
}

/// Adds the catalogue's remedy. A replacement is only advised if it cannot lose data.
fn with_remedy(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    found: &LogFinding,
    mut finding: Finding,
) -> Finding {
    finding.remedy.text = applicable_remedy(view, found);
    let is_unstarted = member.listed().is_some_and(|entry| !entry.is_started());
    let is_cause = member.log().is_some_and(|log| log.ended_in(found));
    if is_unstarted && is_cause && member.has_failed_to_join() && view.quorum_holds() {
        return view.advise_finishing_join(finding, member);
    }
    let replaces = found
        .command
        .as_ref()
        .is_some_and(|command| command.contains("etcd-replace node"));
    if !replaces {
        return host_faults::advise(view, member, finding);
    }
    view.advise_replacement(finding, member)
}

/// Returns a signature's remedy without the sentences that do not apply to this cluster.
fn applicable_remedy(view: &ClusterView<'_>, found: &LogFinding) -> String {
    use Distribution::{K3s, Kubeadm, Rke1, Rke2};
    let distribution = view.observation.distribution();
    let is_ruled_out = |sentence: &str| {
        let named = [Kubeadm, Rke1, Rke2, K3s].into_iter();
        let mut named = named.filter(|it| sentence.contains(it.name())).peekable();
        let is_for_others = named.peek().is_some()
            && distribution.is_some_and(|own| named.all(|other| other != own));
        is_for_others || (view.quorum_holds() && sentence.starts_with("If there is no quorum"))
    };
    let sentences = found.remedy.split_inclusive(". ");
    let kept: String = sentences.filter(|it| !is_ruled_out(it)).collect();
    match kept.trim_end() {
        "" => found.remedy.clone(),
        kept => kept.to_owned(),
    }
}
