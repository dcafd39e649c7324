// SPDX-License-Identifier: Apache-2.0

//! Rules for the pods, the volumes and the rollout of a StatefulSet.

use base::human::human_bytes;
use base::shell::join;
use model::{ReplicaFacts, StatefulSetFacts, VolumeSpace};
use planner::{Command, Need};

use super::process::evidence_source;
use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "StatefulSets",
    rules: &[
        UNLISTED,
        PENDING,
        UNBOUND,
        FULL,
        NEARLY_FULL,
        MISSING,
        ROLLOUT,
    ],
    check,
};

const DOCUMENTATION: &str =
    "https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/";
const VOLUMES: &str = "https://kubernetes.io/docs/concepts/storage/persistent-volumes/";
/// etcd allocates a log segment of this size when it starts.
const SEGMENT_BYTES: u64 = 64_000_000;

const UNLISTED: Rule = Rule {
    id: "pod-not-a-member",
    title: "a pod of the StatefulSet is not a member",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 11,
    condition: "its etcd is down, and a quorum confirms that it is not in the member list",
    authority: "etcd (member list)",
    meaning: "It was removed, for example by a preStop hook, or has never joined.",
    need: Need::NewData,
    remedy: "Add it again. Its old data is compared with the cluster's, and set aside.",
    reference: DOCUMENTATION,
};

pub(crate) const PENDING: Rule = Rule {
    id: "pod-pending",
    title: "the pod cannot be scheduled",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 12,
    condition: "the condition PodScheduled is False",
    authority: "Kubernetes",
    meaning: "No node has the resources, or can reach the volume.",
    need: Need::Attention,
    remedy: "Correct what the scheduler reports. Delete its volume claim only if that volume is lost for good.",
    reference: DOCUMENTATION,
};

pub(crate) const UNBOUND: Rule = Rule {
    id: "volume-unbound",
    title: "the pod's volume claim is not bound",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 12,
    condition: "the pod is Pending, and the claim for its data is not Bound",
    authority: "Kubernetes",
    meaning: "The volume is gone, or none could be provisioned.",
    need: Need::Attention,
    remedy: "Correct what the events of the claim report.",
    reference: VOLUMES,
};

const FULL: Rule = Rule {
    id: "volume-full",
    title: "the pod's volume is full",
    severity: Severity::Degraded,
    rank: rank::ROOT,
    condition: "etcd is down, and has logged a full disk or has less than 64 MB free",
    authority: "Kubernetes",
    meaning: "etcd cannot start without room for its log, and a replacement keeps the old data.",
    need: Need::Attention,
    remedy: "Raise `spec.resources.requests.storage` of the claim. Do not delete any file in the data directory.",
    reference: VOLUMES,
};

const NEARLY_FULL: Rule = Rule {
    id: "volume-nearly-full",
    title: "the pod's volume is nearly full",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "etcd runs, and its volume has less free space than its database and two log segments take",
    authority: "Kubernetes (kubelet, or the claim's capacity)",
    meaning: "etcd exits when its volume is full, and a defragmentation or a replacement needs a second copy of the database.",
    need: Need::Attention,
    remedy: "Raise `spec.resources.requests.storage` of the claim.",
    reference: VOLUMES,
};

const MISSING: Rule = Rule {
    id: "pod-missing",
    title: "the member's pod does not exist",
    severity: Severity::Degraded,
    rank: rank::CAUSE + 12,
    condition: "the member has the name of a pod of the StatefulSet, and there is no such pod",
    authority: "Kubernetes",
    meaning: "The StatefulSet was scaled down, or the controller cannot create the pod or waits for an earlier one.",
    need: Need::Attention,
    remedy: "Check the events of the StatefulSet.",
    reference: DOCUMENTATION,
};

const ROLLOUT: Rule = Rule {
    id: "rollout-stuck",
    title: "the rollout waits for a failing pod",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "some pods have an old revision, and another is failing",
    authority: "Kubernetes",
    meaning: "The controller replaces no further pod, and continues as soon as that one is ready.",
    need: Need::Attention,
    remedy: "If the new revision is at fault, undo it and then delete the failing pod.",
    reference: DOCUMENTATION,
};

