// SPDX-License-Identifier: Apache-2.0

//! Rules for etcd pods that are missing, cannot start or fail their probes.
//! A member's findings merge into the one with the highest [`rank`]. Offsets order the rules of one level.

use model::{Distribution, PodEvent, PodFacts, ProcessObservation};
use planner::{Effect, Need};

use super::process::evidence_source;
use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "pods",
    rules: &[
        REJECTED,
        IMAGE_PULL_FAILED,
        CANNOT_START,
        PROBES_FAIL,
        TERMINATION,
        NO_POD,
    ],
    check,
};

/// Older events are not treated as current problems.
const RECENT_SECONDS: i64 = 900;
/// A single failed probe is harmless, because the kubelet only acts after several.
const MIN_FAILED_PROBES: i64 = 3;

pub(super) const REJECTED: Rule = Rule {
    id: "pod-rejected",
    title: "the kubelet rejected the etcd pod",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 12,
    condition: "the pod's phase is Failed with a reason (OutOf…, Evicted, NodeAffinity, …)",
    authority: "Kubernetes (kubelet admission, eviction)",
    meaning: "The kubelet does not retry a static pod that it has rejected.",
    need: Need::NodeRepair,
    remedy: "Fix the reported cause, then restart the kubelet.",
    reference: "https://kubernetes.io/docs/tasks/configure-pod-container/static-pod/",
};
pub(super) const IMAGE_PULL_FAILED: Rule = Rule {
    id: "pod-image",
    title: "the etcd image cannot be pulled",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 12,
    condition: "the container waits with ErrImagePull, ImagePullBackOff or ErrImageNeverPull",
    authority: "Kubernetes",
    meaning: "The image is not on the node, and the registry is unreachable or lacks it.",
    need: Need::NodeRepair,
    remedy: "Load the image on the node, or fix the registry or the image name.",
    reference: "https://kubernetes.io/docs/concepts/containers/images/",
};
pub(super) const CANNOT_START: Rule = Rule {
    id: "pod-cannot-start",
    title: "the kubelet cannot start the etcd pod",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 12,
    condition: "the member does not respond, and its container waits with CreateContainerConfigError, or its pod had a FailedMount or \
                FailedCreatePodSandBox event in the last 15 minutes",
    authority: "Kubernetes (kubelet)",
    meaning: "A host path is missing, or the container runtime is not working.",
    need: Need::NodeRepair,
    remedy: "Create or correct what the error names, and the kubelet then retries.",
    reference: "https://kubernetes.io/docs/tasks/debug/debug-application/debug-pods/",
};
const PROBES_FAIL: Rule = Rule {
    id: "pod-probes-fail",
    title: "the kubelet's probes of etcd fail",
    severity: Severity::Warning,
    rank: rank::SYMPTOM + 5,
    condition: "at least 3 probes failed, the latest in the last 15 minutes",
    authority: "kubeadm's manifest (8 failures of the liveness probe restart etcd)",
    meaning: "After repeated failures the kubelet restarts etcd, which slows it further.",
    need: Need::Attention,
    remedy: "Find out why the member's health endpoint fails.",
    reference: "https://kubernetes.io/docs/concepts/configuration/liveness-readiness-startup-probes/",
};
const TERMINATION: Rule = Rule {
    id: "pod-termination-message",
    title: "the etcd container exited with a message",
    severity: Severity::Degraded,
    rank: rank::STATE + 11,
    condition: "the container is not running and has a termination message",
    authority: "Kubernetes (terminationMessagePath)",
    meaning: "The runtime or etcd reported why it exited, such as a missing mount.",
    need: Need::Attention,
    remedy: "Fix the cause in the message.",
    reference: "https://kubernetes.io/docs/tasks/debug/debug-application/determine-reason-pod-failure/",
};
const NO_POD: Rule = Rule {
    id: "static-pod-missing",
    title: "the node has no etcd pod",
    severity: Severity::Degraded,
    rank: rank::STATE + 9,
    condition: "etcd runs in static pods, and the member's node exists but has no mirror pod",
    authority: "Kubernetes (kubelet)",
    meaning: "The manifest is missing or invalid, or the kubelet is not running.",
    need: Need::Attention,
    remedy: "Check the static pod directory and the kubelet on that node.",
    reference: "https://kubernetes.io/docs/tasks/configure-pod-container/static-pod/",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in &view.members {
        match &member.observed.process {
            Some(process) => {
                if let Some(facts) = &process.pod {
                    findings.extend(check_rejection(view, member, process, facts));
                    findings.extend(check_image_pull(member, process));
                    findings.extend(cannot_start(view, member, process, facts));
                    findings.extend(check_probes(view, member, process, facts));
                    if let Some(end) = &facts.last_termination
                        && let Some(message) = end.message.as_deref().map(str::trim)
                        && !message.is_empty()
                        && !member.health.is_healthy()
                    {
                        let reason = end.reason.as_deref().unwrap_or("ended");
                        let evidence = format!("{reason}, exit code {}: {message}", end.exit_code);
                        let cause = "its last run left a termination message";
                        let finding = TERMINATION.finding(member.subject(), cause);
                        findings.push(finding.with_evidence(evidence_source(process), evidence));
                    }
                }
            }
            None => findings.extend(check_missing_pod(view, member)),
        }
    }
}

impl ClusterView<'_> {
    /// The finding that says why the kubelet does not start the member's pod.
    pub(crate) fn pod_failure(&self, member: &MemberView<'_>) -> Option<Finding> {
        let process = member.observed.process.as_ref()?;
        let facts = process.pod.as_ref()?;
        check_rejection(self, member, process, facts)
            .or_else(|| check_image_pull(member, process))
            .or_else(|| cannot_start(self, member, process, facts))
            .or_else(|| super::stateful_set::replica_failure(self, member))
    }
}

