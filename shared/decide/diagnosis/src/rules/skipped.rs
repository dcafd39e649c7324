// SPDX-License-Identifier: Apache-2.0

//! Lists the checks whose input is missing, so that a report without findings claims no more than
//! was seen. A member that did not answer has a finding instead.

use etcd_files::{Comparison, FileCheck};
use model::{Probe, ProbeErrorKind};

use super::family::space::is_quota_guessed;
use super::{ClusterView, MemberView};
use crate::report::SkippedChecks;

/// One entry for each reason and set of checks.
pub(super) fn skipped_checks(view: &ClusterView<'_>) -> Vec<SkippedChecks> {
    let mut entries: Vec<SkippedChecks> = Vec::new();
    for (_, member) in view.listed() {
        let mut member_entries = Vec::new();
        if member.observed.answered() {
            member_entries = skipped_for_member(member);
        }
        // This also applies to a member that did not answer, because a changed address may be the cause.
        if member.host().is_some()
            && member.node_addresses().is_empty()
            && view.observation.access.talos.is_none()
        {
            let reason = "`ip` is not installed or lists no address, or etcd's unit or manifest was not found";
            member_entries.push(skipped(member, &["address"], reason));
        }
        member_entries.extend(unread_recovery_lock(member));
        member_entries.extend(unread_node(member));
        if member.is_voter()
            && member.answers_as_listed
            && view.observation.hash_revision.is_none()
            && let Comparison::NotCompared(reason) = view.compare_data()
        {
            member_entries.push(skipped(member, &["data"], reason));
        }
        for failure in member.start_chain().iter().flat_map(|it| &it.unchecked) {
            member_entries.push(skipped(member, &[failure.check.name()], &failure.reason));
        }
        for skipped in member_entries {
            let is_same = |other: &&mut SkippedChecks| {
                other.checks == skipped.checks && other.reason == skipped.reason
            };
            match entries.iter_mut().find(is_same) {
                Some(entry) => entry.members.extend(skipped.members),
                None => entries.push(skipped),
            }
        }
    }
    entries
}

fn skipped(member: &MemberView<'_>, checks: &[&str], reason: impl Into<String>) -> SkippedChecks {
    SkippedChecks {
        checks: Vec::from_iter(checks.iter().map(|it| (*it).to_owned())),
        members: vec![member.label().to_owned()],
        reason: reason.into(),
    }
}

/// Says what could hide a second fault of a member that does not respond.
fn unread_node(member: &MemberView<'_>) -> Option<SkippedChecks> {
    if let Some(FileCheck::NotChecked(reason)) = member.file_check() {
        let reason = base::terminal::printable(reason);
        return (!member.observed.answered()).then(|| skipped(member, &["files"], reason));
    }
    // Only this error looks like a complete explanation.
    let rejections = [
        ProbeErrorKind::CertificateExpired,
        ProbeErrorKind::ClientCertificate,
    ];
    member.no_response_error(&rejections)?;
    let reason = "a certificate was rejected, and `--ssh` does not name its node";
    let checks = ["data", "process", "logs", "files"];
    member
        .observed
        .process
        .is_none()
        .then(|| skipped(member, &checks, reason))
}

/// Only a lock file on a node shows an unfinished recovery of another machine. Each recovery raises the revision.
fn unread_recovery_lock(member: &MemberView<'_>) -> Option<SkippedChecks> {
    let was_recovered = member.observed.status.value()?.header.revision >= model::REVISION_BUMP;
    let reason = "its lock file is only read with `--ssh` or `--via local`";
    (was_recovered && member.host().is_none())
        .then(|| skipped(member, &["unfinished recovery"], reason))
}

