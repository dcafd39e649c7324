// SPDX-License-Identifier: Apache-2.0

//! Keeps every endpoint and node that the user named in the observation.
//!
//! A member that was wiped and started alone lists only itself. The addresses that the user named
//! may then be the only evidence that the cluster had other members.

use etcd_api::{Endpoint, is_loopback_or_wildcard};
use model::{Distribution, MemberObservation, Probe};

use super::process_match::peer_endpoints;
use crate::access::NamedNode;

/// Returns an entry for each named node that shows no etcd process and matches no listed member.
/// `failures` holds the nodes that showed no process, each with the reason.
pub(super) fn unmatched_nodes(
    named: &[NamedNode],
    members: &[MemberObservation],
    failures: &[(String, String)],
    distribution: Option<Distribution>,
) -> Vec<MemberObservation> {
    let unmatched = named.iter().filter(|node| {
        !members
            .iter()
            .any(|member| runs_on(member, node, distribution))
    });
    let entry = |node: &NamedNode| {
        let failure = failures.iter().find(|(url, _)| *url == node.address);
        let reason = failure.map_or("no etcd process of this cluster was found", |(_, why)| why);
        MemberObservation {
            label: node.address.clone(),
            status: Probe::Skipped {
                reason: reason.to_owned(),
            },
            ..MemberObservation::default()
        }
    };
    unmatched.map(entry).collect()
}

/// Whether the member's process was seen on the node, or the two share a name or an address.
fn runs_on(
    member: &MemberObservation,
    node: &NamedNode,
    distribution: Option<Distribution>,
) -> bool {
    let process = member.process.as_ref();
    if process.is_some_and(|process| process.seen_on == node.address) {
        return true;
    }
    let Some(listed) = &member.listed else {
        return false;
    };
    let clients = listed.client_urls.iter();
    let clients = clients.filter_map(|url| Endpoint::parse(url, /* default_tls */ true).ok());
    let mut member_names: Vec<String> = clients
        .chain(peer_endpoints(listed))
        .map(|endpoint| endpoint.host)
        .collect();
    // RKE1 names a member after its node, with this prefix.
    member_names.extend(listed.name.strip_prefix("etcd-").map(str::to_owned));
    member_names.push(listed.name.clone());
    if let Some(kube_node) = &member.node {
        member_names.push(kube_node.name.clone());
        member_names.extend(kube_node.addresses.iter().cloned());
    }
    let mut names = node
        .names
        .iter()
        .filter(|name| !is_loopback_or_wildcard(name));
    names.any(|name| {
        member_names.contains(name)
            || distribution
                .is_some_and(|distribution| distribution.is_same_node(&listed.name, name))
    })
}

/// Returns a note for each named endpoint that does not answer, and is not shown because its member was
/// reached at another of its client URLs.
pub(super) fn unresponsive_url_notes(
    silent: &[Endpoint],
    members: &[MemberObservation],
) -> Vec<String> {
    let note = |endpoint: &Endpoint| {
        let url = endpoint.to_string();
        let is_shown = members.iter().any(|m| m.endpoint.as_ref() == Some(&url));
        (!is_shown).then(|| format!("{url} is in the member list, but it does not answer"))
    };
    silent.iter().filter_map(note).collect()
}

#[cfg(test)]
mod tests {
    use diagnosis::testing::{cluster, member_mut, process};

    use super::*;

    #[test]
    fn only_a_node_that_matches_no_member_gets_an_entry() {
        let mut observation = cluster(3);
        member_mut(&mut observation, 2).process = None;
        let node = |place: &str, name: &str| NamedNode {
            address: place.to_owned(),
            names: vec![name.to_owned()],
        };
        let named = [
            node(&process(1).seen_on, "alias"),
            node("ssh://10.0.0.2", "10.0.0.2"),
            node("ssh://n2", "n2"),
            node("ssh://10.0.0.9", "10.0.0.9"),
            node("ssh://worker", "worker"),
        ];
        let failures = [("ssh://10.0.0.9".to_owned(), "timed out".to_owned())];
        let found: Vec<_> = unmatched_nodes(&named, &observation.members, &failures, None)
            .into_iter()
            .map(|entry| (entry.label, entry.status))
            .collect();
        let expected = [
            ("ssh://10.0.0.9", "timed out"),
            ("ssh://worker", "no etcd process of this cluster was found"),
        ]
        .map(|(label, reason)| {
            let reason = reason.to_owned();
            (label.to_owned(), Probe::Skipped { reason })
        });
        assert_eq!(found, expected);
    }
}
