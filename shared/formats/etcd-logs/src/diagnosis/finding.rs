// SPDX-License-Identifier: Apache-2.0

//! Builds findings by filling a signature's templates with values from the log, and builds those for
//! unrecognized exits and errors. A signature describes a known problem, and a hit summarizes its lines.

use std::collections::BTreeMap;

use super::types::{Finding, FurtherAdvice};
use crate::catalogue::{Platform, Role, Severity, Signature};
use crate::scan::{ExitReporter, Failure, Hit, Scan, UNLISTED_ERROR};

/// Builds a hit's finding. The member's identity supplies the template values that its lines lack.
pub(crate) fn signature_finding(signature: &Signature, hit: &Hit, scan: &Scan) -> Finding {
    let identity = &scan.identity;
    let mut values = hit.captured.clone();
    for (name, value) in [
        ("member", &identity.member_id),
        ("local_cluster", &identity.cluster_id),
        ("cluster", &identity.cluster_id),
        ("version", &identity.version),
    ] {
        if let Some(value) = value {
            values.entry(name.into()).or_insert_with(|| value.clone());
        }
    }
    if hit.peers.len() > 1 {
        values.insert("peer".to_owned(), hit.peers.join(", "));
    }
    let template = signature.cause.as_deref();
    let cause = template.and_then(|template| fill_template(template, &values));
    let mut cause = cause.unwrap_or_else(|| signature.title.clone());
    let (mut remedy, further, command) = signature.advice(scan.stats.platform);
    // etcd's request traces show whether slow requests were expensive or only waited for raft.
    let [waited, expensive] =
        ["request-waited", "expensive-read"].map(|id| unresolved_count(scan, id));
    if signature.id == "slow-apply" && waited > 0 {
        let traced = waited + expensive;
        cause += &format!("; of {traced} traced, {waited} only waited for raft");
        if has_mostly_waited(scan) {
            "The keys in these lines are not the cause. Check the disks and CPUs of this member and the leader, and the network between them.".clone_into(&mut remedy);
        }
    }
    if signature.id == "no-answer" && answers_in_between(hit, scan) {
        "health checks fail and succeed in turn, so etcd runs and is slow at times"
            .clone_into(&mut cause);
        "Check the latency of the disk and of the network, and the free memory of the node."
            .clone_into(&mut remedy);
    }
    let text = &hit.last.text;
    if signature.role >= Role::Refusal
        && let Some((_, phase)) = text.split_once("error execution phase ")
        && phase
            .split(':')
            .next()
            .is_some_and(|it| it.contains("join"))
    {
        cause += ", and `kubeadm join` failed on this error";
        if remedy.starts_with("No action") {
            remedy.clear();
        } else {
            remedy.push(' ');
        }
        remedy += "The node's member may be in the member list. If you reset the node, remove that member first, because a voter counts towards the quorum.";
    }
    // The real etcd of these servers always has certificates.
    if scan.stats.platform == Some(Platform::Rancher)
        && ["KeyFile and CertFile ", "TLS key/cert "]
            .iter()
            .any(|it| text.contains(it))
    {
        "the temporary etcd with which the server starts has no certificates, so it cannot use an https URL".clone_into(&mut cause);
        "Remove the https URLs from `etcd-arg` in the server's configuration, and start it again (k3s#11012).".clone_into(&mut remedy);
    }
    Finding {
        id: signature.id.clone(),
        severity: signature.severity,
        cause,
        remedy,
        further,
        command: command.map(|it| it.line(identity.name.as_ref(), hit.captured.get("address"))),
        references: signature.references.clone(),
        count: hit.count,
        first: hit.first.clone(),
        last: hit.last.clone(),
        captured: hit.captured.clone(),
        peers: hit.peers.clone(),
        is_likely: false,
    }
}

