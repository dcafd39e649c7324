// SPDX-License-Identifier: Apache-2.0

//! Rules for the member list: its size, its entries, and how they match the nodes and endpoints.

pub(crate) mod left_out;

use std::collections::BTreeMap;

use base::human::pluralize;
use model::url::{host, is_loopback};
use model::{
    Distribution, ListSource, ListedMember, MemberId, NodeObservation, Probe, ProbeErrorKind,
    ProcessState, Via,
};
use planner::{Choice, Need};

use super::{identity, process};
use crate::report::{Finding, Severity, Subject};
use crate::rules::advice::with_alternative_to_joining;
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};
use crate::view::{format_member_list, group_labels_by, labels};

pub(crate) const FAMILY: Family = Family {
    name: "membership",
    rules: &[
        UNSTARTED,
        DUPLICATE_NAME,
        DUPLICATE_URL,
        LISTS_DIFFER,
        EVEN_VOTERS,
        TOO_MANY_VOTERS,
        SINGLE_VOTER,
        MEMBER_WITHOUT_NODE,
        NODE_WITHOUT_MEMBER,
        UNLISTED_ADDRESS,
        left_out::LEFT_OUT,
        left_out::LOG_DIFFERS,
    ],
    check,
};

/// The largest number of voters that etcd's FAQ advises.
const MAX_VOTERS: usize = 7;

pub(crate) const UNSTARTED: Rule = Rule {
    id: "member-unstarted",
    title: "a member was added and never started",
    severity: Severity::Degraded,
    rank: rank::CAUSE,
    condition: "an entry in the member list has no name",
    authority: "etcd (membership IsStarted)",
    meaning: "An unstarted voting member counts towards the quorum and lowers fault tolerance.",
    need: Need::Attention,
    remedy: "Start it with --initial-cluster-state=existing and the full list, or remove it.",
    reference: "https://etcd.io/docs/latest/op-guide/runtime-configuration/",
};
pub(crate) const DUPLICATE_NAME: Rule = Rule {
    id: "duplicate-name",
    title: "two members have the same name",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a name occurs twice in the member list",
    authority: "etcd#13757",
    meaning: "A new member would fail to start with \"member count is unequal\".",
    need: Need::Attention,
    remedy: "If one is permanently gone, remove it by id. Otherwise restart one with another \
             --name.",
    reference: "https://github.com/etcd-io/etcd/issues/13757",
};
pub(crate) const DUPLICATE_URL: Rule = Rule {
    id: "duplicate-url",
    title: "two members have the same URL",
    severity: Severity::Degraded,
    rank: rank::INDEPENDENT,
    condition: "two members share a peer or client URL; a shared client URL is allowed if each \
                member also has its own, and in a StatefulSet",
    authority: "etcd#5244",
    meaning: "One of the entries is wrong, and it still counts towards the quorum.",
    need: Need::Attention,
    remedy: "Use `-o wide` to see which id answers there. Correct the other member's URL, or \
             remove it if it is permanently gone.",
    reference: "https://github.com/etcd-io/etcd/issues/5244",
};
pub(crate) const LISTS_DIFFER: Rule = Rule {
    id: "member-lists-differ",
    title: "members report different member lists",
    severity: Severity::Degraded,
    rank: rank::INDEPENDENT,
    condition: "the member lists differ in ids, URLs or roles",
    authority: "etcd-diagnosis; etcd#20967",
    meaning: "A member is far behind, or its stores are inconsistent (a defect before 3.5.26).",
    need: Need::Attention,
    remedy: "Run the check again. If this persists, upgrade to 3.5.26 or later before you add or \
             remove members.",
    reference: "https://github.com/etcd-io/etcd/issues/20967",
};
pub(crate) const EVEN_VOTERS: Rule = Rule {
    id: "even-voters",
    title: "the number of voting members is even",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the cluster has 2, 4, 6, … voting members",
    authority: "etcd FAQ",
    meaning: "The extra member can fail but adds no fault tolerance.",
    need: Need::Attention,
    remedy: "Use an odd number of voting members.",
    reference: "https://etcd.io/docs/latest/faq/",
};
const TOO_MANY_VOTERS: Rule = Rule {
    id: "too-many-voters",
    title: "there are more than 7 voting members",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the cluster has more than 7 voting members",
    authority: "etcd FAQ",
    meaning: "Every write waits for a majority; beyond 7 members writes slow down for little gain.",
    need: Need::Attention,
    remedy: "Reduce the cluster to 5 or 7 voting members.",
    reference: "https://etcd.io/docs/latest/faq/",
};
pub(crate) const SINGLE_VOTER: Rule = Rule {
    id: "single-voter",
    title: "the cluster has one voting member",
    severity: Severity::Info,
    rank: rank::INDEPENDENT,
    condition: "1 voter",
    authority: "etcd FAQ",
    meaning: "If it fails, only a snapshot can restore the data.",
    need: Need::Attention,
    remedy: "Take snapshots regularly, and keep them elsewhere.",
    reference: "https://etcd.io/docs/latest/faq/",
};
pub(crate) const MEMBER_WITHOUT_NODE: Rule = Rule {
    id: "member-without-node",
    title: "a member runs on no known node",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the member's URLs match no control-plane or etcd node, although another member's \
                URLs do",
    authority: "cluster-api, Talos, k3s",
    meaning: "The node was deleted, or its addresses differ between Kubernetes and etcd.",
    need: Need::Attention,
    remedy: "If the node is permanently gone, remove the member. Otherwise correct its URLs.",
    reference: "https://etcd.io/docs/latest/op-guide/runtime-configuration/",
};
pub(crate) const NODE_WITHOUT_MEMBER: Rule = Rule {
    id: "node-without-member",
    title: "an etcd node has no member",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a node with the etcd role matches no member's URLs, although other nodes do; with \
                static pods, control-plane nodes count if no node has that role",
    authority: "cluster-api, Talos, k3s",
    meaning: "The node's member was removed or never joined.",
    need: Need::Attention,
    remedy: "If a replacement is unfinished, run `kubectl etcd-replace resume`. Otherwise join \
             the node again or correct its role.",
    reference: "https://etcd.io/docs/latest/op-guide/runtime-configuration/",
};
pub(crate) const UNLISTED_ADDRESS: Rule = Rule {
    id: "address-not-listed",
    title: "it is not a member of the running cluster",
    severity: Severity::Warning,
    rank: rank::SYMPTOM,
    condition: "an endpoint or node that you named, or one on which etcd was found, matches no \
                listed member; the severity is degraded if it accepts connections without \
                responding, or if there are at least as many of them as voting members and the \
                cluster was not recovered, and info if it was removed and is stopped while an odd number \
                of at least three voters remains",
    authority: "kubectl-etcd",
    meaning: "The address may be outdated. It may also belong to a member that has your data, if the \
              cluster that answers was started with empty data directories. `kubectl etcd-health db \
              DIRECTORY` shows the revision and keys in a data directory.",
    need: Need::Attention,
    remedy: "Keep its data, and do not replace or rejoin it, until you have checked that the cluster \
             that answers has your data. If the address is outdated, remove it from your flags or \
             settings.",
    reference: "docs/guides/access.md",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    check_unstarted(view, findings);
    check_duplicates(view, findings);
    let lists = group_labels_by(view.responding_members(), |m| {
        Some(format_member_list(m.member_list.value()?))
    });
    if lists.len() > 1 {
        let finding = LISTS_DIFFER.finding(Subject::Cluster, "the members store different lists");
        findings.push(finding.with_grouped_evidence("member list", lists));
    }
    findings.extend(unusual_voter_count(view));
    check_nodes(view, findings);
    check_unlisted(view, findings);
    left_out::check(view, findings);
}

