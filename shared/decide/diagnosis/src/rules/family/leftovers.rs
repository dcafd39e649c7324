// SPDX-License-Identifier: Apache-2.0

//! Rules for flags that were meant for one start and do harm at the next.

use planner::script::chain_if_any;
use planner::{Effect, Need};

use super::process;
use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, Family, MemberView, Rule, parse_initial_cluster, rank};

pub(crate) const FAMILY: Family = Family {
    name: "left-over flags",
    rules: &[FORCE_NEW, DISCOVERY, COMPOSE_DUPLICATE],
    check,
};

pub(crate) const FORCE_NEW: Rule = Rule {
    id: "force-new-cluster-left",
    title: "force-new-cluster is still set",
    severity: Severity::Critical,
    rank: rank::INDEPENDENT,
    condition: "force-new-cluster is set in a member's flags or environment, and the cluster has \
                several members; the severity is degraded if that member is already unhealthy",
    authority: "observed on 3.4.23",
    meaning: "At its next restart this member removes all others from the cluster, and they exit.",
    need: Need::Settings,
    remedy: "Do not restart this member until you have removed the flag from its container, unit \
             or manifest.",
    reference: "https://etcd.io/docs/latest/op-guide/recovery/",
};
const DISCOVERY: Rule = Rule {
    id: "discovery-left",
    title: "a discovery flag is still set",
    severity: Severity::Info,
    rank: rank::INDEPENDENT,
    condition: "discovery, discovery-srv or discovery-token is set in a member's flags or \
                environment",
    authority: "etcd clustering guide",
    meaning: "With an empty data directory, the member would use discovery instead of joining.",
    need: Need::Attention,
    remedy: "Remove the flag the next time you change the member's configuration.",
    reference: "https://etcd.io/docs/latest/op-guide/clustering/",
};

const COMPOSE_DUPLICATE: Rule = Rule {
    id: "compose-duplicate",
    title: "a replaced container is still in its Compose project",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a member is healthy, and the container that it had before a repair has Compose labels",
    authority: "kubectl-etcd",
    meaning: "Docker cannot remove a label, so Compose sees two containers for one service.",
    need: Need::Attention,
    remedy: "Remove the old container before you use Compose again. That deletes its log and any \
             old data outside its volumes.",
    reference: "docs/reference/access.md",
};

const DISCOVERY_FLAGS: &[&str] = &[
    "discovery",
    "discovery-srv",
    "discovery-token",
    "discovery-endpoints",
    "discovery-config",
];

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for (_, member) in view.listed() {
        let Some(etcd_process) = &member.observed.process else {
            continue;
        };
        let duplicates = &etcd_process.setup.compose_duplicates;
        // A rollback of an unfinished run needs the old container.
        if !duplicates.is_empty()
            && member.health.is_healthy()
            && view.observation.unfinished_runs.is_empty()
        {
            let names = base::shell::join(duplicates.iter().map(String::as_str));
            let remove = view
                .commands()
                .docker_command(etcd_process, &format!("rm {names}"));
            findings.push(
                COMPOSE_DUPLICATE
                    .finding(
                        member.subject(),
                        "Compose could start both containers, or keep only the old one",
                    )
                    .with_evidence("containers", names)
                    .with_script([], [remove]),
            );
        }
        let source = format!("settings of {}", process::evidence_source(etcd_process));
        if etcd_process.config.is_true("force-new-cluster") {
            let cause = "its next restart would remove all other members";
            let finding = FORCE_NEW
                .finding(member.subject(), cause)
                .with_evidence(&source, "force-new-cluster is true")
                .with_remedy(format!(
                    "{} Then run the check again.",
                    member.force_flag_repair()
                ));
            // The flag blocks a recovery, and the replacement of a service. Other replacements remove it.
            let blocks_repair = !view.may_start_members()
                || (view.is_plain_service(member) && !member.health.is_healthy());
            let finding = if blocks_repair {
                finding
            } else {
                finding.needing(Need::DataChoice)
            };
            findings.push(if view.quorum.voters <= 1 {
                // A sole voter has no other voter left to remove, but it may have removed them already.
                forced_restart_finding(view, member, &source)
                    .unwrap_or_else(|| finding.with_severity(Severity::Warning))
            } else if member.health.is_healthy() {
                finding.with_severity(Severity::Critical)
            } else {
                finding.with_severity(Severity::Degraded)
            });
        }
        for flag in DISCOVERY_FLAGS {
            if etcd_process.config.get(flag).is_some_and(|v| !v.is_empty()) {
                let cause = "the flag takes effect if the data directory is empty";
                let finding = DISCOVERY.finding(member.subject(), cause);
                findings.push(finding.with_evidence(&source, format!("--{flag} is set")));
            }
        }
    }
}

/// Reports that `force-new-cluster` has taken effect: the list has one member, although the
/// settings or other processes name more.
fn forced_restart_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    source: &str,
) -> Option<Finding> {
    let process = member.observed.process.as_ref()?;
    let initial_cluster = process.config.get("initial-cluster");
    let initial_size = initial_cluster.map_or(0, |list| parse_initial_cluster(list).len());
    let unlisted: Vec<_> = view
        .members
        .iter()
        .filter(|m| m.listed().is_none() && m.observed.process.is_some())
        .map(|m| m.label())
        .collect();
    // A member that is down may have been stopped to keep the others' data, so advise no restart.
    if member.is_down() || (initial_size <= 1 && unlisted.is_empty()) {
        return None;
    }
    let cause = "it restarted with the flag, which removed all other members";
    let mut finding = FORCE_NEW
        .finding(member.subject(), cause)
        .with_title("force-new-cluster reduced the cluster to one member")
        .needing(Need::DataChoice)
        .with_remedy(format!(
            "If the forced start was a mistake, stop this member and check again. Otherwise, remove the \
             flag from {}, if it is still there, and restart it.",
            member.place_of("force-new-cluster")
        ))
        .then("Keep every data directory, because it can hold acknowledged writes that this member lacks. \
               The next repair compares them, and asks which data to keep.")
        .with_evidence(source, "force-new-cluster is true")
        .with_evidence("member list", "1 voting member");
    if initial_size > 1 {
        let evidence = format!("--initial-cluster names {initial_size} members");
        finding = finding.with_evidence(source, evidence);
    }
    if !unlisted.is_empty() {
        finding = finding.with_evidence("unlisted processes", unlisted.join(", "));
    }
    let restart = chain_if_any(view.restart_lines(member));
    let next_check = view.commands().health_command();
    Some(
        finding
            .with_script(view.effects(Effect::Start, [member]), restart)
            .with_command(next_check),
    )
}

impl MemberView<'_> {
    /// Names the member's settings, with the lines that set `flag` if they are known.
    pub(crate) fn place_of(&self, flag: &str) -> String {
        let settings = format!("the settings of {}", self.label());
        match (
            self.host().and_then(|host| host.setting_places.get(flag)),
            &self.observed.process,
        ) {
            (Some(places), _) => format!(
                "{settings} ({})",
                Vec::from_iter(places.iter().map(ToString::to_string)).join(" and ")
            ),
            (None, Some(etcd)) => format!("{settings} ({})", process::evidence_source(etcd)),
            (None, None) => settings,
        }
    }

    pub(crate) fn force_flag_repair(&self) -> String {
        format!(
            "Remove force-new-cluster from {}, or its next start removes all other members.",
            self.place_of("force-new-cluster")
        )
    }
}
