// SPDX-License-Identifier: Apache-2.0

//! Rules for the tests of the peer connections (*links*), which a health check runs from each node if a
//! member lags. The `slowness` family reports these findings.

use model::{LinkResult, PeerLink};
use planner::Need;

use super::load::{PEER_SLOW, SLOW_ROUND_TRIP_SECONDS};
use crate::report::{Finding, Severity};
use crate::rules::latency::{Latency, SLOW_SECONDS, format_duration};
use crate::rules::{ClusterView, MemberView, Rule, rank};

pub(super) const REFUSED: Rule = Rule {
    id: "peer-refused",
    title: "connections to a peer port are refused",
    severity: Severity::Warning,
    rank: rank::CAUSE + 12,
    condition: "a member answers clients, but another member's node is refused at its peer URL",
    authority: "TCP",
    meaning: "etcd listens for peers on another address, or a firewall rejects the connection.",
    need: Need::NodeRepair,
    remedy: "Compare --listen-peer-urls of the refusing member with its peer URL. If they agree, \
             remove the firewall rule that rejects that port.",
    reference: "docs/guides/slow.md",
};
pub(super) const BLOCKED: Rule = Rule {
    id: "peer-blocked",
    title: "a peer port cannot be reached from another member",
    condition: "nine attempts to connect from a member's node to a running member's peer URL get \
                no answer, or there is no route",
    meaning: "A firewall drops the packets, or a route is missing.",
    remedy: "Allow that TCP port between the nodes in their firewalls and security groups, and \
             check their routes. The members then reconnect by themselves.",
    ..REFUSED
};
pub(super) const MTU: Rule = Rule {
    id: "peer-mtu",
    title: "an MTU problem drops large packets between members",
    condition: "small packets reach a peer port, but one of full size is not acknowledged",
    meaning: "The path carries smaller packets than the nodes send, and does not tell them so.",
    remedy: "Lower the MTU of the nodes' interfaces to what the path carries, or raise that of the \
             tunnel or switch between them. Do not filter ICMP messages about packet size.",
    ..REFUSED
};
pub(super) const LOSS: Rule = Rule {
    id: "peer-packet-loss",
    title: "a link between members loses packets",
    condition: "a member lags, and at least 4 packets and 3 % of a test are lost on a peer link",
    meaning: "Requests stall while TCP sends the lost packets again.",
    remedy: "Check the interfaces, cables, switches and rate limits on that path for errors and \
             dropped packets.",
    ..REFUSED
};

/// A tested connection from one member's node to another member's peer port.
struct Link<'v, 'a> {
    from: &'v MemberView<'a>,
    to: &'v MemberView<'a>,
    test: &'a PeerLink,
}

impl Link<'_, '_> {
    fn involves(&self, member: &MemberView<'_>) -> bool {
        [self.from.id(), self.to.id()].contains(&member.id())
    }

    fn triggers(&self, rule: &Rule) -> bool {
        self.triggered_rule() == Some(rule)
    }

    fn name(&self) -> String {
        format!("{} to {}", self.from.label(), self.to.label())
    }