/// Reports the machines (endpoints and nodes) that this check found but etcd's member list lacks.
fn check_unlisted(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    if view.answering_cluster().is_none() {
        return;
    }
    let unmatched = view
        .members
        .iter()
        .filter(|m| is_unmatched(view, m) && !(m.replica().is_some() && m.is_down()));
    // If there are at least as many unlisted machines as voters, the unlisted ones may be the original
    // cluster, and the cluster that answers may have started empty. It is then unsafe to join a machine that
    // may have data. This does not apply after `etcd-replace recover`, which leaves destroyed machines out of
    // the member list on purpose.
    let may_be_original_cluster =
        !view.is_recovered() && unmatched.clone().count() >= view.quorum.voters;
    for member in unmatched {
        // A restarted member accepts connections without responding for as long as it has no quorum.
        let timeouts = [ProbeErrorKind::NoAnswer, ProbeErrorKind::HandshakeTimeout];
        let hangs = member.no_response_error(&timeouts).is_some();
        let cause = match (member.observed.answered(), &member.observed.process) {
            (true, _) => "it answers with this cluster's id, but as a member that is not listed",
            _ if member.process_state() == ProcessState::Paused => {
                "its process is paused, so its data is unknown"
            }
            _ if hangs => {
                "it accepts connections but does not respond, as a restarted member without a \
                 quorum does, so its cluster and its data are unknown"
            }
            (_, Some(_)) => "etcd is installed there but does not answer, so its data is unknown",
            _ => "no etcd answered there, so it is unknown whether it is a member that has data",
        };
        let aliases = possible_aliases(view, member);
        let mut finding = UNLISTED_ADDRESS.finding(member.subject(), cause);
        let may_join = !may_be_original_cluster || member.has_no_data();
        if view.is_retired(member) {
            "it was removed from the cluster, and its etcd is stopped"
                .clone_into(&mut finding.cause);
            finding = finding.with_severity(Severity::Info).with_remedy(
                "Keep it stopped, and remove any access flag that names it. To add it again, use the `node` command.",
            );
        } else if may_join && let Some(reason) = view.reason_to_join(member) {
            reason.clone_into(&mut finding.cause);
            let text =
                "The `node` command sets any old data aside, and adds the machine as a new member.";
            let leave_out = Choice::new(
                "If it should not be a member, keep its etcd stopped, and remove any access flag that names it.",
                [],
            );
            finding = view.advise_replacement(finding.with_remedy(text), member);
            finding = with_alternative_to_joining(finding, "Add it to the cluster.", leave_out);
        } else if !aliases.is_empty() {
            finding.cause += &format!("; it may be another address of {aliases}");
        } else if hangs || may_be_original_cluster {
            finding = finding.with_severity(Severity::Degraded);
            // The machine could join, but the data to keep may be either its own or the cluster's, for
            // example after `--force-new-cluster`. The operator must choose.
            if view.reason_to_join(member).is_some() {
                finding = view.advise_choice_of_data(finding, member);
            }
        }
        findings.push(with_unlisted_evidence(view, member, finding));
    }
}

