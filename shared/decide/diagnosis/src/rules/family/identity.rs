// SPDX-License-Identifier: Apache-2.0

//! Rules for members that respond with unexpected ids, and clusters that split or were bootstrapped again.
//! A member's findings merge into the one with the highest [`rank`]. Offsets order the rules of one level.

use base::human::pluralize;
use etcd_logs::Finding as LogFinding;
use model::{ClusterId, ProcessState, ResponseHeader};
use planner::{Choice, Effect, Need};

use super::process;
use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Family, MemberView, Rule, bootstrap_ids, rank};
use crate::view::health::is_split_off;
use crate::view::labels;

pub(crate) const FAMILY: Family = Family {
    name: "identity",
    rules: &[
        FOREIGN_CLUSTER,
        CLUSTER_ID_MISMATCH,
        WRONG_MEMBER,
        CLUSTER_REPLACED,
        SEVERAL_CLUSTERS,
        SPLIT,
        MAJORITY_STARTED_OVER,
    ],
    check,
};

pub(crate) const FOREIGN_CLUSTER: Rule = Rule {
    id: "foreign-cluster",
    title: "another cluster answers at the member's address",
    severity: Severity::Degraded,
    rank: rank::ROOT,
    condition: "a linearizable read succeeds, but its cluster id differs from that of the member \
                list",
    authority: "etcd response header",
    meaning: "The process formed its own cluster, after a snapshot was restored on this node alone, \
              or after a start with an empty data directory and --initial-cluster-state=new. \
              `etcdctl endpoint health` reports it as healthy, but its data differs.",
    need: Need::NodeRepair,
    remedy: "Replace the member, whose data is kept. Do not let clients write to it meanwhile.",
    reference: "https://etcd.io/docs/latest/op-guide/runtime-configuration/",
};
/// Shares its id with the log signature for the same problem.
pub(crate) const CLUSTER_ID_MISMATCH: Rule = Rule {
    id: "cluster-id-mismatch",
    title: "the member has a different cluster id",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 22,
    condition: "the member responds with a different cluster id, and that cluster has no quorum",
    authority: "etcd response header",
    meaning: "It started with an empty data directory and --initial-cluster-state=new, or with \
              another cluster's data. The other members ignore it.",
    need: Need::NodeRepair,
    remedy: "Replace the member. Its data is kept.",
    reference: "https://etcd.io/docs/latest/op-guide/runtime-configuration/",
};
const WRONG_MEMBER: Rule = Rule {
    id: "wrong-member",
    title: "another member answers at the member's address",
    severity: Severity::Degraded,
    rank: rank::ROOT - 1,
    condition: "the member id in the response header differs from the one in the member list",
    authority: "etcd response header",
    meaning: "An address moved, two members share a client URL, or a load balancer is in between.",
    need: Need::NodeRepair,
    remedy: "Compare the listed client URLs with the node addresses. Correct \
             --advertise-client-urls and restart that member.",
    reference: "https://etcd.io/docs/latest/op-guide/runtime-configuration/",
};

pub(crate) const CLUSTER_REPLACED: Rule = Rule {
    id: "cluster-started-anew",
    title: "the cluster lacks the data that it had earlier",
    severity: Severity::Critical,
    rank: rank::ROOT - 3,
    condition: "an earlier check saw a higher revision or term at these addresses, another namespace \
                kube-system, or more members with other ids, and no recovery explains that",
    authority: "kubectl-etcd",
    meaning: "Members that start with empty or restored data directories form a cluster that looks \
              healthy. The data is on the members that do not answer, or only in a backup.",
    need: Need::DataChoice,
    remedy: "Stop this cluster without writing to it, and bring back the members that have the data, or \
             restore a backup. If the change was intended, delete this cluster's file in ~/.cache/kubectl-etcd/topology.",
    reference: "https://etcd.io/docs/latest/op-guide/recovery/",
};
pub(crate) const SEVERAL_CLUSTERS: Rule = Rule {
    id: "several-clusters",
    title: "the endpoints belong to more than one cluster",
    severity: Severity::Critical,
    rank: rank::ROOT - 3,
    condition: "an endpoint that is not in the member list has a different cluster id, or has the \
                same id with its own quorum and entirely different members",
    authority: "etcd response header",
    meaning: "The verdict describes only one of the clusters. The other may hold your data.",
    need: Need::DataChoice,
    remedy: "Check each cluster with `--endpoints` and compare revisions before you change \
             anything.",
    reference: "https://etcd.io/docs/latest/op-guide/runtime-configuration/",
};

