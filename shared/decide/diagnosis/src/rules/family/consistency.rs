// SPDX-License-Identifier: Apache-2.0

//! Rules that compare the members' data, leaders, raft terms and progress. A member's findings are merged
//! into the one with the highest `rank`, and an offset only orders the rules of one level.

use model::Status;
use planner::Need;

use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};
use crate::view::DIFFERENT_COMPACTIONS;
use crate::view::{group_labels_by, labels};

pub(crate) const FAMILY: Family = Family {
    name: "consistency",
    rules: &[
        HASH_MISMATCH,
        REVISION_MISMATCH,
        NOT_COMPARED,
        NO_LEADER,
        LEADERS_DIFFER,
        TERMS_DIFFER,
        RAFT_LAG,
        APPLIED_LAG,
    ],
    check,
};

/// etcd refuses requests when more than this many committed entries are waiting to be applied
/// (server/etcdserver/v3_server.go, maxGapBetweenApplyAndCommitIndex).
const MAX_APPLIED_LAG: u64 = 5000;
/// The number of entries by which a follower may lag. etcd keeps this many for catching up
/// (server/etcdserver/server.go, DefaultSnapshotCatchUpEntries). This tool does not query all members at the
/// same instant, so a busy cluster always shows some lag.
const MAX_RAFT_LAG: u64 = 5000;

pub(crate) const HASH_MISMATCH: Rule = Rule {
    id: "hash-mismatch",
    title: "the members hold different data",
    severity: Severity::Critical,
    rank: rank::ROOT - 2,
    condition: "members with the same compact revision return different HashKV values for the \
                same revision",
    authority: "etcd (server/etcdserver/corrupt.go)",
    meaning: "Clients read different data depending on the member. etcd does not repair this. If a \
              member differs even after its replacement, compare the files with `kubectl etcd-replace \
              recover --dry-run`.",
    need: Need::DataChoice,
    remedy: "Save a snapshot of each member, stop the members in the minority, and then replace them. \
             Without a majority, choose the data to keep with `kubectl etcd-replace recover`.",
    reference: "https://etcd.io/docs/latest/op-guide/data_corruption/",
};
pub(crate) const REVISION_MISMATCH: Rule = Rule {
    id: "revision-mismatch",
    title: "a member has applied the same entries but has a lower revision",
    severity: Severity::Critical,
    rank: rank::ROOT - 1,
    condition: "the member's revision is lower than another voter's by more than the number of \
                entries that it has yet to apply",
    authority: "etcd (each raft entry raises the revision by at most one)",
    meaning: "A disk lost writes, or a member applied entries twice. Clients read different data \
              depending on the member. etcd does not repair this.",
    need: Need::DataChoice,
    remedy: "Save a snapshot of each member, and replace a member that is behind a majority. Otherwise, \
             choose the data to keep with `kubectl etcd-replace recover`.",
    reference: "https://etcd.io/docs/latest/op-guide/data_corruption/",
};
const NOT_COMPARED: Rule = Rule {
    id: "hash-not-compared",
    title: "the data of some members was not compared",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "a responding voting member returns no HashKV for the common revision, or has a \
                different compact revision",
    authority: "etcd (server/etcdserver/corrupt.go)",
    meaning: "HashKV reads the whole database and can time out. Hashes are comparable only at the \
              same compact revision. Until they are compared, the members may hold different data.",
    need: Need::Attention,
    remedy: "Run the check again, after a timeout with a larger `--command-timeout`. If etcd denies the \
             request, log in as a user with the role root.",
    reference: "https://etcd.io/docs/latest/op-guide/data_corruption/",
};
pub(crate) const NO_LEADER: Rule = Rule {
    id: "no-leader",
    title: "the member has no leader",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 1,
    condition: "the member's status reports leader id 0",
    authority: "etcd status",
    meaning: "The member is isolated, or the cluster has no quorum.",
    need: Need::Attention,
    remedy: "Check its peer port (2380) to and from the other members.",
    reference: "https://etcd.io/docs/latest/op-guide/failures/",
};
pub(crate) const LEADERS_DIFFER: Rule = Rule {
    id: "leaders-differ",
    title: "members report different leaders",
    severity: Severity::Degraded,
    rank: rank::INDEPENDENT,
    condition: "two members report different leader ids",
    authority: "etcd-diagnosis",
    meaning: "An election just took place, or isolated members still follow the old leader.",
    need: Need::Attention,
    remedy: "Run the check again. If this persists, check the peer ports (2380).",
    reference: "https://etcd.io/docs/latest/op-guide/failures/",
};
pub(crate) const TERMS_DIFFER: Rule = Rule {
    id: "terms-differ",
    title: "members are in different raft terms",
    severity: Severity::Warning,
    rank: rank::INDEPENDENT,
    condition: "the raft terms of two members differ",
    authority: "etcd-diagnosis",
    meaning: "An election is in progress, or an isolated member keeps starting elections.",
    need: Need::Attention,
    remedy: "Run the check again. If this persists, check the peer ports (2380).",
    reference: "https://etcd.io/docs/latest/learning/design-client/",
};
pub(crate) const RAFT_LAG: Rule = Rule {
    id: "raft-lag",
    title: "a member is far behind the leader",
    severity: Severity::Warning,
    rank: rank::SYMPTOM + 1,
    condition: "the member is more than 5000 raft entries behind the leader",
    authority: "etcd (catch-up entries kept for followers)",
    meaning: "Its disk or network is slow, or it is catching up after a restart.",
    need: Need::Attention,
    remedy: "Run the check again. If the lag grows, check its disk and network.",
    reference: "https://etcd.io/docs/latest/tuning/",
};
pub(crate) const APPLIED_LAG: Rule = Rule {
    id: "applied-lag",
    title: "a member applies changes too slowly",
    severity: Severity::Degraded,
    rank: rank::SYMPTOM + 1,
    condition: "more than 5000 committed entries have not been applied",
    authority: "etcd (maxGapBetweenApplyAndCommitIndex)",
    meaning: "Above this limit, etcd rejects requests with \"too many requests\".",
    need: Need::Attention,
    remedy: "Reduce the load, and check its disk and CPU.",
    reference: "https://etcd.io/docs/latest/faq/",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    findings.extend(check_hashes(view));
    findings.extend(not_compared(view));
    check_leaders(view, findings);
    let healthy = view.responding_members().filter(|m| m.health.is_healthy());
    let terms = group_labels_by(healthy, |m| {
        Some(format!("raft term {}", m.status.value()?.raft_term))
    });
    if terms.len() > 1 {
        let finding = TERMS_DIFFER.finding(Subject::Cluster, "an election is in progress");
        findings.push(finding.with_grouped_evidence("status", terms));
    }
    for member in view.responding_members() {
        findings.extend(check_revision(view, member));
        if let Some(status) = member.observed.status.value() {
            findings.extend(raft_lag(view, member, status));
            findings.extend(applied_lag(member, status));
        }
    }
}

