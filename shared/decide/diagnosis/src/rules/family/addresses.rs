// SPDX-License-Identifier: Apache-2.0

//! Rules for members whose address has changed, or that were restored as separate clusters.

use model::url::is_loopback;
use planner::Need;

use crate::report::{Finding, Severity, Subject};
use crate::rules::{ClusterView, Family, MemberView, Rule, rank};
use crate::view::{AddressChange, labels};

pub(crate) const FAMILY: Family = Family {
    name: "addresses",
    rules: &[MOVED, RESTORED],
    check,
};

pub(crate) const MOVED: Rule = Rule {
    id: "member-moved",
    title: "the member's address has changed",
    severity: Severity::Degraded,
    rank: rank::ROOT,
    condition: "its node no longer has its advertised address, or it is listed at another address \
                than the one that it advertises; this is a warning while the member is healthy",
    authority: "etcd runtime configuration guide",
    meaning: "The other members cannot connect to it. It can still look healthy, because it also \
              opens connections itself. A restore without --initial-advertise-peer-urls lists the \
              member at localhost.",
    need: Need::Procedure,
    remedy: "Give the node its old address again. To keep the new one, change the certificates, the \
             member list and the settings, in that order, with the commands that `kubectl etcd-health \
             --ssh USER@HOST` prints.",
    reference: "docs/guides/addresses.md",
};
pub(crate) const RESTORED: Rule = Rule {
    id: "restored-separately",
    title: "each node runs its own single-member cluster",
    severity: Severity::Critical,
    rank: rank::ROOT + 3,
    condition: "members that are configured as one cluster each have data, accept writes and list \
                only themselves",
    authority: "etcd member lists",
    meaning: "A snapshot was restored on each node without the full --initial-cluster. Every node \
              looks healthy, but their data diverges with each write.",
    need: Need::DataChoice,
    remedy: "Stop the API servers, then recover the cluster from one of the members. Writes that \
             only the others have cannot be merged.",
    reference: "docs/guides/recover.md",
};

fn check(view: &ClusterView<'_>, findings: &mut Vec<Finding>) {
    let restored = view.separately_restored();
    if !restored.is_empty() {
        let cause = format!(
            "{} each list only themselves, as they do after separate restores, and their data diverges \
             with every write",
            labels(restored.iter().copied())
        );
        findings.push(RESTORED.finding(Subject::Cluster, cause));
    }
    let moves = view.moved_members();
    if moves.is_empty() {
        return;
    }
    let remedy = view
        .address_change_remedy(&moves)
        .with_effects(view.cure_effects(moves.iter().map(|(it, _)| *it)));
    // All findings share this line, so that the report fits on one screen if every member has moved.
    let entries = moves.iter().map(|(member, _)| {
        let urls = member
            .listed()
            .map(|entry| model::url::hosts(&entry.peer_urls));
        format!(
            "{} at {}",
            member.label(),
            urls.unwrap_or_default().join(" and ")
        )
    });
    let entries = Vec::from_iter(entries).join(", ");
    findings.extend(moves.iter().map(|(member, moved)| Finding {
        remedy: remedy.clone(),
        ..moved_finding(member, moved).with_evidence("member list", &entries)
    }));
}

/// Says whether the member's settings or its entry in the member list has the old address.
fn moved_finding(member: &MemberView<'_>, moved: &AddressChange) -> Finding {
    let old = &moved.old;
    let addresses = member.node_addresses();
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    let new = moved.new.clone().unwrap_or_else(|| addresses.join(" or "));
    let cause = match (moved.has_old_settings, is_loopback(old)) {
        (true, _) => format!("it is configured for {old}, but its node now has {new}"),
        (false, true) => format!("it is listed at {old}, as after a restore, but advertises {new}"),
        (false, false) => format!("it is listed at {old}, but now advertises {new}"),
    };
    let mut finding = MOVED.finding(member.subject(), cause);
    if member.health.is_healthy() {
        finding = finding.with_severity(Severity::Warning);
    }
    // The move must not hide the other findings of a healthy member, or a loss of data.
    if member.health.is_healthy() || member.has_lost_its_data() {
        finding.rank = rank::INDEPENDENT;
    }
    finding
}