impl<'a> MemberView<'a> {
    pub(crate) fn replica(&self) -> Option<&'a ReplicaFacts> {
        self.observed.process.as_ref()?.replica()
    }
}

impl ClusterView<'_> {
    pub(super) fn lacks_pods_for_quorum(&self) -> bool {
        self.observation.stateful_set().is_some_and(|set| {
            let replicas = set.replicas as usize;
            replicas.saturating_sub(set.missing_pods.len()) < model::quorum_size(replicas)
        })
    }

    /// Whether the member has the name of a pod of the StatefulSet, and that pod does not exist.
    pub(super) fn lacks_pod(&self, member: &MemberView<'_>) -> bool {
        let ordinal = self.observation.stateful_set().and_then(|set| {
            member
                .label()
                .strip_prefix(&set.name)?
                .strip_prefix('-')?
                .parse::<u64>()
                .ok()
        });
        ordinal.is_some() && member.observed.process.is_none() && !member.observed.answered()
    }
}

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let Some(set) = view.observation.stateful_set() else {
        return;
    };
    let source = format!("StatefulSet {}", set.name);
    let mut failing = Vec::new();
    for member in view.members.iter().filter(|it| !it.observed.answered()) {
        findings.extend(missing_pod(view, member));
        let is_damaged = !member.damage().is_empty();
        let finding = replica_failure(view, member)
            .or_else(|| unlisted(view, member).filter(|_| !is_damaged));
        if finding.is_some()
            || is_damaged
            || view.is_crash_looping(member)
            || view.pod_failure(member).is_some()
        {
            failing.push(member.label());
        }
        findings.extend(finding);
    }
    findings.extend(view.members.iter().filter_map(|it| nearly_full(view, it)));
    if set.is_rolling_out && !failing.is_empty() {
        findings.push(
            ROLLOUT
                .finding(
                    Subject::Cluster,
                    format!("it cannot continue without {}", failing.join(", ")),
                )
                .with_evidence(&source, "some pods have an old revision")
                .with_commands(describe(view, "statefulset", &set.name)),
        );
    }
}

fn describe(view: &ClusterView<'_>, kind: &str, name: &str) -> Option<Command> {
    let namespace = &view.observation.stateful_set()?.namespace;
    Some(Command::read(view.commands().kubectl(&join([
        "describe",
        kind,
        "--namespace",
        namespace,
        name,
    ]))))
}

fn missing_pod(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let set = view
        .observation
        .stateful_set()
        .filter(|set| view.lacks_pod(member) && set.replicas > 0)?;
    let finding = |cause| {
        MISSING.finding(member.subject(), cause).with_evidence(
            format!("StatefulSet {}", set.name),
            format!("`replicas` is {}", set.replicas),
        )
    };
    Some(if !set.missing_pods.iter().any(|it| it == member.label()) {
        let claims = view
            .commands()
            .kubectl(&join(["get", "pvc", "--namespace", &set.namespace]));
        let finding = finding("the StatefulSet has fewer replicas than the cluster has members")
            .with_remedy(format!(
                "If its volume claim still exists, scale the StatefulSet back to {} replicas.",
                view.listed().count()
            ));
        view.advise_removal_if_gone(finding.with_command(Command::read(claims)), member)
    } else if set.starts_pods_in_order && !view.quorum_holds() {
        let cause = "under the policy OrderedReady it waits for an earlier pod, which may need a quorum to become ready";
        let remedy = "Create the StatefulSet again with `podManagementPolicy: Parallel`, which keeps its pods and claims.";
        finding(cause)
            .with_remedy(remedy)
            .with_command(use_parallel_policy(view, set).into())
    } else {
        finding("the controller has not created it").with_commands(describe(
            view,
            "statefulset",
            &set.name,
        ))
    })
}

