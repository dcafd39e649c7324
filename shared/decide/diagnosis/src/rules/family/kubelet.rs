// SPDX-License-Identifier: Apache-2.0

//! Rules that explain why the kubelet keeps stopping an etcd that has not failed.

use etcd_logs::MemberState;
use model::{KubeletFacts, ProcessObservation};
use planner::Need;

use super::process::evidence_source;
use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "kubelet",
    rules: &[CGROUPS, PROBE, STOPPED],
    check,
};

const MIN_RESTARTS: u64 = 3;
/// An older stop is ignored. This is three times the kubelet's longest back-off between restarts.
const RECENT_SECONDS: i64 = 900;
/// A container that ran for longer was probably stopped by a reboot or an upgrade.
const SHORT_RUN_SECONDS: i64 = 3600;

const REFERENCE: &str = "docs/guides/runbook.md";

pub(crate) const CGROUPS: Rule = Rule {
    id: "kubelet-cgroup-driver",
    title: "the kubelet and containerd use different cgroup drivers",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 13,
    condition: "the kubelet has restarted etcd at least 3 times and stopped it in the last 15 \
                minutes, and its cgroupDriver differs from containerd's effective SystemdCgroup",
    authority: "kubernetes#117293",
    meaning: "The pod's cgroup is removed from time to time, so the kubelet creates the pod again.",
    need: Need::NodeRepair,
    remedy: "Set SystemdCgroup in containerd's runc options to match the kubelet, then restart both.",
    reference: "https://kubernetes.io/docs/setup/production-environment/container-runtimes/",
};
pub(crate) const PROBE: Rule = Rule {
    id: "kubelet-probe",
    title: "the kubelet stops etcd because a probe fails",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 1,
    condition: "the same restarts, and either an event names a failed liveness or startup probe, or \
                the container was stopped while its sandbox kept running",
    authority: "Kubernetes (kubelet)",
    meaning: "The probe's address or path does not match etcd's, or etcd responds too slowly.",
    need: Need::NodeRepair,
    remedy: "Make the probe's port and path match --listen-metrics-urls in the pod's manifest. If it \
             times out, raise its timeoutSeconds and failureThreshold, and check the disk.",
    reference: REFERENCE,
};
pub(crate) const STOPPED: Rule = Rule {
    id: "kubelet-stops-etcd",
    title: "the kubelet keeps stopping etcd",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 1,
    condition: "the same restarts, the member is down, and neither cause is shown",
    authority: "Kubernetes (kubelet)",
    meaning: "etcd exits without an error, because it receives SIGTERM.",
    need: Need::NodeRepair,
    remedy: "Read in the kubelet's log why it stops the pod.",
    reference: REFERENCE,
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in &view.members {
        findings.extend(repeated_stops(view, member));
    }
}

/// Reports that the kubelet keeps stopping etcd. Other rules report a crash or lost data.
fn repeated_stops(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let process = member.observed.process.as_ref()?;
    let facts = member.host().and_then(|host| host.kubelet.as_ref());
    let pod = process.pod.as_ref();
    let from_api = pod.and_then(|pod| pod.last_termination.as_ref());
    let from_node = facts.and_then(|facts| facts.last_termination.as_ref());
    let termination = from_api.or(from_node)?;
    let has_crashed = member
        .log()
        .is_some_and(|log| log.diagnosis.state == MemberState::Crashed);
    let restarts = process
        .restart_count
        .filter(|count| *count >= MIN_RESTARTS)?;
    // SIGTERM must have recently stopped an etcd that had not been running for long. After SIGTERM, the exit
    // code is 0 in a container and 143 (128 + 15) elsewhere.
    let run = termination.started_at.zip(termination.finished_at);
    let was_stopped_recently = run.is_some_and(|(started, finished)| {
        matches!(termination.exit_code, 0 | 143)
            && finished.duration_since(started).as_secs() < SHORT_RUN_SECONDS
            && view.now().duration_since(finished).as_secs() < RECENT_SECONDS
    });
    if has_crashed || member.has_lost_its_data() || !was_stopped_recently {
        return None;
    }
    let mut finding = explain_stops(view, member, process, facts)?;
    finding.cause += "; these stops leave the data intact";
    let exit_code = termination.exit_code;
    let state = format!("{restarts} restarts, last exit code {exit_code}");
    Some(finding.with_evidence(evidence_source(process), state))
}