pub(crate) const SPLIT: Rule = Rule {
    id: "split-cluster",
    title: "the cluster is split",
    severity: Severity::Critical,
    rank: rank::ROOT + 1,
    condition: "a member serves a single-member cluster under the same cluster id as members that \
                it does not list",
    authority: "etcd member lists",
    meaning: "A first member that restarts with an empty data directory gets its original member \
              id and cluster id again. It reports itself as healthy but has none of the data.",
    need: Need::DataChoice,
    remedy: "Stop the side that does not have your data, so that clients cannot use it. Keep the \
             data directories of both sides, and do not restart or replace the side that has the \
             data.",
    reference: "https://etcd.io/docs/latest/op-guide/recovery/",
};

pub(crate) const MAJORITY_STARTED_OVER: Rule = Rule {
    id: "majority-started-over",
    title: "the majority may have lost its data",
    severity: Severity::Critical,
    rank: rank::ROOT + 2,
    condition: "the cluster has a quorum, and a member of its initial configuration has never \
                joined it, or a member's revision is further ahead of a majority than lag explains",
    authority: "etcd member list and status",
    meaning: "A majority that starts with empty or restored data directories creates the cluster \
              again, with the same ids. The remaining member then has the only copy of the data.",
    need: Need::DataChoice,
    remedy: "Compare the members' files with the dry run. Do not start, \
             restart or replace this member, unless the cluster is new and this member has no data.",
    reference: "docs/guides/recover.md",
};

/// The id that etcd derives from its default peer URL and token.
const DEFAULT_CLUSTER_ID: ClusterId = ClusterId(0xcdf8_1819_4e3a_8c32);

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let Some(cluster) = view.observation.cluster_id else {
        return;
    };
    findings.extend(several_clusters(view, cluster));
    findings.extend(replaced_cluster(view));
    for (listed, member) in view.listed() {
        findings.extend(majority_started_over(view, member));
        let Some(header) = member.observed.header() else {
            continue;
        };
        if header.cluster_id != cluster {
            findings.push(other_cluster_finding(view, member, cluster, header));
        } else if is_split_off(view.observation, member.observed) {
            // A founder that is restored alone gets its first ids, even if it has been replaced since.
            findings.push(split_finding(view, member));
        } else if header.member_id != listed.id {
            let cause = "its client URL leads to another member of the same cluster";
            let evidence = format!(
                "member id {}, but the member list has {}",
                header.member_id, listed.id
            );
            let source = format!("response header of {}", member.endpoint());
            let finding = WRONG_MEMBER.finding(member.subject(), cause);
            findings.push(finding.with_evidence(source, evidence));
        }
    }
    findings.extend(possible_split(view));
}

impl ClusterView<'_> {
    pub(crate) fn has_replaced_larger_cluster(&self) -> bool {
        let earlier = self.observation.access.replaced_cluster.as_ref();
        earlier.is_some_and(|it| it.members > self.listed().count())
    }
}

/// Reports that the cache of an earlier run records another history at these addresses.
fn replaced_cluster(view: &ClusterView<'_>) -> Option<Finding> {
    let access = &view.observation.access;
    let note = access.replaced_cluster_note()?;
    let earlier = access.replaced_cluster.as_ref()?;
    let cause = "its members were wiped, or restored from older data";
    let mut finding = CLUSTER_REPLACED
        .finding(Subject::Cluster, cause)
        .with_evidence("cache", note)
        .with_remedy("Do not write to this cluster until you have decided.");
    let processes = view
        .responding_members()
        .flat_map(|it| &it.observed.process);
    let mut commands =
        Vec::from_iter(processes.filter_map(|it| Some(view.commands().stop_command(it)?.into())));
    let undo = if view.has_replaced_larger_cluster() {
        finding = finding.with_effects(view.effects(Effect::Stop, view.responding_members()));
        commands.push(view.recover_dry_run_command());
        let text = "If it was started by mistake, stop it, and compare the members' files. Name every node of the earlier cluster in the access flags.";
        Choice::new(text, commands)
    } else {
        let restore = view.recover_command_with(" --overwrite --snapshot BACKUP");
        Choice::new(
            "If its data was lost, restore your newest backup.",
            [restore],
        )
    };
    let files = earlier.cache_files.iter().map(String::as_str);
    let forget = base::shell::join(["rm"].into_iter().chain(files));
    let keep = "If the change was intended, forget the earlier cluster.";
    let commands = [forget.into(), view.commands().health_command()];
    Some(finding.with_choices([undo, Choice::new(keep, commands)]))
}