/// A replacement is advised only if one member differs from a majority.
fn check_hashes(view: &ClusterView<'_>) -> Option<Finding> {
    let hashes = view.compare_hashes(|_member| true);
    if !hashes.has_several_hashes() {
        return None;
    }
    let (_, largest_group) = hashes.groups.first()?;
    let cause = match labels(hashes.minority.clone()).as_str() {
        "" => "the members hold different data, and no majority agrees".to_owned(),
        names => format!(
            "the data of {names} differs from the majority ({})",
            labels(largest_group.clone())
        ),
    };
    let mut finding = HASH_MISMATCH.finding(Subject::Cluster, cause);
    for (hash, members) in &hashes.groups {
        let text = format!(
            "{} at revision {} (compacted to {})",
            hash.hash, hash.revision, hash.compact_revision
        );
        finding = finding.with_evidence(format!("HashKV of {}", labels(members.clone())), text);
    }
    let commands = view.commands();
    Some(match hashes.minority[..] {
        // Only this member needs a backup, because a replacement takes a snapshot of the majority.
        [member] => {
            finding.subject = member.subject();
            let recover = view.recover_command_with(&format!(
                " --source {}",
                base::shell::quote(&member.target().name)
            ));

            let remedy = format!(
                "Save a snapshot of this member, then replace it, which loses any \
                                  writes that only it has. If the other members were wiped or restored, \
                                  run `{recover}` instead."
            );
            let backup = commands.backup_commands(member.observed);
            view.advise_replacement(
                finding.with_remedy(remedy).with_etcdctl(view, backup),
                member,
            )
        }
        _ => finding.with_etcdctl(
            view,
            view.voters()
                .filter(|m| m.answers_as_listed)
                .flat_map(|m| commands.backup_commands(m.observed)),
        ),
    })
}