/// Tries the reasons for the kubelet's stops, from the most to the least certain. Returns `None` if
/// the stops are only a symptom, or if no reason is found and the member is healthy again.
fn explain_stops(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    process: &ProcessObservation,
    facts: Option<&KubeletFacts>,
) -> Option<Finding> {
    let search_journal = |words: &str| {
        let command = format!("journalctl --unit kubelet --since -15min --grep {words}");
        planner::Command::read(view.commands().on_member(member.observed, &command))
    };
    let drivers = facts.and_then(|facts| facts.kubelet_driver.zip(facts.runtime_driver));
    let finding = if let Some((kubelet, runtime)) = drivers.filter(|(a, b)| a != b) {
        let cause = format!("the kubelet uses {kubelet} and containerd uses {runtime}");
        let finding = CGROUPS.finding(member.subject(), cause);
        finding.with_script(
            view.effects(planner::Effect::Cure, [member]),
            [view.set_cgroup_driver(member, kubelet)],
        )
    } else if let Some(port) = facts.and_then(|facts| unserved_port(process, facts)) {
        let cause = format!("the probe connects to port {port}, on which etcd does not listen");
        PROBE.finding(member.subject(), cause).with_remedy(format!(
            "Set --listen-metrics-urls=http://127.0.0.1:{port} in the pod's manifest. The kubelet \
             then creates the pod again."
        ))
    } else if !view.quorum_holds() && view.quorum.voters > 1 {
        // Without a quorum, every member's probes fail, so the stops are only a symptom.
        return None;
    } else if let Some(event) = failed_probe(process) {
        let cause = "a liveness or startup probe keeps failing";
        let finding = PROBE.finding(member.subject(), cause);
        finding.with_evidence(evidence_source(process), event)
    } else if facts.is_some_and(|facts| facts.has_kept_sandbox) {
        let cause =
            "only the container has exited, as it does after a failed liveness or startup probe";
        PROBE
            .finding(member.subject(), cause)
            // etcd also exits with 0 by itself, if a forced peer tells it that it was removed.
            .with_title("etcd exited repeatedly, possibly because a probe fails")
            .with_command(search_journal("'[Pp]robe'"))
    } else if member.health.is_healthy() {
        return None;
    } else {
        let cause = "etcd receives SIGTERM and exits without an error";
        let finding = STOPPED.finding(member.subject(), cause);
        match facts {
            Some(_) => finding.with_command(search_journal("etcd")),
            None => finding
                .with_remedy(
                    "Check the node over ssh, which compares the cgroup drivers and the probes.",
                )
                .with_command(view.commands().health_over_ssh()),
        }
    };
    Some(finding)
}

/// Returns a probe's port on which etcd is not configured to listen. `None` if no listen URL is known.
fn unserved_port(process: &ProcessObservation, facts: &KubeletFacts) -> Option<u16> {
    let flags = [
        "listen-metrics-urls",
        "listen-client-urls",
        "listen-client-http-urls",
    ];
    let urls = Vec::from_iter(flags.iter().flat_map(|flag| process.config.urls(flag)));
    let is_served = |port: &u16| {
        let mut urls = urls.iter();
        urls.any(|url| url.trim_end_matches('/').ends_with(&format!(":{port}")))
    };
    let mut ports = facts.probe_ports.iter().copied();
    ports.find(|port| !urls.is_empty() && !is_served(port))
}

fn failed_probe(process: &ProcessObservation) -> Option<&str> {
    let events = &process.pod.as_ref()?.events;
    let mut messages = events.iter().map(|event| event.message.as_str());
    let kinds = ["Liveness probe failed", "Startup probe failed"];
    messages.rfind(|message| kinds.iter().any(|kind| message.starts_with(kind)))
}