fn majority_started_over(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let cause = view.majority_data_loss_evidence(member)?;
    let revision = format!("revision {}", view.majority_revision().unwrap_or(0));
    let finding = MAJORITY_STARTED_OVER.finding(member.subject(), cause);
    let finding = finding.with_evidence("status of the majority", revision);
    // If both sides answer, offer a recovery from each. Otherwise only their files can be compared.
    let can_choose_data = member.answers_as_listed && view.histories().len() > 1;
    if can_choose_data {
        return Some(view.advise_histories(finding));
    }
    Some(finding.with_command(view.recover_dry_run_command()))
}

/// Reports a member that serves a cluster of one under this cluster's id. A replacement needs the
/// others' quorum, so it is advised only if they have one.
fn split_finding(view: &ClusterView<'_>, member: &MemberView<'_>) -> Finding {
    let (name, others) = (member.label(), labels(view.responding_members()));
    let (member_revision, cluster_revision) =
        (member.revision().unwrap_or(0), view.revision().unwrap_or(0));
    let cause = if member_revision > cluster_revision {
        format!("{name} runs as a separate cluster and has newer data than {others}")
    } else {
        format!("{name} runs as a separate cluster under the same id; the data is on {others}")
    };
    let member_state = format!("revision {member_revision}, lists only itself");
    let cluster_state = format!("revision {cluster_revision}");
    let finding = SPLIT
        .finding(member.subject(), cause)
        .with_evidence(format!("status of {name}"), member_state)
        .with_evidence(format!("status of {others}"), cluster_state);
    if !view.quorum_holds() {
        return finding;
    }
    view.advise_replacement(finding.with_remedy(FOREIGN_CLUSTER.remedy), member)
}

/// Warns if the founding member is the only voter, while former members still exist. Either the founder
/// restarted without its data and formed the cluster again, or the others were removed on purpose.
fn possible_split(view: &ClusterView<'_>) -> Option<Finding> {
    let founder = view.sole_bootstrap_member()?.label();
    let mut others = Vec::from_iter(&view.members);
    others.retain(|member| {
        view.is_former_member(member) && !member.has_logged_removal() && !member.has_no_data()
    });
    if others.is_empty() {
        return None;
    }
    let names = labels(others.clone());
    let cause = format!(
        "{founder} may have restarted with an empty data directory; in that case the data is on \
         {names}"
    );
    let evidence = format!("revision {}, does not list {names}", view.revision()?);
    let mut finding = SPLIT
        .finding(Subject::Cluster, cause)
        .with_title("the cluster may be split")
        .with_evidence(format!("status of {founder}"), evidence);
    // While the former members are stopped, no second group serves clients.
    let has_exited = |member: &MemberView<'_>| member.process_state() == ProcessState::Exited;
    if others.into_iter().all(has_exited) {
        finding.severity = Severity::Warning;
    }
    Some(finding)
}

fn several_clusters(view: &ClusterView<'_>, cluster: ClusterId) -> Option<Finding> {
    let outsiders: Vec<_> = view
        .members
        .iter()
        .filter(|m| is_unlisted_and_foreign(view, m))
        .filter_map(|m| m.observed.header().map(|h| (m, h)))
        .collect();
    let (_, outsider_header) = outsiders.first()?;
    let cause = if outsider_header.cluster_id == cluster {
        format!(
            "cluster {cluster} was split: separate groups of members accept writes under its id"
        )
    } else {
        format!(
            "this report is about cluster {cluster}, but cluster {} answers as well",
            outsider_header.cluster_id
        )
    };
    let mut finding = SEVERAL_CLUSTERS.finding(Subject::Cluster, cause);
    if let Some((member, _)) = outsiders
        .iter()
        .find(|(m, _)| view.runs_separate_cluster(m))
    {
        let remedy = format!(
            "Add {} to the cluster again. Its data is kept.",
            member.label()
        );
        finding = view.advise_replacement(finding.with_remedy(remedy), member);
    }
    for (member, header) in &outsiders {
        let member_count = member.observed.member_list.value().map_or(0, Vec::len);
        let source = format!("response header of {}", member.endpoint());
        let evidence = format!(
            "cluster id {}, revision {}, {} in its member list",
            header.cluster_id,
            header.revision,
            pluralize(member_count as u64, "member")
        );
        finding = finding.with_evidence(source, evidence);
    }
    Some(finding)
}