fn with_unlisted_evidence(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    mut finding: Finding,
) -> Finding {
    if let Some(revision) = member.revision() {
        finding = finding.with_evidence(member.endpoint(), format!("revision {revision}"));
    } else if let Some(error) = member.api_error() {
        finding = finding.with_evidence(member.endpoint(), &error.message);
    } else if let Probe::Skipped { reason } = &member.observed.status {
        finding = finding.with_evidence("access", reason);
    }
    if let Some(etcd_process) = &member.observed.process {
        let source = process::evidence_source(etcd_process);
        finding = finding.with_evidence(source, &etcd_process.state_text);
    }
    let mut list = labels(view.listed().map(|(_, listed)| listed));
    list.extend(view.revision().map(|it| format!(" (revision {it})")));
    finding.with_evidence("member list", list)
}

/// Whether the endpoint or process matches no entry in the list and no other rule reports that.
fn is_unmatched(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    if member.listed().is_some() || identity::is_unlisted_and_foreign(view, member) {
        return false;
    }
    // The `logs` family reports a process that exited because its member was removed.
    let logged_state = member.log().map(|log| log.diagnosis.state);
    if member.has_logged_removal()
        && logged_state == Some(etcd_logs::MemberState::Crashed)
        && !view.is_retired(member)
    {
        return false;
    }
    let Some(process) = &member.observed.process else {
        return true;
    };
    // A process without a URL on a listed member's machine is a backup job or an earlier container.
    let mut listed = view.listed().flat_map(|(_, it)| &it.observed.process);
    let shares_machine = listed.any(|other| other.seen_on == process.seen_on);
    let is_leftover = member.observed.endpoint.is_none() && shares_machine;
    // The `process` family reports a running process, and the `pods` family a failing pod.
    process.state != ProcessState::Running && process.pod.is_none() && !is_leftover
}

/// Names the listed members to which this unlisted address may belong: for an endpoint, those that did not
/// answer, and for a node, those whose process was not found. Empty if an etcd answered or was seen there.
fn possible_aliases(view: &ClusterView<'_>, member: &MemberView<'_>) -> String {
    if member.observed.answered() || member.observed.process.is_some() {
        return String::new();
    }
    let listed = view.listed().map(|(_, listed)| listed);
    labels(listed.filter(|listed| match member.observed.endpoint {
        Some(_) => !listed.observed.answered(),
        None => listed.observed.process.is_none(),
    }))
}

