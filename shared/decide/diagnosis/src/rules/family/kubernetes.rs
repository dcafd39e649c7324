// SPDX-License-Identifier: Apache-2.0

//! Rules for the state of the Kubernetes nodes and of the API server.

use model::NodeObservation;
use planner::Need;

use crate::report::{Finding, Severity, Subject};
use crate::rules::advice::SSH_USER_HINT;
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "kubernetes",
    rules: &[NODE_DOWN_WITH_MEMBER, NOT_READY, PRESSURE, API_DOWN],
    check,
};

const NODE_DOWN_WITH_MEMBER: Rule = Rule {
    id: "node-down-with-member",
    title: "the node is NotReady, probably because its etcd member is down",
    severity: Severity::Degraded,
    // This outranks the pod's status, which is stale on such a node, but not a cause from the log.
    rank: rank::CAUSE - 1,
    condition: "on kubeadm 1.33 or later, a member does not answer and its kubelet has stopped \
                reporting",
    authority: "kubeadm (ControlPlaneKubeletLocalMode)",
    meaning: "The kubelet of a control-plane node uses that node's API server, which uses that \
              node's etcd member. When the member fails, Kubernetes can no longer read logs or \
              start pods there. A node that is powered off looks the same.",
    need: Need::Attention,
    remedy: "Find the cause over ssh.",
    reference: "https://kubernetes.io/docs/reference/setup-tools/kubeadm/kubeadm-init/",
};

const NOT_READY: Rule = Rule {
    id: "node-not-ready",
    title: "a control-plane node is NotReady",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the Ready condition of an etcd or control-plane node is not True",
    authority: "Kubernetes",
    meaning: "Its kubelet reports a problem or has stopped reporting.",
    need: Need::Attention,
    remedy: "Check the node and its kubelet.",
    reference: "https://kubernetes.io/docs/reference/node/node-status/",
};
const PRESSURE: Rule = Rule {
    id: "node-pressure",
    title: "a control-plane node is under resource pressure",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a condition such as DiskPressure, MemoryPressure or PIDPressure is True",
    authority: "Kubernetes",
    meaning: "The node is low on disk space, memory or process ids.",
    need: Need::Attention,
    remedy: "Free up that resource on the node.",
    reference: "https://kubernetes.io/docs/concepts/scheduling-eviction/node-pressure-eviction/",
};
pub(crate) const API_DOWN: Rule = Rule {
    id: "api-server-down",
    title: "the Kubernetes API does not answer",
    severity: Severity::Degraded,
    rank: rank::INDEPENDENT,
    condition: "the API server did not respond to a request",
    authority: "kubectl-etcd",
    meaning: "The API server is down, or it cannot reach etcd.",
    need: Need::Attention,
    remedy: "Repair etcd first. If etcd is healthy, check kube-apiserver on the nodes.",
    reference: "https://kubernetes.io/docs/tasks/debug/debug-cluster/",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let Some(kubernetes) = &view.observation.kubernetes else {
        return;
    };
    if let Some(Err(reason)) = &kubernetes.reachable {
        let cause = "the API server did not respond to a request";
        let mut finding = API_DOWN.finding(Subject::Cluster, cause);
        if view.quorum_holds() {
            finding = finding.with_remedy("etcd has a quorum, so check kube-apiserver on the nodes, and the network path to it.");
        }
        findings.push(finding.with_evidence(format!("API server {}", kubernetes.server), reason));
    }
    for node in &kubernetes.nodes {
        findings.extend(not_ready(view, node));
        if !node.pressures.is_empty() {
            let cause = "its kubelet reports that a resource is low";
            let mut finding = PRESSURE.finding(subject(node), cause);
            for condition in &node.pressures {
                let evidence = format!("{}: {}", condition.kind, condition.message);
                finding = finding.with_evidence(format!("node {}", node.name), evidence);
            }
            findings.push(finding.with_command(describe_command(view, node)));
        }
    }
    findings.extend(view.listed().filter_map(|(_, m)| down_with_member(view, m)));
}

/// Reports a member that does not answer, if the kubelet that depends on it has also stopped reporting. The
/// advice is to use ssh, so nothing is reported if the current access method already reaches the node.
fn down_with_member(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let node = member.observed.node.as_ref()?;
    let is_kubelet_reporting = node.ready.is_some();
    if is_kubelet_reporting
        || member.observed.answered()
        || !view.kubelet_depends_on(member)
        || !view.needs_ssh(member)
    {
        return None;
    }
    let cause = format!(
        "the kubelet on {} depends on this member, so Kubernetes cannot show why it failed",
        node.name
    );
    let remedy = format!("Find the cause over ssh. {SSH_USER_HINT}");
    let evidence = "the Ready condition is Unknown";
    let finding = NODE_DOWN_WITH_MEMBER
        .finding(member.subject(), cause)
        .with_evidence(format!("node {}", node.name), evidence)
        .with_remedy(remedy)
        .with_command(view.commands().health_over_ssh());
    Some(view.advise_removal_if_gone(finding, member))
}

fn not_ready(view: &ClusterView<'_>, node: &NodeObservation) -> Option<Finding> {
    let (state, cause) = match node.ready {
        Some(true) => return None,
        Some(false) => ("False", "its kubelet reports a problem"),
        None => ("Unknown", "its kubelet has stopped reporting"),
    };
    let text = format!("the Ready condition is {state}");
    let finding = NOT_READY
        .finding(subject(node), cause)
        .with_evidence(format!("node {}", node.name), text)
        .with_command(describe_command(view, node));
    Some(finding)
}

fn describe_command(view: &ClusterView<'_>, node: &NodeObservation) -> planner::Command {
    planner::Command::read(
        view.commands()
            .kubectl(&format!("describe node {}", node.name)),
    )
}

fn subject(node: &NodeObservation) -> Subject {
    Subject::Node {
        name: node.name.clone(),
    }
}