fn check_rejection(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
    facts: &PodFacts,
) -> Option<Finding> {
    let reason = facts.reason.as_deref()?;
    if facts.phase != "Failed" {
        return None;
    }
    let message = facts.message.as_deref().unwrap_or("no message");
    let unit = match view
        .observation
        .owner(Distribution::starts_kubelet_in_server)
    {
        true => "rke2-server",
        false => "kubelet",
    };
    let command = format!("systemctl restart {unit}");
    let node = process.node.as_deref();
    let restart = node.map(|node| view.commands().on_node(Some(node), &command));
    let cause = format!("the kubelet reports {reason} and does not retry");
    let finding = REJECTED
        .finding(member.subject(), cause)
        .with_evidence(evidence_source(process), format!("{reason}: {message}"))
        .with_script(view.effects(Effect::Start, [member]), restart);
    Some(finding)
}

fn check_image_pull(member: &MemberView<'_>, process: &ProcessObservation) -> Option<Finding> {
    let reason = process.state_text.as_str();
    let image_errors = [
        "ErrImagePull",
        "ImagePullBackOff",
        "ErrImageNeverPull",
        "InvalidImageName",
    ];
    if !image_errors.contains(&reason) {
        return None;
    }
    let image = process.image.as_deref().unwrap_or("its image");
    let cause = format!("the image {image} is not on the node and cannot be pulled");
    let finding = IMAGE_PULL_FAILED.finding(member.subject(), cause);
    let error_text = process.error.as_deref().unwrap_or_default();
    let evidence = format!("{reason} {error_text}");
    Some(finding.with_evidence(evidence_source(process), evidence.trim_end()))
}

/// Returns the events with these reasons that concern the current run of the process, newest last.
fn recent_events<'a>(
    view: &'a ClusterView<'_>,
    process: &'a ProcessObservation,
    facts: &'a PodFacts,
    reasons: &'a [&str],
) -> impl Iterator<Item = &'a PodEvent> {
    // A container that waits to restart may have no start time, so its previous start counts too.
    let previous_run = facts.last_termination.as_ref();
    let previous_start = previous_run.and_then(|end| end.started_at);
    let latest_start = process.started_at.max(previous_start);
    let is_fresh = move |event: &&PodEvent| {
        reasons.contains(&event.reason.as_str())
            && event.last_at.is_some_and(|at| {
                view.now().as_second().saturating_sub(at.as_second()) < RECENT_SECONDS
            })
            && event.last_at >= latest_start
    };
    facts.events.iter().filter(is_fresh)
}

fn cannot_start(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
    facts: &PodFacts,
) -> Option<Finding> {
    if member.observed.answered() {
        return None;
    }
    if process.state_text == "CreateContainerConfigError" {
        let finding = CANNOT_START.finding(member.subject(), "its container cannot be created");
        let message = process.error.as_ref().unwrap_or(&process.state_text);
        return Some(finding.with_evidence(evidence_source(process), message));
    }
    let reasons = ["FailedMount", "FailedCreatePodSandBox"];
    let last = recent_events(view, process, facts, &reasons).last()?;
    let cause = "the node lacks something that the pod needs";
    let evidence = format!("{}: {}", last.reason, last.message);
    let finding = CANNOT_START.finding(member.subject(), cause);
    Some(finding.with_evidence(evidence_source(process), evidence))
}

/// Reports repeated recent probe failures. For an unhealthy member, they rank as a symptom.
fn check_probes(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
    facts: &PodFacts,
) -> Option<Finding> {
    // Readiness probes fail during every start, and restart nothing.
    let is_over =
        |event: &&PodEvent| member.health.is_healthy() && event.message.starts_with("Readiness");
    let failed = Vec::from_iter(
        recent_events(view, process, facts, &["Unhealthy"]).filter(|it| !is_over(it)),
    );
    let count: i64 = failed.iter().map(|event| event.count).sum();
    let last = failed.last()?;
    if count < MIN_FAILED_PROBES {
        return None;
    }
    let cause = format!("{count} probes failed; repeated liveness failures restart etcd");
    let mut finding = PROBES_FAIL
        .finding(member.subject(), cause)
        .with_evidence(evidence_source(process), &last.message)
        .with_command(view.commands().log_command(process));
    if member.health.is_healthy() {
        finding.rank = rank::INDEPENDENT;
    }
    Some(finding)
}

/// Reports an unhealthy member whose node should have a static etcd pod but has none.
fn check_missing_pod(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let deployment = view.observation.kubernetes.as_ref()?.etcd.as_ref()?;
    let node = member.observed.node.as_ref()?;
    // Not every access method reads pods, so a pod counts as missing only if another one was seen.
    let members = view.observation.members.iter();
    let mut processes = members.filter_map(|m| m.process.as_ref());
    let has_seen_pods = processes.any(|process| process.pod.is_some());
    let should_have_pod = deployment.static_pods && has_seen_pods && member.listed().is_some();
    if !should_have_pod || member.health.is_healthy() {
        return None;
    }
    let cause = format!("nothing on node {} runs etcd", node.name);
    let evidence = "this node has no etcd mirror pod, but other nodes do";
    let finding = NO_POD
        .finding(member.subject(), cause)
        .with_evidence(format!("node {}", node.name), evidence)
        .with_command(planner::Command::read(view.commands().kubectl(&format!(
            "get pods --all-namespaces -o wide --field-selector spec.nodeName={}",
            node.name
        ))));
    Some(finding)
}
