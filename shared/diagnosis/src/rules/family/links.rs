// SPDX-License-Identifier: Apache-2.0

//! Rules for the tests of the peer connections (*links*), which a health check runs from each node if a
//! member lags. The `slowness` family reports these findings.

use super::load::{PEER_SLOW, SLOW_ROUND_TRIP_SECONDS};
use crate::model::{Finding, LinkResult, PeerLink, Severity};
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
    remedy: "Compare --listen-peer-urls of the refusing member with its peer URL. If they agree, \
             remove the firewall rule that rejects that port.",
    reference: "docs/reference/slowness.md",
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
        let (triggered, _) = self.evaluate();
        triggered == Some(rule)
    }

    fn name(&self) -> String {
        format!("{} to {}", self.from.label(), self.to.label())
    }

    /// Returns the rule that the link triggers, if any, and what was measured.
    fn evaluate(&self) -> (Option<&'static Rule>, String) {
        let address = &self.test.address;
        match self.test.result {
            // This is a fault only if the member answers clients, because it may still be starting.
            LinkResult::Refused => (
                self.to.answers_as_listed.then_some(&REFUSED),
                format!("{address} refuses the connection"),
            ),
            LinkResult::Silent => (Some(&BLOCKED), format!("{address} does not answer")),
            LinkResult::NoRoute => (
                Some(&BLOCKED),
                format!("{address} is reported as unreachable"),
            ),
            LinkResult::Connected {
                round_trip_microseconds,
                mtu_bytes,
                sent_packets,
                lost_packets,
                carries_large_packets,
            } => {
                let seconds = f64::from(round_trip_microseconds) / 1e6;
                let packets = lost_packets.zip(sent_packets);
                let mut text = format!("round trip {}", format_duration(seconds));
                text.extend(
                    packets.map(|(lost, sent)| format!(", {lost} of {sent} small packets lost")),
                );
                let ends = [self.from, self.to].map(Latency::from_member);
                let either_end_waits = ends.iter().flatten().any(|end| end.waits_for_raft());
                let loses_packets = packets.is_some_and(|(lost, sent)| {
                    lost >= 4 && f64::from(lost) >= 0.03 * f64::from(sent)
                });
                let rule = if loses_packets {
                    Some(&LOSS)
                } else if carries_large_packets == Some(false) {
                    text = format!("small packets arrive, but full ones do not (MTU {mtu_bytes})");
                    Some(&MTU)
                } else {
                    // A follower's read needs two round trips, so half of `SLOW_SECONDS` makes it slow.
                    (seconds > SLOW_ROUND_TRIP_SECONDS
                        || (seconds >= SLOW_SECONDS / 2.0 && either_end_waits))
                        .then_some(&PEER_SLOW)
                };
                (rule, text)
            }
        }
    }
}

fn tested_links<'v, 'a>(view: &'v ClusterView<'a>) -> Vec<Link<'v, 'a>> {
    let mut links = Vec::new();
    for (_, from) in view.listed() {
        for test in from.observed.measurement.iter().flat_map(|it| &it.links) {
            links.extend(view.member(test.to).map(|to| Link { from, to, test }));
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
    // A member has a link to and from each of the n - 1 others, so all of them number 2n - 2.
    tested_links(view).iter().filter(is_complete).count() + 2 == 2 * view.listed().count()
}

/// One finding for each kind of fault, about the member that most of the faulty links share.
pub(in crate::rules) fn findings(view: &ClusterView<'_>) -> Vec<Finding> {
    let links = tested_links(view);
    let is_lossy_either_way = |link: &Link<'_, '_>| {
        links.iter().any(|other| {
            other.involves(link.from) && other.involves(link.to) && other.triggers(&LOSS)
        })
    };
    let kinds = [
        (&REFUSED, "connections are refused"),
        (&BLOCKED, "a firewall or a missing route blocks connections"),
        (&MTU, "large packets are dropped"),
        (&LOSS, "packets are lost"),
        (&PEER_SLOW, "the round trip is long"),
    ];
    let finding_for = |(rule, fault): (&Rule, &str)| {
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
        let finding = rule.finding(member.subject(), cause);
        let evidence_links = faulty
            .iter()
            .chain(others.iter().filter(|link| link.involves(member)));
        Some(evidence_links.fold(finding, |finding, link| {
            let (_, measured) = link.evaluate();
            finding.with_evidence(link.name(), measured)
        }))
    };
    kinds.into_iter().filter_map(finding_for).collect()
}
