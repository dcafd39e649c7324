// SPDX-License-Identifier: Apache-2.0

//! Rules for a cluster that serves no linearizable read, because it has no quorum or is too slow.

use model::{Distribution, ListSource};
use planner::Need;

use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Family, Rule, rank};

pub(crate) const FAMILY: Family = Family {
    name: "quorum",
    rules: &[LOST, SLOW],
    check,
};

pub(crate) const LOST: Rule = Rule {
    id: "quorum-lost",
    title: "the cluster has no quorum",
    severity: Severity::Critical,
    rank: rank::ROOT,
    condition: "no voting member serves a linearizable read with the listed ids, and either fewer \
                than ⌊n/2⌋+1 can still be running or a running one reports that it has no leader",
    authority: "raft; etcd FAQ",
    meaning: "etcd rejects writes and linearizable reads, so the Kubernetes API is down. That alone \
              loses no data. Members that start without their data can outvote the one that has it, so \
              the files are compared first. A recovery refuses while a voter has a fault that new data \
              does not fix.",
    need: Need::Quorum,
    remedy: "Run `kubectl etcd-replace recover --dry-run`. It compares the members' files, and \
             prints the commands that start them or, if too few have intact data, a recovery plan.",
    reference: "https://etcd.io/docs/latest/op-guide/recovery/",
};

pub(crate) const SLOW: Rule = Rule {
    id: "cluster-slow",
    title: "the cluster is too slow to serve reads",
    severity: Severity::Degraded,
    rank: rank::STATE,
    condition: "no voting member serves a linearizable read in time, but a majority follows one \
                leader in a stable term",
    authority: "raft (CheckQuorum)",
    meaning: "The cluster has a quorum, but slow disks, a lack of CPU, a slow network or high \
              load make requests time out.",
    need: Need::Attention,
    remedy: "Do not restart or replace a member, because catching up adds load. Check disks, CPU \
             and client load, starting with the leader.",
    reference: "https://etcd.io/docs/latest/faq/",
};

/// Reports a slow cluster, or a lost quorum with each voter's state and the way to restore it.
fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    findings.extend(slow_cluster_finding(view));
    if !view.quorum_is_lost() {
        return;
    }
    let quorum = view.quorum;
    let cause = format!("{} that can reach each other", view.quorum_shortfall());
    let mut finding = LOST.finding(Subject::Cluster, cause);
    let is_member_list_unknown = quorum.voters == 0;
    if is_member_list_unknown {
        finding = finding.with_title("the members that answer have no quorum");
    } else if quorum.unknown_voters >= quorum.quorum {
        finding = finding.with_title("the members that answer have no quorum");
        finding.cause.push_str(&format!(
            "; the {} unreachable members may have a quorum if the network is split",
            quorum.unknown_voters
        ));
    }
    for member in view.voters() {
        let reason = member.health.reason().unwrap_or("healthy");
        finding = finding.with_evidence(member.label(), reason);
    }
    finding.remedy = view.quorum_remedy();

    // The configuration of the first server names only that server, however many have joined it.
    let mut processes = view
        .observation
        .members
        .iter()
        .filter_map(|it| it.process.as_ref());
    if quorum.voters == 1
        && processes.all(|it| it.stored_membership().is_none())
        && view.observation.list_source == ListSource::Configuration
        && view.observation.owner(Distribution::omits_later_peers)
    {
        "If the cluster has other servers, which this node does not show, first repeat this check with \
         `--ssh` for each. Only if it has one server, check its files with the dry run before you start \
         or wipe it."
            .clone_into(&mut finding.remedy.text);
    }
    findings.push(finding);
}

fn slow_cluster_finding(view: &ClusterView<'_>) -> Option<Finding> {
    if !view.is_slow() {
        return None;
    }
    let cause = "a majority follows a leader, and none of them confirms a read in time";
    let mut finding = SLOW.finding(Subject::Cluster, cause);
    for member in view.responding_members().filter(|m| m.is_voter()) {
        if let Some(status) = member.observed.status.value() {
            let evidence = format!("leader {}, raft term {}", status.leader, status.raft_term);
            finding = finding.with_member_evidence("status", member, evidence);
        }
    }
    let again = view
        .commands()
        .health_with(&["--command-timeout 30s".to_owned()]);
    Some(finding.with_command(again))
}