fn check_unstarted(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for (listed, member) in view.listed() {
        if listed.is_started() || member.health.is_healthy() {
            continue;
        }
        let (role, severity) = match listed.is_learner {
            true => ("learner", Severity::Warning),
            false => ("voter", UNSTARTED.severity),
        };
        let cause = "no etcd process has joined as this member";
        let evidence = format!(
            "member {} ({role}, {}) has no name",
            listed.id,
            listed.peer_urls.join(", ")
        );
        let mut finding = UNSTARTED
            .finding(member.subject(), cause)
            .with_evidence("member list", evidence)
            .with_severity(severity);
        let stored = member.storage().and_then(|it| it.identity);
        if let Some(stored) = stored.filter(|it| it.member != listed.id) {
            let is_foreign = Some(stored.cluster) != view.observation.cluster_id;
            let owner = if is_foreign {
                "another cluster, as from before a restore"
            } else {
                "an earlier member"
            };
            finding = finding.with_title("it has not joined, and its node has other data");
            finding.cause = format!(
                "it was added as a new member, but its data directory still belongs to {owner}"
            );
        }
        if view.observation.owner(Distribution::joins_with_kubeadm) {
            finding.cause += "; this entry makes the next `kubeadm join --control-plane` fail";
        }
        // If the entry was added as the second voter, it has cost the cluster its quorum.
        if view.failed_join().is_some() {
            finding.remedy = view.quorum_remedy();
        } else if !view.quorum_holds() {
            let text =
                "A join can be finished or cancelled only with a quorum. Restore that first.";
            findings.push(finding.needing(Need::Join).blocked(text));
            continue;
        }
        findings.push(match member.is_down() && view.quorum_holds() {
            true => view.advise_finishing_join(finding, member),
            false => match view.remove_command(member) {
                // Only the operator can tell whether a process that runs there is about to join.
                Some(remove) if member.observed.process.is_none() => {
                    finding.needing(Need::Join).with_command(remove)
                }
                Some(remove) => finding.with_command(remove),
                None => view.offer_to_cancel_join(finding, member),
            },
        });
    }
}

fn check_duplicates(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    findings.extend(
        view.listed()
            .filter_map(|(entry, member)| overwritten_entry(view, entry, member)),
    );
    let mut names: BTreeMap<&str, Vec<MemberId>> = BTreeMap::new();
    let mut urls: BTreeMap<&str, Vec<MemberId>> = BTreeMap::new();
    for (listed, _) in view.listed() {
        if listed.is_started() {
            names.entry(&listed.name).or_default().push(listed.id);
        }
        let mut member_urls: Vec<_> = listed.peer_urls.iter().chain(&listed.client_urls).collect();
        member_urls.sort();
        member_urls.dedup();
        // k0s advertises a loopback client URL at every member, which is no clash.
        member_urls.retain(|url| !host(url).is_some_and(is_loopback));
        for url in member_urls {
            urls.entry(url).or_default().push(listed.id);
        }
    }
    // With Helm charts, all members also advertise the URL of one Kubernetes Service. Such a shared URL is
    // not a conflict if each member also has a client URL of its own, or is a pod behind that Service.
    let has_service = view.observation.stateful_set().is_some();
    let mut unique_urls = urls.clone();
    unique_urls.retain(|_, ids| ids.len() == 1);
    let is_service_url = |url: &str, entry: &ListedMember| {
        let own_urls = Vec::from_iter(entry.client_urls.iter().map(String::as_str));
        own_urls.contains(&url)
            && (has_service || own_urls.iter().any(|it| unique_urls.contains_key(*it)))
    };
    urls.retain(|url, ids| {
        let mut holders = view.listed().filter(|(entry, _)| ids.contains(&entry.id));
        !holders.all(|(entry, _)| is_service_url(url, entry))
    });
    for (holders, rule, what) in [
        (names, DUPLICATE_NAME, "name"),
        (urls, DUPLICATE_URL, "URL"),
    ] {
        let cause = format!("several members use the same {what}");
        for (value, ids) in holders.iter().filter(|(_, ids)| ids.len() > 1) {
            let ids = Vec::from_iter(ids.iter().map(ToString::to_string)).join(", ");
            let finding = rule.finding(Subject::Cluster, &cause);
            findings.push(finding.with_evidence("member list", format!("{value}: members {ids}")));
        }
    }
}

fn unusual_voter_count(view: &ClusterView<'_>) -> Option<Finding> {
    // A list taken from flags may be too short: kubeadm names only the members that joined earlier.
    if view.observation.list_source == ListSource::Configuration {
        return None;
    }
    let voters = view.quorum.voters;
    let rule = match voters {
        0 => return None,
        1 => &SINGLE_VOTER,
        n if n > MAX_VOTERS => &TOO_MANY_VOTERS,
        n if n % 2 == 0 => &EVEN_VOTERS,
        _ => return None,
    };
    let count = pluralize(voters as u64, "voting member");
    let cause = format!("the member list has {count}");
    let finding = rule
        .finding(Subject::Cluster, cause)
        .with_evidence("member list", pluralize(voters as u64, "voter"));
    if let Some(run) = view.observation.unfinished_recovery()
        && view.quorum_holds()
    {
        return Some(
            finding
                .with_severity(Severity::Warning)
                .with_title("a recovery is not finished, so members may be missing")
                .with_evidence("data directory", format!("locked by run {run}"))
                .with_remedy("Unless the recovery is still running, resume it on the machine that \
                              started it, which joins the other nodes. Do not start them with their old \
                              data.")
                .with_command(view.commands().resume_command(run)),
        );
    }
    Some(match voters > MAX_VOTERS {
        true => finding,
        false => view.explain_missing_voters(finding),
    })
}