/// Whether a check has failed again after one that succeeded had resolved earlier failures.
fn answers_in_between(failures: &Hit, scan: &Scan) -> bool {
    let has = |id: &str, is_resolved| {
        scan.hits
            .iter()
            .any(|it| it.id == id && it.is_resolved == is_resolved)
    };
    !failures.is_resolved && has(&failures.id, true) && has("health-check-passed", false)
}

pub(super) fn unresolved_count(scan: &Scan, id: &str) -> u64 {
    let hits = scan.hits.iter().filter(|it| it.id == id && !it.is_resolved);
    hits.map(|hit| hit.count).sum()
}

/// Whether slow requests that only waited for raft outnumber expensive reads by more than ten to one. The
/// reads are then too few to explain the waiting.
pub(super) fn has_mostly_waited(scan: &Scan) -> bool {
    unresolved_count(scan, "request-waited") > 10 * unresolved_count(scan, "expensive-read")
}

pub(super) fn unrecognized_exit_finding(failure: &Failure) -> Finding {
    let message = failure.error.as_ref().unwrap_or(&failure.evidence.text);
    let (summary, remedy, reference) = match failure.reporter {
        ExitReporter::Etcd => (
            "etcd exited with an unrecognized error",
            "Read the preceding log lines, and search etcd's issue tracker for the error.",
            "https://github.com/etcd-io/etcd/issues",
        ),
        ExitReporter::Host => (
            "the k3s or RKE2 server exited with an unrecognized error",
            "The error comes from k3s or RKE2, so etcd may not be at fault. Correct what it names, or search that project's issue tracker for it.",
            "https://github.com/k3s-io/k3s/issues",
        ),
        ExitReporter::Program => (
            "a program other than etcd panicked in its own code",
            "This shows no damage, so keep etcd's data. If that program embeds etcd, etcd ended with it. Start it again, and search its issue tracker for the error.",
            "https://go.dev/ref/spec#Handling_panics",
        ),
        ExitReporter::Supervisor if failure.error.is_some() => (
            "the service failed after this message",
            "Correct what the message names. If it is not an error, check the kernel log at that time.",
            "systemd.service(5)",
        ),
        ExitReporter::Supervisor => (
            "the service failed without logging a reason",
            "Read the lines before the exit in the unit's complete journal, and check the kernel log at that time.",
            "systemd.service(5)",
        ),
    };
    Finding {
        id: "unlisted-fatal".to_owned(),
        severity: Severity::Fatal,
        cause: format!("{summary}: {message}"),
        remedy: remedy.to_owned(),
        further: FurtherAdvice::default(),
        command: None,
        references: vec![reference.to_owned()],
        count: 1,
        first: failure.evidence.clone(),
        last: failure.evidence.clone(),
        captured: BTreeMap::new(),
        peers: Vec::new(),
        is_likely: false,
    }
}

pub(super) fn unrecognized_error_finding(hit: &Hit) -> Finding {
    Finding {
        id: UNLISTED_ERROR.to_owned(),
        severity: Severity::Warning,
        cause: match hit.count {
            ..3 => format!(
                "etcd logged an unrecognized error about the membership: {}",
                hit.last.text
            ),
            _ => format!("an unrecognized error keeps recurring: {}", hit.last.text),
        },
        remedy: "Check the cluster, and search etcd's issue tracker for the error.".to_owned(),
        further: FurtherAdvice::default(),
        command: None,
        references: vec!["https://github.com/etcd-io/etcd/issues".to_owned()],
        count: hit.count,
        first: hit.first.clone(),
        last: hit.last.clone(),
        captured: BTreeMap::new(),
        peers: Vec::new(),
        is_likely: false,
    }
}

/// Replaces each `{name}` in `template`. Returns `None` if a value is missing.
fn fill_template(template: &str, values: &BTreeMap<String, String>) -> Option<String> {
    let mut out = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('{') {
        let (name, after) = after.split_once('}')?;
        out.push_str(before);
        out.push_str(values.get(name)?);
        rest = after;
    }
    out.push_str(rest);
    Some(out)
}