/// Lists the checks that lack their input for a member that answered, grouped by reason.
fn skipped_for_member(member: &MemberView<'_>) -> Vec<SkippedChecks> {
    let observed = member.observed;
    let mut entries: Vec<SkippedChecks> = Vec::new();
    // Records `check` as skipped if there is a reason. `None` means that its input was read.
    let mut skip = |check: &str, reason: Option<String>| {
        let Some(reason) = reason else { return };
        match entries.iter_mut().find(|entry| entry.reason == reason) {
            Some(entry) => entry.checks.push(check.to_owned()),
            None => entries.push(SkippedChecks {
                checks: vec![check.to_owned()],
                members: vec![member.label().to_owned()],
                reason,
            }),
        }
    };
    let metrics_reason = skip_reason(&observed.metrics, "/metrics");
    skip("disk", metrics_reason.clone());
    skip("load", metrics_reason.clone());
    if is_quota_guessed(member) {
        skip("quota", metrics_reason.clone());
    }
    let health_reason = match &observed.http_health {
        // One cause usually affects every HTTP endpoint, so /health reuses the reason of /metrics.
        Probe::Failed { .. } | Probe::NotTried if metrics_reason.is_some() => metrics_reason,
        probe => skip_reason(probe, "/health"),
    };
    skip("health pages", health_reason.clone());
    skip("clock", health_reason);
    if member.endpoint().starts_with("https:") {
        let reason = skip_reason(&observed.client_tls, "the certificate");
        skip("server certificate", reason);
    }
    let mut peer_urls = observed.listed.iter().flat_map(|listed| &listed.peer_urls);
    if peer_urls.any(|url| url.starts_with("https:")) {
        let reason = skip_reason(&observed.peer_tls, "the peer port");
        skip("peer certificate", reason);
    }
    match &observed.process {
        Some(process) if process.log == Probe::NotTried => {}
        Some(process) => skip("logs", skip_reason(&process.log, "the log")),
        None => {
            let reason = "etcd's process is not visible without access to its node";
            skip("process", Some(reason.to_owned()));
            skip("logs", Some(reason.to_owned()));
        }
    }
    entries
}

/// Returns why a probe has no answer. The error's message is left out, because it names the member's
/// address and would keep members with the same problem from sharing an entry.
fn skip_reason<T>(probe: &Probe<T>, source: &str) -> Option<String> {
    match probe {
        Probe::Answered { .. } => None,
        Probe::Skipped { reason } => Some(reason.clone()),
        Probe::Failed { .. } => Some(format!("reading {source} failed; `-o json` has the error")),
        Probe::NotTried => Some(format!("this access method does not reach {source}")),
    }
}

#[cfg(test)]
mod tests {
    use crate::rules::assess;
    use crate::testing::{cluster, fail_all_probes, member_mut};
    use model::{Probe, ProbeErrorKind};

    #[test]
    fn a_recovered_cluster_says_that_no_lock_file_was_read() {
        let mut observation = cluster(1);
        let member = member_mut(&mut observation, 1);
        member.process = None;
        if let Probe::Answered { value, .. } = &mut member.status {
            value.header.revision = model::REVISION_BUMP;
        }
        let mut skipped = assess(observation).skipped_checks.into_iter();
        assert!(skipped.any(|it| it.checks == ["unfinished recovery"]));
    }

    #[test]
    fn missing_input_is_listed_for_the_members_that_answered() {
        let mut observation = cluster(5);
        assert_eq!(assess(observation.clone()).skipped_checks, []);
        for index in [1, 2] {
            let member = member_mut(&mut observation, index);
            member.metrics = Probe::failed(ProbeErrorKind::Other, format!("closed by {index}"));
            member.http_health = Probe::failed(ProbeErrorKind::Other, "closed");
        }
        member_mut(&mut observation, 3).process = None;
        fail_all_probes(member_mut(&mut observation, 4), ProbeErrorKind::Refused);
        let skipped = assess(observation).skipped_checks.into_iter();
        let skipped =
            skipped.map(|one| format!("{}: {}", one.members.join(" "), one.checks.join(", ")));
        assert_eq!(
            Vec::from_iter(skipped),
            [
                "etcd-n1 etcd-n2: disk, load, health pages, clock",
                "etcd-n3: process, logs"
            ]
        );
    }
}
