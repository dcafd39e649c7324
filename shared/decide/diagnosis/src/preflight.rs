// SPDX-License-Identifier: Apache-2.0

//! Decides whether a node may be rebooted: its members must start again, and the others must keep the quorum.

use derive_more::Display;
use etcd_files::StartCheck;
use model::{Basis, Break, MemberId, MemberObservation, NodeCheck, Observation};
use planner::{Hazard, Refusal, RefusalId, StartSafety};
use serde::Serialize;

use crate::report::{Assessment, Finding, Severity, Verdict};
use crate::rules::assess;
use crate::rules::family::{dormant, manifests};
use crate::upgrade::UpgradeReport;
use crate::view::{ClusterView, MemberView};

/// What was read about a member's next start.
#[derive(Clone, Debug, Default)]
pub struct NextStart {
    pub breaks: Vec<Break>,
    pub unchecked: Vec<Unchecked>,
    /// `None` if its files were not read.
    pub files: Option<StartCheck>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Display)]
#[display("{part} ({reason})")]
pub struct Unchecked {
    pub part: Part,
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Display)]
#[serde(rename_all = "kebab-case")]
pub enum Part {
    /// Whatever the other results do not cover.
    #[display("the next start")]
    Everything,
    #[display("the boot")]
    Boot,
    #[display("the definition")]
    Definition,
    #[display("the kubelet")]
    Kubelet,
    #[display("the container runtime")]
    Runtime,
    #[display("the program and its settings")]
    Settings,
    #[display("the address")]
    Address,
    #[display("the permissions")]
    Permissions,
    #[display("the files")]
    Files,
    #[display("the disk's errors")]
    Disk,
}

/// From the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Display)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    #[display("would start")]
    WouldStart,
    #[display("unknown")]
    Unknown,
    /// The start depends on something that cannot be tried, such as a registry.
    #[display("might not start")]
    MightNotStart,
    #[display("would not start")]
    WouldNotStart,
}

#[derive(Clone, Debug, Serialize)]
pub struct Forecast {
    pub schema: &'static str,
    /// It has the meaning of the health check's exit codes: `healthy` if each node may be rebooted.
    pub verdict: Verdict,
    pub summary: String,
    pub nodes: Vec<NodeForecast>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradeReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<crate::backup::BackupReport>,
}

#[derive(Clone, Debug, Serialize)]
pub struct NodeForecast {
    pub name: String,
    pub verdict: Verdict,
    pub members: Vec<MemberForecast>,
    /// Why the cluster cannot do without this node now.
    pub refusal: Option<Refusal>,
}

#[derive(Clone, Debug, Serialize)]
pub struct MemberForecast {
    pub name: String,
    pub id: MemberId,
    pub outcome: Outcome,
    pub causes: Vec<Finding>,
    pub unchecked: Vec<Unchecked>,
}

/// The name of the machine whose reboot stops this member.
pub fn node_of(member: &MemberObservation) -> &str {
    let process = member.process.as_ref();
    let seen_on = process
        .filter(|it| it.pod.is_none())
        .map(|it| it.seen_on.as_str())
        .filter(|it| !it.is_empty());
    let peer_host = || model::url::host(member.listed.as_ref()?.peer_urls.first()?);
    process
        .and_then(|it| it.node.as_deref())
        .or(member.node.as_ref().map(|it| it.name.as_str()))
        .or(seen_on.map(|it| it.trim_prefix("ssh://")))
        .or_else(peer_host)
        .unwrap_or(&member.label)
}