/// Reports a member that lacks revisions of other voters, unless another rule already covers that.
fn check_revision(view: &ClusterView<'_>, member: &MemberView<'_>) -> Option<Finding> {
    let ahead = view.voters_ahead_of(member);
    let hashes = view.compare_hashes(|_member| true);
    // If a voter is ahead of the whole majority, the rule `majority-started-over` reports it.
    let has_unreported_voter_ahead = ahead
        .iter()
        .any(|other| view.majority_data_loss_evidence(other).is_none());
    let is_reported_by_hash =
        hashes.has_several_hashes() && hashes.minority.iter().any(|m| m.id() == member.id());
    if !has_unreported_voter_ahead || is_reported_by_hash {
        return None;
    }
    let cause = format!("it lacks revisions that {} reached", labels(ahead.clone()));
    let mut finding = REVISION_MISMATCH.finding(member.subject(), cause);
    for compared in std::iter::once(member).chain(ahead) {
        let status = compared.observed.status.value()?;
        let (revision, applied) = (status.header.revision, status.raft_applied_index);
        let text = format!("revision {revision}, applied index {applied}");
        finding = finding.with_member_evidence("status", compared, text);
    }
    let finding = finding.with_etcdctl(view, view.commands().backup_commands(member.observed));
    // A replacement is advised only if the voters ahead form a quorum that agrees on its data.
    Some(match view.has_lost_writes(member) {
        true => view.advise_replacement(finding, member),
        false => finding,
    })
}

/// Reports why hashes could not be compared. Without a `hash_revision`, none were requested.
fn not_compared(view: &ClusterView<'_>) -> Option<Finding> {
    view.observation.hash_revision?;
    let missing = view.compare_hashes(|_member| true).missing;
    let has_pair_to_compare = view.responding_members().filter(|m| m.is_voter()).count() >= 2;
    if missing.is_empty() || !has_pair_to_compare {
        return None;
    }
    let names: Vec<_> = missing.iter().map(|(m, _)| m.label()).collect();
    let cause = format!("no comparable hash is available for {}", names.join(", "));
    let mut finding = NOT_COMPARED.finding(Subject::Cluster, cause);
    // A member that is not healthy has a finding that says more.
    if missing.iter().all(|(it, _)| !it.health.is_healthy()) && !view.compactions_differ() {
        finding.severity = Severity::Info;
    }
    for (member, reason) in missing {
        finding = finding.with_member_evidence("HashKV", member, reason);
    }
    if view.compactions_differ() {
        finding.cause += ", because the members were compacted at different revisions, as after restores of different backups";
        finding = finding.with_remedy(DIFFERENT_COMPACTIONS);
    }
    Some(finding.with_command(view.commands().health_command()))
}

fn check_leaders(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    for member in view.responding_members().filter(|m| m.leader().is_none()) {
        let finding = NO_LEADER.finding(member.subject(), "it has no contact with a leader");
        findings.push(finding.with_member_evidence("status", member, "leader 0"));
    }
    let following = view.responding_members().filter(|m| m.leader().is_some());
    let leaders = group_labels_by(following, |m| {
        Some(format!("leader {}", m.status.value()?.leader))
    });
    if leaders.len() > 1 {
        let cause = "an election just took place, or the network is partitioned";
        let finding = LEADERS_DIFFER.finding(Subject::Cluster, cause);
        findings.push(finding.with_grouped_evidence("status", leaders));
    }
}

fn raft_lag(view: &ClusterView<'_>, member: &MemberView<'_>, status: &Status) -> Option<Finding> {
    let members = view.responding_members();
    let mut statuses = members.filter_map(|other| other.observed.status.value());
    let leader = statuses.find(|other| other.header.member_id == status.leader)?;
    let lag = leader.raft_index.saturating_sub(status.raft_index);
    if lag <= MAX_RAFT_LAG {
        return None;
    }
    let evidence = format!(
        "raft index {}, the leader's is {} ({lag} behind)",
        status.raft_index, leader.raft_index
    );
    let finding = RAFT_LAG
        .finding(member.subject(), "it does not keep up with the leader")
        .with_member_evidence("status", member, evidence)
        .with_command(view.commands().health_command());
    Some(finding)
}

fn applied_lag(member: &MemberView<'_>, status: &Status) -> Option<Finding> {
    // Releases before 3.4 report no applied index.
    if status.raft_applied_index == 0 {
        return None;
    }
    let lag = status.raft_index.saturating_sub(status.raft_applied_index);
    if lag <= MAX_APPLIED_LAG {
        return None;
    }
    let cause = "it applies changes more slowly than they are committed";
    let evidence = format!(
        "committed {}, applied {} ({lag} behind)",
        status.raft_index, status.raft_applied_index
    );
    let finding = APPLIED_LAG.finding(member.subject(), cause);
    Some(finding.with_member_evidence("status", member, evidence))
}