/// The policy cannot be patched. `replace --force` deletes the StatefulSet, and then creates it from its input.
fn use_parallel_policy(view: &ClusterView<'_>, set: &StatefulSetFacts) -> String {
    let kubectl = |words: &[&str]| view.commands().kubectl(&join(words.iter().copied()));
    format!(
        "{} | sed 's/podManagementPolicy: OrderedReady/podManagementPolicy: Parallel/' | {}",
        kubectl(&[
            "get",
            "statefulset",
            &set.name,
            "--namespace",
            &set.namespace,
            "-o",
            "yaml"
        ]),
        kubectl(&["replace", "--force", "--cascade=orphan", "-f", "-"]),
    )
}

fn nearly_full(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let (replica, status) = (member.replica()?, member.observed.status.value()?);
    let (claim, database_bytes) = (replica.claim.as_ref()?, status.db_size_bytes.unsigned_abs());
    // etcd always has the current segment of its log, and the next one.
    let own_bytes = database_bytes + 2 * SEGMENT_BYTES;
    let (qualifier, total_bytes, free_bytes) = match replica.volume? {
        VolumeSpace::Kubelet {
            total_bytes,
            free_bytes,
        } => ("", total_bytes, free_bytes),
        VolumeSpace::Claim { total_bytes } => (
            "at most ",
            total_bytes,
            total_bytes.saturating_sub(own_bytes),
        ),
    };
    if free_bytes >= own_bytes {
        return None;
    }
    let [free, total, database] =
        [free_bytes, total_bytes, database_bytes].map(|it| human_bytes(it.cast_signed()));
    let finding = NEARLY_FULL
        .finding(
            member.subject(),
            "it has no room for a second copy of its data",
        )
        .with_evidence(
            format!("claim {claim}"),
            format!("{qualifier}{free} of {total} are free, and the database takes {database}"),
        );
    Some(finding.with_commands(describe(view, "pvc", claim)))
}

fn unlisted(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let process = member.observed.process.as_ref()?;
    // A pod that is being created may add itself, and one that is being deleted may not return.
    let is_settled = process
        .pod
        .as_ref()
        .is_some_and(|it| !it.deleting && it.phase != "Pending");
    (member.listed().is_none()
        && member.is_down()
        && is_settled
        && view.observation.has_current_list())
    .then(|| {
        let mut finding = UNLISTED.finding(
            member.subject(),
            "it was removed from the member list, or has never joined",
        );
        // After a scale-up, etcd blames settings that all pods share, and that the join does not use.
        if member.has_failed_to_join() {
            finding.rank = rank::ROOT;
        }
        view.advise_replacement(
            finding.with_evidence(evidence_source(process), &process.state_text),
            member,
        )
    })
}

/// The fault of the member's pod or volume, which new data would not cure.
pub(super) fn replica_failure(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let (process, replica) = (member.observed.process.as_ref()?, member.replica()?);
    let claim = replica.claim.as_deref();
    let about_claim = |rule: Rule, cause, evidence| {
        Some(
            rule.finding(member.subject(), cause)
                .with_evidence(format!("claim {}", claim?), evidence)
                .with_commands(describe(view, "pvc", claim?)),
        )
    };
    // A claim can also be waiting for the scheduler.
    let is_claim_at_fault = replica
        .unscheduled
        .as_ref()
        .is_none_or(|it| it.to_lowercase().contains("volume"));
    if let Some(phase) = replica.unbound_phase.as_ref().filter(|_| is_claim_at_fault) {
        return about_claim(
            UNBOUND,
            "the pod cannot start without its volume",
            format!("it is {phase}"),
        );
    }
    if let Some(message) = &replica.unscheduled {
        return Some(
            PENDING
                .finding(member.subject(), "the scheduler finds no node for it")
                .with_evidence(evidence_source(process), message)
                .with_command(view.commands().inspect_command(process)),
        );
    }
    let evidence = match member.storage().and_then(|it| it.file_system.as_ref()) {
        Some(it) => (it.free_bytes < SEGMENT_BYTES)
            .then(|| format!("{} MB are free", it.free_bytes / 1_000_000))?,
        None => member
            .log()?
            .diagnosis
            .cause
            .as_ref()
            .filter(|it| it.id == "disk-full" && !member.observed.answered())?
            .last
            .text
            .clone(),
    };
    about_claim(FULL, "etcd has no room to write", evidence)
}