    fn triggered_rule(&self) -> Option<&'static Rule> {
        match self.test.result {
            // A member that is still starting also refuses, so this is a fault only if it answers clients.
            LinkResult::Refused => self.to.answers_as_listed.then_some(&REFUSED),
            LinkResult::Silent | LinkResult::NoRoute => Some(&BLOCKED),
            LinkResult::Connected {
                lost_packets: Some(lost),
                sent_packets: Some(sent),
                ..
            } if lost >= 4 && f64::from(lost) >= 0.03 * f64::from(sent) => Some(&LOSS),
            LinkResult::Connected {
                carries_large_packets: Some(false),
                ..
            } => Some(&MTU),
            LinkResult::Connected {
                round_trip_microseconds,
                ..
            } => {
                let seconds = f64::from(round_trip_microseconds) / 1e6;
                let ends = [self.from, self.to].map(Latency::from_member);
                let either_end_waits = ends.iter().flatten().any(|end| end.waits_for_raft());
                // A linearizable read on a follower needs two round trips, so the read becomes slow when one
                // round trip takes half of `SLOW_SECONDS`.
                let delays_reads = seconds >= SLOW_SECONDS / 2.0 && either_end_waits;
                (seconds > SLOW_ROUND_TRIP_SECONDS || delays_reads).then_some(&PEER_SLOW)
            }
        }
    }

    fn describe_result(&self) -> String {
        let address = &self.test.address;
        match self.test.result {
            LinkResult::Refused => format!("{address} refuses the connection"),
            LinkResult::Silent => format!("{address} does not answer"),
            LinkResult::NoRoute => format!("{address} is reported as unreachable"),
            LinkResult::Connected { mtu_bytes, .. } if self.triggers(&MTU) => {
                format!("small packets arrive, but full ones do not (MTU {mtu_bytes})")
            }
            LinkResult::Connected {
                round_trip_microseconds,
                sent_packets,
                lost_packets,
                ..
            } => {
                let time = format_duration(f64::from(round_trip_microseconds) / 1e6);
                let packets = lost_packets.zip(sent_packets);
                let loss =
                    packets.map(|(lost, sent)| format!(", {lost} of {sent} small packets lost"));
                format!("round trip {time}{}", loss.unwrap_or_default())
            }
        }
    }
}

fn tested_links<'v, 'a>(view: &'v ClusterView<'a>) -> Vec<Link<'v, 'a>> {
    let mut links = Vec::new();
    for (_, from) in view.listed() {
        for test in from.observed.measurement.iter().flat_map(|it| &it.links) {
            // A test of an outdated address says nothing about the network.
            let to = view
                .member(test.to)
                .filter(|to| view.address_change(to).is_none());
            links.extend(to.map(|to| Link { from, to, test }));
        }
    }
    links
}

/// Whether every link of a member was tested completely, in both directions.
pub(super) fn are_tested(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    let is_complete = |link: &&Link<'_, '_>| {
        link.involves(member)
            && matches!(
                link.test.result,
                LinkResult::Connected {
                    lost_packets: Some(_),
                    carries_large_packets: Some(_),
                    ..
                }
            )
    };
    let peers = view.listed().count().saturating_sub(1);
    tested_links(view).iter().filter(is_complete).count() == 2 * peers
}

/// Returns one finding for each kind of fault that the tests show.
pub(in crate::rules) fn findings(view: &ClusterView<'_>) -> Vec<Finding> {
    let links = tested_links(view);
    let kinds = [
        (&REFUSED, "connections are refused"),
        (&BLOCKED, "a firewall or a missing route blocks connections"),
        (&MTU, "large packets are dropped"),
        (&LOSS, "packets are lost"),
        (&PEER_SLOW, "the round trip is long"),
    ];
    let finding_for = |(rule, fault)| fault_finding(&links, rule, fault);
    kinds.into_iter().filter_map(finding_for).collect()
}

/// Reports the links that trigger `rule`. The finding's subject is the member that most of those links share.
/// In a tie, an unhealthy member is preferred.
fn fault_finding(links: &[Link<'_, '_>], rule: &Rule, fault: &str) -> Option<Finding> {
    let is_lossy_either_way = |link: &Link<'_, '_>| {
        links.iter().any(|other| {
            other.involves(link.from) && other.involves(link.to) && other.triggers(&LOSS)
        })
    };
    // A lossy link is not reported as an MTU problem, because the large packet may have arrived and
    // only its acknowledgement been lost.
    let (faulty, others): (Vec<_>, Vec<_>) = links
        .iter()
        .partition(|link| link.triggers(rule) && !(*rule == MTU && is_lossy_either_way(link)));
    let ends = faulty.iter().flat_map(|link| [link.from, link.to]);
    let member = ends.max_by_key(|member| {
        let fault_count = faulty.iter().filter(|link| link.involves(member)).count();
        (fault_count, !member.health.is_healthy())
    })?;
    let names = Vec::from_iter(faulty.iter().map(|link| link.name()));
    let cause = format!("{fault} from {}", names.join(", "));
    let mut finding = rule.finding(member.subject(), cause);
    let its_other_links = others.iter().filter(|link| link.involves(member));
    for link in faulty.iter().chain(its_other_links) {
        finding = finding.with_evidence(link.name(), link.describe_result());
    }
    Some(finding)
}