pub(super) fn is_unlisted_and_foreign(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    let cluster = member.observed.header().map(|header| header.cluster_id);
    member.listed().is_none()
        && cluster.is_some()
        && (cluster != view.observation.cluster_id || view.has_own_quorum(member))
}

/// Reports a listed member that answers with another cluster id, and explains that id if possible.
fn other_cluster_finding(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    expected: ClusterId,
    header: ResponseHeader,
) -> Finding {
    let has_quorum = member.observed.linearizable_read.value().is_some();
    let rule = if has_quorum {
        &FOREIGN_CLUSTER
    } else {
        &CLUSTER_ID_MISMATCH
    };
    let list = member.observed.member_list.value();
    let size = list.map(Vec::len).filter(|_| has_quorum);
    let mut cause = match size {
        Some(1) => "it formed a cluster of one member".to_owned(),
        Some(n) => format!("a different cluster of {n} members responds at its address"),
        None => "it was started as a member of another cluster".to_owned(),
    };
    if header.cluster_id == DEFAULT_CLUSTER_ID && view.may_be_restored(member) {
        cause.push_str("; it has the id that `snapshot restore` gives without `--initial-cluster`");
    } else if let Some(why) = explain_cluster_id(member, expected, header.cluster_id) {
        cause += &format!("; {why}");
    }
    let mut finding = rule.finding(member.subject(), cause).with_evidence(
        format!("response header of {}", member.endpoint()),
        format!(
            "cluster id {}, but the member list has {expected}",
            header.cluster_id
        ),
    );
    if let Some(process) = &member.observed.process
        && let Some(flags) = initial_cluster_flags(member)
    {
        let source = format!("flags of {}", process::evidence_source(process));
        finding = finding.with_evidence(source, flags);
    }
    view.advise_replacement(finding, member)
}

fn initial_cluster_flags(member: &MemberView<'_>) -> Option<String> {
    let config = &member.observed.process.as_ref()?.config;
    let words: Vec<_> = [
        "initial-cluster-state",
        "initial-cluster-token",
        "initial-cluster",
    ]
    .iter()
    .filter_map(|flag| config.get(flag).map(|value| format!("--{flag}={value}")))
    .collect();
    (!words.is_empty()).then(|| words.join(" "))
}

/// Explains whether the unexpected id `actual` comes from the member's flags or from existing data.
pub(super) fn explain_cluster_id(
    member: &MemberView<'_>,
    expected: ClusterId,
    actual: ClusterId,
) -> Option<String> {
    let config = &member.observed.process.as_ref()?.config;
    let ids = bootstrap_ids(config)?;
    let state = config.get("initial-cluster-state").unwrap_or("new");
    if ids.cluster == actual {
        return Some(format!(
            "{actual} is the id that its flags produce with an empty data directory (token {:?}, {} \
             in --initial-cluster)",
            ids.token,
            pluralize(ids.members.len() as u64, "member")
        ));
    }
    if ids.cluster == expected {
        return Some(format!(
            "its flags would produce the correct id {expected}, so {actual} comes from existing data"
        ));
    }
    Some(format!(
        "its flags (--initial-cluster-state={state}) would produce {}, so {actual} comes from \
         existing data",
        ids.cluster
    ))
}

/// Like [`explain_cluster_id`], but takes the unexpected id from the member's log.
pub(super) fn explain_from_log(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    log_finding: &LogFinding,
) -> Option<String> {
    let expected = view.observation.cluster_id?;
    let log = member.log()?;
    let logged_ids = &log.diagnosis.identity;
    let captured = ["local_cluster", "remote_cluster"]
        .iter()
        .filter_map(|name| log_finding.captured.get(*name));
    let actual = logged_ids
        .cluster_id
        .iter()
        .chain(captured)
        .chain(&logged_ids.foreign_cluster_ids)
        .filter_map(|text| text.parse::<ClusterId>().ok())
        .find(|id| *id != expected && id.0 != 0)?;
    explain_cluster_id(member, expected, actual)
}
