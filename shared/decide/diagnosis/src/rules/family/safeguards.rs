// SPDX-License-Identifier: Apache-2.0

//! Reports missing precautions: etcd's corruption check, and a container's restart policy.

use model::ProcessState;
use model::releases::flag_removed_in;
use planner::Need;

use super::process;
use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Family, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "safeguards",
    rules: &[CORRUPTION_CHECKS, RESTART_POLICY],
    check,
};

const CORRUPTION_CHECKS: Rule = Rule {
    id: "corruption-checks-off",
    title: "the initial corruption check is disabled",
    severity: Severity::Info,
    rank: rank::INDEPENDENT,
    condition: "a running member enables neither the initial corruption check nor the \
                InitialCorruptCheck feature gate in its flags or environment",
    authority: "etcd data corruption guide",
    meaning: "With the check, a member with inconsistent data refuses to start.",
    need: Need::Attention,
    remedy: "Add --experimental-initial-corrupt-check=true (3.4, 3.5) or \
             --feature-gates=InitialCorruptCheck=true (3.6 and later).",
    reference: "https://etcd.io/docs/latest/op-guide/data_corruption/",
};
const RESTART_POLICY: Rule = Rule {
    id: "restart-policy",
    title: "etcd does not restart automatically",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the restart policy of a running member's container is no (info if it is on-failure, or \
                if a systemd unit starts the container)",
    authority: "Docker; RKE1 uses always",
    meaning: "After a reboot this member stays down, unless a service starts it.",
    need: Need::Attention,
    remedy: "Set the restart policy. This does not restart the container.",
    reference: "https://docs.docker.com/engine/containers/start-containers-automatically/",
};

const CORRUPTION_CHECK_FLAGS: &[&str] = &[
    "experimental-initial-corrupt-check",
    "initial-corrupt-check",
];

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let mut members_without_check = Vec::new();
    for (_, member) in view.listed() {
        let Some(etcd_process) = &member.observed.process else {
            continue;
        };
        let config = &etcd_process.config;
        // A configuration file may not have been read, and could enable the check.
        let has_all_settings = config.config_file.is_none() && !config.flags.is_empty();
        let has_feature_gate = config
            .get("feature-gates")
            .is_some_and(|gates| gates.contains("InitialCorruptCheck=true"));
        // etcd ignores the variable of a flag that it no longer has.
        let is_removed = |flag| {
            let versions = flag_removed_in(flag).zip(member.observed.version());
            versions.is_some_and(|(removed, running)| running >= removed)
        };
        let mut flags = CORRUPTION_CHECK_FLAGS.iter();
        let has_flag = flags.any(|it| config.is_true(it) && !is_removed(it));
        if has_all_settings && !has_feature_gate && !has_flag {
            members_without_check.push(member.label());
        }
        // An unknown policy is treated as "always", so that it is not reported.
        let policy = etcd_process.restart_policy.as_deref().unwrap_or("always");
        // Skip the kubelet's containers, because the kubelet restarts them itself. If they had a restart
        // policy, Docker would also restart the old ones.
        if etcd_process.is_plain_container()
            && etcd_process.state == ProcessState::Running
            && !matches!(policy, "always" | "unless-stopped")
        {
            let policy = if policy.is_empty() { "no" } else { policy };
            let cause = format!("its container has the restart policy {policy:?}");
            let evidence = format!("restart policy {policy}");
            let has_unit = member.host().is_some_and(|host| host.unit.is_some());
            let severity = if policy == "no" && !has_unit {
                Severity::Warning
            } else {
                Severity::Info
            };
            let finding = RESTART_POLICY
                .finding(member.subject(), cause)
                .with_severity(severity)
                .with_evidence(process::evidence_source(etcd_process), evidence)
                .with_script([], [view.commands().restart_always_command(etcd_process)]);
            findings.push(finding);
        }
    }
    if !members_without_check.is_empty() {
        let cause = "a member with inconsistent data would start and serve it";
        let finding = CORRUPTION_CHECKS
            .finding(Subject::Cluster, cause)
            .with_evidence("flags of the processes", members_without_check.join(", "));
        findings.push(finding);
    }
}
