// SPDX-License-Identifier: Apache-2.0

//! Rules for the RKE2, k3s or Talos server that manages a member.

use base::plugin::Plugin;
use planner::Need;

use super::{alarms, consistency, kubelet, kubernetes, process, quorum_loss};
use crate::report::{Finding, Severity, Subject};
use crate::rules::outage::hide_symptoms;
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "servers",
    rules: &[FAILING, NEEDS_NODE, NEEDS_TALOSCTL, NOT_JOINED],
    check,
};

const FAILING: Rule = Rule {
    id: "server-not-running",
    title: "etcd runs, but its RKE2 server does not",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "RKE2's unit is stopped or keeps failing, and its etcd pod has outlived it",
    authority: "systemd",
    meaning: "The node has no kubelet, so nothing restarts etcd or the API server.",
    need: Need::Attention,
    remedy: "Read its journal, correct the cause, and start the unit.",
    reference: "docs/guides/services.md",
};

const NEEDS_NODE: Rule = Rule {
    id: "access-needs-node",
    title: "a kubeconfig alone does not reach the etcd of k3s",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "only the Kubernetes API of a k3s cluster was reached",
    authority: "k3s",
    meaning: "k3s embeds etcd, so there is no pod to ask. This says nothing about the members.",
    need: Need::Attention,
    remedy: "This command reads the certificates with a temporary pod on one server. To create no \
             pod, use `--ssh USER@SERVER` instead.",
    reference: "docs/guides/services.md",
};

const NEEDS_TALOSCTL: Rule = Rule {
    id: "access-needs-talosctl",
    title: "a kubeconfig does not reach the etcd of Talos",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "only the Kubernetes API of a Talos cluster was reached",
    authority: "Talos",
    meaning: "Talos runs etcd outside Kubernetes, and has no ssh. This says nothing about the members.",
    need: Need::Attention,
    remedy: "Check the cluster through talosctl. This command uses the talosconfig that talosctl would.",
    reference: "docs/guides/talos.md",
};

const NOT_JOINED: Rule = Rule {
    id: "join-stuck",
    title: "the node has not joined etcd",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a Talos node has no etcd data, and its etcd has not been started",
    authority: "Talos",
    meaning: "Talos adds the node as a learner, and tries again until that succeeds.",
    need: Need::Attention,
    remedy: "Correct the cause, which the node's kernel log shows. Do not bootstrap a node while any has etcd's data.",
    reference: "docs/guides/talos.md",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    findings.extend(view.members.iter().filter_map(|it| failing_unit(view, it)));
}

/// Replaces what only follows from a join that Talos has not finished.
pub(crate) fn merge_stuck_joins(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in &view.members {
        let is_empty = member
            .host()
            .and_then(|it| it.storage.as_ref())
            .is_some_and(|it| it.is_empty);
        let Some(process) = member.observed.process.as_ref().filter(|it| {
            is_empty
                && it.kind == model::ProcessKind::TalosService
                && it.state != model::ProcessState::Running
        }) else {
            continue;
        };
        let (commands, reason) = (view.commands(), process.error.as_deref());
        let cause = reason.map_or("Talos is still trying".to_owned(), |it| {
            format!("Talos reports: {it}")
        });
        let mut finding = NOT_JOINED.finding(member.subject(), cause).with_evidence(
            format!("service etcd on {}", process.seen_on),
            &process.state_text,
        );
        finding = match member.listed() {
            // Talos removes an old entry by its name, which one that never started does not have.
            Some(entry) if !entry.is_started() && view.observation.has_current_list() => finding
                .with_remedy(
                    "Remove the entry that never started, because it has the node's address.",
                )
                .with_commands(view.voters().find(|it| it.health.is_healthy()).map(|peer| {
                    commands
                        .etcdctl_command(peer.observed, &format!("member remove {}", entry.id))
                        .into()
                })),
            _ if process.state == model::ProcessState::Exited && view.may_start_members() => {
                finding
                    .with_remedy("Talos has given up. A reboot makes it try again.")
                    .with_commands(commands.start_unit_command(process).map(Into::into))
            }
            _ => finding.with_command(planner::Command::read(
                commands.talosctl(&process.seen_on, "dmesg"),
            )),
        };
        findings.retain(|it| it.subject != member.subject());
        findings.push(finding);
    }
}