/// Judges the nodes of the members that were examined. Also returns the assessment of the cluster with their faults.
pub fn forecast(
    mut observation: Observation,
    examined: &[(MemberId, NextStart)],
) -> (Forecast, Assessment) {
    for (id, next) in examined {
        let member = observation
            .members
            .iter_mut()
            .find(|it| it.listed.is_some() && it.id() == Some(*id));
        if let Some(process) = member.and_then(|it| it.process.as_mut()) {
            // The deeper check has the better evidence, so its faults come first.
            process
                .setup
                .start_chain
                .dormant
                .splice(..0, next.breaks.iter().cloned());
        }
    }
    let assessment = assess(observation);
    let view = ClusterView::new(&assessment.observation);
    let mut groups: Vec<Vec<(&MemberView<'_>, &NextStart)>> = Vec::new();
    for (member, next) in examined
        .iter()
        .filter_map(|(id, next)| Some((view.member(*id)?, next)))
    {
        match groups
            .iter_mut()
            .find(|it| node_of(it[0].0.observed) == node_of(member.observed))
        {
            Some(group) => group.push((member, next)),
            None => groups.push(vec![(member, next)]),
        }
    }
    let nodes = Vec::from_iter(
        groups
            .iter()
            .map(|group| of_node(&view, &assessment, group)),
    );
    let verdict = match assessment.verdict {
        verdict @ Verdict::QuorumLost => verdict,
        _ => worst(nodes.iter().map(|it| it.verdict)).unwrap_or(Verdict::Unknown),
    };
    let forecast = Forecast {
        schema: "kubectl-etcd/preflight/v1",
        summary: summary(&nodes).unwrap_or_else(|| assessment.summary.clone()),
        verdict,
        nodes,
        upgrade: None,
        backup: None,
    };
    (forecast, assessment)
}

/// A known fault says more than a part that was not checked.
pub fn worst(verdicts: impl IntoIterator<Item = Verdict>) -> Option<Verdict> {
    verdicts
        .into_iter()
        .max_by_key(|it| (*it != Verdict::Healthy, *it != Verdict::Unknown, *it))
}

fn of_node(
    view: &ClusterView<'_>,
    assessment: &Assessment,
    group: &[(&MemberView<'_>, &NextStart)],
) -> NodeForecast {
    let members = Vec::from_iter(
        group
            .iter()
            .map(|(member, next)| of_member(view, assessment, member, next)),
    );
    let refusal = view
        .absence_refusal(&Vec::from_iter(group.iter().map(|(member, _)| *member)))
        .or_else(|| unfinished_run(view));
    let of_quorum = match refusal.as_ref().map(|it| it.id) {
        None => Verdict::Healthy,
        Some(_) if matches!(assessment.verdict, Verdict::QuorumLost | Verdict::Unknown) => {
            assessment.verdict
        }
        Some(RefusalId::SingleMember) => Verdict::Warning,
        Some(_) => Verdict::Degraded,
    };
    let of_members = members.iter().map(|it| match it.outcome {
        Outcome::WouldStart => Verdict::Healthy,
        Outcome::Unknown => Verdict::Unknown,
        Outcome::MightNotStart => Verdict::Warning,
        Outcome::WouldNotStart => Verdict::Degraded,
    });
    NodeForecast {
        name: node_of(group[0].0.observed).to_owned(),
        verdict: worst(of_members.chain([of_quorum])).unwrap_or(of_quorum),
        members,
        refusal,
    }
}

/// An operation may stop another member at any moment.
fn unfinished_run(view: &ClusterView<'_>) -> Option<Refusal> {
    let mut locks = view
        .members
        .iter()
        .filter_map(MemberView::host)
        .flat_map(|it| it.other_run.iter().chain(&it.recovery_run));
    let run = view
        .observation
        .unfinished_runs
        .first()
        .map(|it| &it.id)
        .or(locks.next())?;
    let refusal = Refusal::new(
        RefusalId::AnotherReplace,
        format!("run {run} is not finished"),
        "Finish that run first.",
    );
    Some(refusal.with_commands([view.commands().health_command()]))
}

fn of_member(
    view: &ClusterView<'_>,
    assessment: &Assessment,
    member: &MemberView<'_>,
    next: &NextStart,
) -> MemberForecast {
    let (breaks, mut unchecked) = (member.dormant_breaks(), next.unchecked.clone());
    for failure in member.start_chain().iter().flat_map(|it| &it.unchecked) {
        let part = match failure.check {
            NodeCheck::Supervisor => Part::Definition,
            NodeCheck::Mounts => Part::Boot,
            NodeCheck::KernelLog => Part::Disk,
            // The member starts on the directory that it runs on, whatever the others hold.
            NodeCheck::OtherData => continue,
        };
        let reason = failure.reason.clone();
        base::list::add_new(&mut unchecked, [Unchecked { part, reason }]);
    }
    let mut causes = Vec::from_iter(
        breaks
            .iter()
            .map(|found| dormant::finding(view, member, found)),
    );
    let mut outcome = Outcome::WouldStart;
    for found in &breaks {
        // etcd may start on damaged files, but not as the member that it was.
        let is_certain =
            found.basis == Basis::Current || found.fault == model::StartFault::FilesDamaged;
        outcome = outcome.max(if is_certain {
            Outcome::WouldNotStart
        } else {
            Outcome::MightNotStart
        });
    }

    // The health check has a finding for each of these.
    let hazard = view.start_safety(member).hazard();
    let is_own = |it: &&Finding| {
        it.subject == member.subject()
            && it.severity > Severity::Info
            && causes.iter().all(|cause| cause.id != it.id)
    };
    let own = Vec::from_iter(assessment.findings.iter().filter(is_own));
    let is_about_start = |it: &Finding| {
        manifests::FAMILY.rules.iter().any(|rule| it.id == rule.id)
            || (hazard == Some(Hazard::ForceFlag) && it.id == "force-new-cluster-left")
    };
    // etcd may start on a copy of its database, or rebuild it from its log.
    let is_displaced = hazard == Some(Hazard::Displaced);
    let is_broken = (hazard.is_some() && !is_displaced)
        || member.start_break().is_some()
        || next.files.as_ref().is_some_and(|it| !it.damage.is_empty());
    let is_healthy = member.health.is_healthy();
    for finding in own {
        if is_about_start(finding)
            || (finding.severity >= Severity::Degraded
                && (is_broken || is_displaced || !is_healthy))
        {
            outcome = outcome.max(if is_broken {
                Outcome::WouldNotStart
            } else if is_healthy {
                Outcome::MightNotStart
            } else {
                Outcome::Unknown
            });
            causes.push(finding.clone());
        }
    }
    if is_broken {
        outcome = Outcome::WouldNotStart;
    } else if is_displaced {
        outcome = outcome.max(Outcome::MightNotStart);
    } else if !is_healthy {
        let reason =
            "it is not healthy now, so only a start would show whether it works".to_owned();
        unchecked.push(Unchecked {
            part: Part::Everything,
            reason,
        });
    } else if let StartSafety::Unknown { doubt } = view.start_safety(member)
        && unchecked.is_empty()
    {
        unchecked.push(Unchecked {
            part: Part::Definition,
            reason: doubt.to_string(),
        });
    }
    if !unchecked.is_empty() {
        outcome = outcome.max(Outcome::Unknown);
    }
    MemberForecast {
        name: member.label().to_owned(),
        id: member.id(),
        outcome,
        causes,
        unchecked,
    }
}

fn summary(nodes: &[NodeForecast]) -> Option<String> {
    let members = || nodes.iter().flat_map(|it| &it.members);
    let outcome = members().map(|it| it.outcome).max()?;
    let worst = Vec::from_iter(members().filter(|it| it.outcome == outcome));
    let names = Vec::from_iter(worst.iter().map(|it| it.name.as_str())).join(", ");
    let refused = nodes
        .iter()
        .find_map(|node| Some((&node.name, node.refusal.as_ref()?)));
    Some(match (outcome, refused, nodes) {
        (Outcome::MightNotStart | Outcome::WouldNotStart, ..) => {
            let cause = worst[0].causes.first().map(|it| format!(": {}", it.title));
            format!("{names} {outcome} again{}", cause.unwrap_or_default())
        }
        (_, Some((node, refusal)), _) => format!(
            "the cluster cannot do without {node} now: {}",
            refusal.sentence
        ),
        (Outcome::Unknown, ..) => format!("it is unknown whether {names} would start again"),
        (_, _, [node]) => format!(
            "{} may be rebooted: {names} would start again, and the other members keep the quorum",
            node.name
        ),
        _ => "each node may be rebooted, one at a time: every member would start again".to_owned(),
    })
}