/// Reports members without a node and nodes without a member, matched by address. If no member
/// matches, etcd runs elsewhere and nothing is reported.
fn check_nodes(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let Some(kubernetes) = &view.observation.kubernetes else {
        return;
    };
    let member_nodes: Vec<_> = view
        .listed()
        .filter_map(|(listed, member)| node_of(&kubernetes.nodes, listed, member))
        .collect();
    if member_nodes.is_empty() {
        return;
    }
    for (listed, member) in view.listed() {
        if node_of(&kubernetes.nodes, listed, member).is_none() {
            let cause = "no node has an address of its peer or client URLs";
            let removal = view.remove_command(member);
            let nodes = kubernetes.nodes.iter();
            let nodes = nodes.map(|node| format!("{}: {}", node.name, node.addresses.join(", ")));
            let finding = MEMBER_WITHOUT_NODE
                .finding(member.subject(), cause)
                .with_evidence("member list", listed.peer_urls.join(", "))
                .with_evidence("nodes", Vec::from_iter(nodes).join("; "))
                .with_commands(removal.filter(|_| !member.answers_as_listed));
            findings.push(finding);
        }
    }
    // kubeadm has no etcd role, and runs etcd on every control-plane node.
    let mut roles = kubernetes.nodes.iter().flat_map(|node| &node.roles);
    let in_static_pods = kubernetes.etcd.as_ref().is_some_and(|it| it.static_pods);
    let roles: &[&str] = if in_static_pods && !roles.any(|role| role == "etcd") {
        &["control-plane", "master"]
    } else {
        &["etcd"]
    };
    for node in &kubernetes.nodes {
        let has_member = member_nodes.iter().any(|it| it.name == node.name);
        let role = node.roles.iter().find(|r| roles.contains(&r.as_str()));
        if let Some(role) = role
            && !has_member
        {
            let cause = format!("the node has the role {role}, but no member has its address");
            let evidence = format!("roles {}", node.roles.join(", "));
            let name = node.name.clone();
            // Only a node itself shows whether its member can be added again.
            let reaches_nodes = matches!(view.observation.access.via, Via::Ssh | Via::Docker);
            let finding = NODE_WITHOUT_MEMBER
                .finding(Subject::Node { name }, cause)
                .with_evidence(format!("node {}", node.name), evidence)
                .with_commands((!reaches_nodes).then(|| view.commands().health_over_ssh()));
            findings.push(finding);
        }
    }
}

fn node_of<'a>(
    nodes: &'a [NodeObservation],
    listed: &ListedMember,
    member: &MemberView<'a>,
) -> Option<&'a NodeObservation> {
    if let Some(node) = &member.observed.node {
        return Some(node);
    }
    let urls = listed.peer_urls.iter().chain(&listed.client_urls);
    let hosts: Vec<_> = urls.filter_map(|u| host(u)).collect();
    nodes
        .iter()
        .find(|n| n.addresses.iter().any(|a| hosts.contains(&a.as_str())))
}

/// A copy of the member has published its own name, which the observation has corrected.
fn overwritten_entry(
    view: &ClusterView<'_>,
    entry: &ListedMember,
    member: &MemberView<'_>,
) -> Option<Finding> {
    let mut reported = member
        .observed
        .member_list
        .value()
        .filter(|_| member.health.is_healthy())?
        .iter();
    let name = &reported
        .find(|it| it.id == entry.id && it.is_started() && it.name != entry.name)?
        .name;
    view.members.iter().find(|other| other.label() == name)?;
    let finding = DUPLICATE_NAME.finding(member.subject(), format!("{name} ran on a copy of its data, and overwrote its name and client URLs"))
  .with_evidence("member list", format!("member {} is named {name}", entry.id))
  .needing(Need::Maintenance)
  .with_remedy("Restart it once the other members are healthy, so that it publishes its own name again.")
  .with_effects(view.effects(planner::Effect::Start, [member]));
    Some(finding.with_commands(view.restart_command(member)))
}