fn failing_unit(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let process = member.observed.process.as_ref()?;
    let unit = process.setup.failing_unit.as_ref()?;
    let journal = base::shell::join(["journalctl", "--lines", "100", "--unit", &unit.name]);
    let mut finding = FAILING
        .finding(member.subject(), "the unit is stopped or keeps failing")
        .with_evidence(
            format!("{} on {}", unit.name, process.seen_on),
            &unit.state_text,
        )
        .with_command(planner::Command::read(
            view.commands().on_member(member.observed, &journal),
        ));
    if let Some(signature) = unit
        .signature
        .as_ref()
        .and_then(|id| etcd_logs::catalogue().ok()?.get(id))
    {
        finding.cause = format!(
            "its journal reports that {} ({})",
            signature.title, signature.id
        );
        finding.remedy.text = match signature.needs_new_data() {
            true => "That does not prove damage, because RKE2 reads a copy that it made while etcd was writing \
                     (rke2#9785). Save a snapshot, and then restart the member.".to_owned(),
            false => signature.remedy.clone(),
        };
        if signature.needs_new_data() {
            finding = finding
                .with_command(view.commands().snapshot_command())
                .with_commands(view.restart_command(member));
        }
    }
    Some(finding)
}

/// Replaces what only follows from the missing access with what the API server knows.
pub(crate) fn merge_missing_access(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    if !view.sees_only_api() {
        return;
    }
    findings.retain(|it| matches!(it.subject, Subject::Node { .. }));
    if !view.observation.owner(model::Distribution::has_shell) {
        let cause = "the API server responds, but etcd's certificates are only on the machines";
        let finding = NEEDS_TALOSCTL.finding(Subject::Access, cause);
        return findings.push(finding.with_command(view.commands().health_over_ssh()));
    }
    let mut finding = NEEDS_NODE.finding(
        Subject::Access,
        "the API server responds, but etcd's certificates are only on the servers",
    );
    for node in view.observation.kubernetes.iter().flat_map(|it| &it.nodes) {
        let condition = node.etcd_condition.as_deref().unwrap_or("not set");
        finding = finding.with_evidence(
            format!("node {}", node.name),
            format!("EtcdIsVoter is {condition}"),
        );
    }
    let flags = view.commands().flags_switched_to("--via api-helper");
    findings.push(finding.with_command(planner::Command::check(
        Plugin::Health.line_with("", &flags),
    )));
}

/// Reports a full database as the cause of the servers' restarts.
pub(crate) fn merge_full_database(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let Some((restarted, remedy)) = view.larger_quota_plan() else {
        return;
    };
    let cause = "the database reached the quota, and the servers keep restarting etcd until it accepts writes";
    let mut finding = alarms::NOSPACE
        .finding(Subject::Cluster, cause)
        .with_rank(rank::ROOT);
    finding.remedy = remedy;
    for member in &restarted {
        if let Some(text) = member.full_database_evidence() {
            finding = finding.with_evidence(member.label(), text);
        }
    }
    findings.retain(|it| it.id != alarms::NOSPACE.id);
    findings.push(finding);
    // The last three are log signatures.
    let symptoms = [
        quorum_loss::LOST.id,
        consistency::NO_LEADER.id,
        kubernetes::API_DOWN.id,
        FAILING.id,
        process::RESTARTED.id,
        kubelet::STOPPED.id,
        kubelet::PROBE.id,
        "unlisted-fatal",
        "alarm-raised",
        "lease-lost",
    ];
    hide_symptoms(
        findings,
        |it| it.id == alarms::NOSPACE.id,
        |it| {
            let is_restarted = restarted
                .iter()
                .any(|member| member.subject() == it.subject);
            let is_known = symptoms.contains(&it.id.as_str());
            (it.subject == Subject::Cluster && is_known)
                || (is_restarted && (is_known || (rank::SYMPTOM..rank::CAUSE).contains(&it.rank)))
        },
    );
}
