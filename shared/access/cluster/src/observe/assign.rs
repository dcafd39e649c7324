// SPDX-License-Identifier: Apache-2.0

//! Builds one `MemberObservation` for each member, once all probes have finished. An `answer` is the result
//! of probing one endpoint, even if that failed. The [`ReferenceList`] is the member list chosen as true.

use std::collections::{BTreeMap, BTreeSet};

use etcd_api::{Endpoint, is_loopback_or_wildcard};
use model::{
    KubernetesObservation, ListedMember, MemberObservation, NodeObservation, Probe, ProbeError,
    ProbeErrorKind, ProcessObservation, TlsObservation,
};

use super::EndpointProbes;
use super::process_match::{
    MemberToMatch, client_endpoints, peer_endpoints, take_member_processes,
};
use super::reference_list::ReferenceList;

pub type PeerTls = (Endpoint, Probe<TlsObservation>);

/// Matches probe results, processes and nodes to the members in `list`, without I/O. Processes and
/// responding servers that match no member follow the listed members in the result.
pub(crate) fn assign(
    list: &ReferenceList,
    mut probes: Vec<EndpointProbes>,
    mut processes: Vec<ProcessObservation>,
    peer_tls: &[PeerTls],
    kubernetes: Option<&KubernetesObservation>,
    user_endpoints: &[Endpoint],
) -> Vec<MemberObservation> {
    let endpoints = endpoints_by_member(&list.members);
    let answers = take_member_answers(list, &endpoints, &mut probes);
    let mut candidates = Vec::new();
    for (member, endpoints) in list.members.iter().zip(&endpoints) {
        candidates.push(MemberToMatch {
            member,
            endpoints,
            node: find_node(member, &list.members, kubernetes),
        });
    }
    let member_processes = take_member_processes(&candidates, &mut processes);
    let mut members = Vec::new();
    for ((candidate, answer), process) in candidates.iter().zip(answers).zip(member_processes) {
        let member = candidate.member;
        let peer = peer_tls
            .iter()
            .find(|(endpoint, _)| peer_endpoints(member).contains(endpoint));
        members.push(MemberObservation {
            label: label(member, &list.members),
            process,
            peer_tls: peer.map_or(Probe::NotTried, |(_, probe)| probe.clone()),
            node: candidate.node.cloned(),
            ..member_observation(answer, Some(member.clone()))
        });
    }
    // Add the processes and responses that match no listed member.
    let is_only_process = members.is_empty() && processes.len() == 1;
    for process in processes {
        let name = process.config.get("name");
        let label = name.unwrap_or(&process.name).to_owned();
        let mut client_urls = client_endpoints(&process);
        // A pod that advertises only its Service is asked at the host of its peer URL.
        if process.replica().is_some() {
            let peers = model::url::hosts(&process.config.urls("initial-advertise-peer-urls"));
            if let Some((client, host)) = client_urls.first().zip(peers.into_iter().next()) {
                client_urls.push(Endpoint {
                    host,
                    ..client.clone()
                });
            }
        }
        // A loopback address identifies a process only if there is no other.
        if is_only_process {
            client_urls.extend(etcd_api::config::endpoints_or_loopback(&process.config));
            let urls = process.config.urls("advertise-client-urls");
            client_urls.extend(
                urls.iter()
                    .flat_map(|url| Endpoint::parse(url, /* default_tls */ true)),
            );
        }
        let answer = remove_first(&mut probes, |answer| {
            has_address(&client_urls, &answer.endpoint)
        });
        members.push(MemberObservation {
            label,
            process: Some(process),
            ..member_observation(answer, /* listed */ None)
        });
    }
    for answer in probes {
        // An endpoint without a response header was silent, and may only be a guess from flags. It
        // is kept if the user named it, or if there is no member list to report instead.
        let port = common_client_port(&list.members);
        let is_its_url = |member| has_address(&member_endpoints(member, port), &answer.endpoint);
        let is_named_but_unlisted =
            has_address(user_endpoints, &answer.endpoint) && !list.members.iter().any(is_its_url);
        if answer.header().is_some() || list.members.is_empty() || is_named_but_unlisted {
            let label = answer.endpoint.authority();
            members.push(MemberObservation {
                label,
                ..member_observation(Some(answer), /* listed */ None)
            });
        }
    }
    members
}

/// Moves each member's answer out of `probes`, matching by id first and by address second. A
/// foreign server at a member's address is thus matched only if no response has that member's id.
fn take_member_answers(
    list: &ReferenceList,
    endpoints: &[Vec<Endpoint>],
    probes: &mut Vec<EndpointProbes>,
) -> Vec<Option<EndpointProbes>> {
    let has_id_of = |member: &ListedMember, answer: &EndpointProbes| {
        answer.header().is_some_and(|header| {
            header.member_id == member.id && list.cluster_id.is_none_or(|c| c == header.cluster_id)
        })
    };
    let mut answers = Vec::new();
    for (member, member_urls) in list.members.iter().zip(endpoints) {
        // Prefer the member's own address, because another member's address may lead to it too.
        let answer = remove_first(probes, |answer| {
            has_id_of(member, answer) && has_address(member_urls, &answer.endpoint)
        })
        .or_else(|| remove_first(probes, |answer| has_id_of(member, answer)));
        answers.push(answer);
    }
    for ((member, slot), member_urls) in list.members.iter().zip(&mut answers).zip(endpoints) {
        if slot.is_none() {
            *slot = remove_first(probes, |answer| has_address(member_urls, &answer.endpoint));
        }
        if slot.is_none() {
            // Accept another port of the host only if it was silent. A response would be another server's.
            *slot = remove_first(probes, |answer| {
                // A sole member without an address of its own may have been asked at any name.
                let has_no_address = list.members.len() == 1
                    && member_urls
                        .iter()
                        .all(|it| is_loopback_or_wildcard(&it.host));
                answer.header().is_none()
                    && (has_no_address || is_on_host_of(member, member_urls, &answer.endpoint))
            });
        }
    }
    // Servers that were each restored alone with etcd's default peer URL share their ids. Only
    // their member lists tell them apart, so an answer with another list stays in `probes`.
    let is_separate_restore = |answer: &EndpointProbes| {
        let reported = answer.member_list.value().map(|(_, members)| members);
        list.members.len() == 1
            && reported.is_some_and(|members| members.len() == 1 && *members != list.members)
    };
    // Drop other answers with a member's id. They came from its second address, such as a load balancer.
    probes.retain(|answer| {
        is_separate_restore(answer) || !list.members.iter().any(|member| has_id_of(member, answer))
    });
    answers
}

/// Returns the member's name, with its id if the name is not unique.
fn label(member: &ListedMember, list: &[ListedMember]) -> String {
    let label = member.label();
    let same_name = list.iter().filter(|other| other.label() == label);
    if same_name.count() > 1 {
        format!("{label}@{}", member.id)
    } else {
        label
    }
}

/// Converts probe results to an observation. `listed` is the entry in the member list, if any.
fn member_observation(
    answer: Option<EndpointProbes>,
    listed: Option<ListedMember>,
) -> MemberObservation {
    let is_learner = listed.as_ref().is_some_and(|member| member.is_learner);
    let Some(answer) = answer else {
        return MemberObservation {
            listed,
            ..MemberObservation::default()
        };
    };
    // Nothing was asked, so nothing may count against the member.
    if answer.status.error().map(|it| it.kind) == Some(ProbeErrorKind::TlsRequired) {
        return MemberObservation {
            listed,
            endpoint: Some(answer.endpoint.to_string()),
            status: Probe::Skipped {
                reason: ProbeError::WITHOUT_TLS.to_owned(),
            },
            ..MemberObservation::default()
        };
    }
    let linearizable_read = if is_learner && answer.linearizable_read.error().is_some() {
        Probe::Skipped {
            reason: "a learner does not serve linearizable reads".to_owned(),
        }
    } else {
        answer.linearizable_read
    };
    let member_list = match answer.member_list {
        Probe::Answered { value, took_ms } => {
            let (_header, value) = value;
            Probe::Answered { value, took_ms }
        }
        Probe::Failed { error } => Probe::Failed { error },
        Probe::Skipped { reason } => Probe::Skipped { reason },
        Probe::NotTried => Probe::NotTried,
    };
    MemberObservation {
        listed,
        endpoint: Some(answer.endpoint.to_string()),
        status: answer.status,
        linearizable_read,
        serializable_read: answer.serializable_read,
        member_list,
        alarms: answer.alarms,
        http_health: answer.http_health,
        http_readyz: answer.http_readyz,
        metrics: answer.metrics,
        client_tls: answer.client_tls,
        clock_offset_seconds: answer.clock_offset_seconds,
        ..MemberObservation::default()
    }
}

fn remove_first<T>(list: &mut Vec<T>, predicate: impl Fn(&T) -> bool) -> Option<T> {
    let index = list.iter().position(predicate)?;
    Some(list.remove(index))
}

const DEFAULT_CLIENT_PORT: u16 = 2379;

/// Returns the endpoints at which to probe a member. A loopback or wildcard client URL gets the peer's
/// host (k0s advertises https://127.0.0.1:2379). A member that never started gets the peer's host with
/// `common_client_port`.
fn member_endpoints(member: &ListedMember, common_client_port: u16) -> Vec<Endpoint> {
    let peers = peer_endpoints(member);
    let mut peer_hosts = peers.iter().map(|peer| &peer.host);
    let peer_host = peer_hosts.find(|host| !is_loopback_or_wildcard(host));
    let mut endpoints = Vec::new();
    for url in &member.client_urls {
        let Ok(mut endpoint) = Endpoint::parse(url, /* default_tls */ true) else {
            continue;
        };
        if is_loopback_or_wildcard(&endpoint.host)
            && let Some(host) = peer_host
        {
            endpoint.host.clone_from(host);
        }
        base::list::add_new(&mut endpoints, [endpoint]);
    }
    if endpoints.is_empty()
        && let Some(peer) = peers.first()
    {
        endpoints.push(Endpoint {
            tls: peer.tls,
            host: peer.host.clone(),
            port: common_client_port,
        });
    }
    endpoints
}

/// Returns the client port that all members share, or else etcd's default.
fn common_client_port(list: &[ListedMember]) -> u16 {
    let urls = list.iter().flat_map(|member| &member.client_urls);
    let ports: BTreeSet<u16> = urls
        .filter_map(|url| Some(Endpoint::parse(url, /* default_tls */ true).ok()?.port))
        .collect();
    match ports.first() {
        Some(port) if ports.len() == 1 => *port,
        _ => DEFAULT_CLIENT_PORT,
    }
}

/// Returns each member's endpoints. Helm charts let every member advertise the Service, which leads to any member.
/// So an endpoint that several advertise is dropped. If a member has no other, it gets the host of its peer URL.
pub(crate) fn endpoints_by_member(list: &[ListedMember]) -> Vec<Vec<Endpoint>> {
    let port = common_client_port(list);
    let mut by_member: Vec<Vec<Endpoint>> =
        list.iter().map(|m| member_endpoints(m, port)).collect();
    let mut advertiser_counts: BTreeMap<String, usize> = BTreeMap::new();
    for endpoint in by_member.iter().flatten() {
        *advertiser_counts.entry(endpoint.authority()).or_default() += 1;
    }
    for (member, endpoints) in list.iter().zip(&mut by_member) {
        // If TLS was chosen, its URLs come first. A probe of a plain one must not take their place.
        if endpoints.first().is_some_and(|it| it.tls) {
            endpoints.retain(|it| it.tls);
        }
        let is_unshared =
            |endpoint: &Endpoint| advertiser_counts.get(&endpoint.authority()) == Some(&1);
        if endpoints.iter().any(is_unshared) {
            endpoints.retain(is_unshared);
        } else if let Some(peer) = peer_endpoints(member).pop()
            && !is_loopback_or_wildcard(&peer.host)
        {
            endpoints.truncate(1);
            for endpoint in endpoints {
                endpoint.host.clone_from(&peer.host);
            }
        }
    }
    by_member
}

fn has_address(endpoints: &[Endpoint], wanted: &Endpoint) -> bool {
    let is_wanted = |it: &Endpoint| it.host == wanted.host && it.port == wanted.port;
    endpoints.iter().any(is_wanted)
}

fn is_on_host_of(member: &ListedMember, client_urls: &[Endpoint], endpoint: &Endpoint) -> bool {
    !is_loopback_or_wildcard(&endpoint.host)
        && peer_endpoints(member)
            .iter()
            .chain(client_urls)
            .any(|e| e.host == endpoint.host)
}

/// Finds a member's node by address, or else by name if no other member has that name.
fn find_node<'a>(
    member: &ListedMember,
    list: &[ListedMember],
    kubernetes: Option<&'a KubernetesObservation>,
) -> Option<&'a NodeObservation> {
    let hosts: Vec<String> = peer_endpoints(member)
        .into_iter()
        .chain(member_endpoints(member, DEFAULT_CLIENT_PORT))
        .map(|e| e.host)
        .collect();
    let nodes = &kubernetes?.nodes;
    let has_host = |node: &&NodeObservation| hosts.iter().any(|host| node.addresses.contains(host));
    let same_name = list.iter().filter(|other| other.name == member.name);
    let by_name = nodes.iter().find(|node| node.name == member.name);
    let by_unique_name = by_name.filter(|_| same_name.count() == 1);
    nodes.iter().find(has_host).or(by_unique_name)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use model::{ClusterId, MemberId, ReadProbe, ResponseHeader};

    const SERVICE: &str = "http://etcd.databases.svc:2379";

    #[test]
    fn a_member_that_advertises_only_the_service_is_asked_at_its_own_name() {
        let mut members = list().members;
        for member in &mut members {
            member.client_urls = vec![SERVICE.to_owned()];
        }
        for (member, endpoints) in members.iter().zip(endpoints_by_member(&members)) {
            let expected = member.peer_urls[0].replace(":2380", ":2379");
            assert_eq!(
                Vec::from_iter(endpoints.iter().map(Endpoint::to_string)),
                [expected]
            );
        }
    }

    /// Returns members that also advertise the Service, as in Helm charts.
    fn list() -> ReferenceList {
        ReferenceList {
            cluster_id: Some(ClusterId(1)),
            members: (1..=3)
                .map(|id| ListedMember {
                    id: MemberId(id),
                    name: format!("etcd-{id}"),
                    peer_urls: vec![format!("http://etcd-{id}.headless:2380")],
                    client_urls: vec![
                        format!("http://etcd-{id}.headless:2379"),
                        SERVICE.to_owned(),
                    ],
                    is_learner: false,
                })
                .collect(),
            ..ReferenceList::default()
        }
    }

    fn answer(url: &str, member: u64) -> EndpointProbes {
        let header = ResponseHeader {
            cluster_id: ClusterId(1),
            member_id: MemberId(member),
            ..ResponseHeader::default()
        };
        EndpointProbes {
            serializable_read: Probe::answered(ReadProbe { header }, Duration::ZERO),
            ..EndpointProbes::not_probed(Endpoint::parse(url, false).unwrap())
        }
    }

    fn endpoints(probes: Vec<EndpointProbes>) -> Vec<Option<String>> {
        let members = assign(&list(), probes, Vec::new(), &[], None, &[]);
        members.into_iter().map(|m| m.endpoint).collect()
    }

    #[test]
    fn a_shared_address_belongs_to_no_member() {
        let client_urls: Vec<Vec<String>> = endpoints_by_member(&list().members)
            .into_iter()
            .map(|client_urls| client_urls.iter().map(ToString::to_string).collect())
            .collect();
        let expected = [1, 2, 3].map(|id| vec![format!("http://etcd-{id}.headless:2379")]);
        assert_eq!(client_urls, expected);
    }

    #[test]
    fn a_member_that_answers_at_two_addresses_appears_once() {
        let silent = EndpointProbes::not_probed(
            Endpoint::parse("http://etcd-2.headless:2379", false).unwrap(),
        );
        let probes = vec![
            answer(SERVICE, 1),
            answer("http://127.0.0.1:2379", 3),
            answer("http://etcd-1.headless:2379", 1),
            silent,
            answer("http://etcd-3.headless:2379", 3),
        ];
        let expected = [1, 2, 3].map(|id| Some(format!("http://etcd-{id}.headless:2379")));
        assert_eq!(endpoints(probes), expected);
    }

    #[test]
    fn a_silent_address_is_kept_if_it_was_named_and_is_not_listed() {
        let parse_endpoint = |url| Endpoint::parse(url, false).unwrap();
        let (balancer, other) = ("http://balancer:2379", "http://other:2379");
        let mut probes = vec![answer(balancer, 2)];
        probes.extend([1, 2, 3].map(|id| answer(&format!("http://etcd-{id}.headless:2379"), id)));
        probes.extend(
            [SERVICE, other, "http://guessed:2379"]
                .map(|url| EndpointProbes::not_probed(parse_endpoint(url))),
        );
        let named = [balancer, SERVICE, other].map(parse_endpoint);
        let members = assign(&list(), probes, Vec::new(), &[], None, &named);
        let labels: Vec<_> = members.iter().map(|m| m.label.as_str()).collect();
        assert_eq!(labels, ["etcd-1", "etcd-2", "etcd-3", "other:2379"]);
        let notes = super::super::named::unresponsive_url_notes(&named[1..], &members);
        assert!(matches!(&notes[..], [note] if note.starts_with(SERVICE)));
    }

    #[test]
    fn an_address_that_leads_to_another_member_is_reported() {
        let misrouted = || answer("http://etcd-3.headless:2379", 2);
        let right = || answer("http://etcd-2.headless:2379", 2);
        for probes in [vec![misrouted(), right()], vec![right(), misrouted()]] {
            let got = endpoints(probes);
            assert_eq!(got[2].as_deref(), Some("http://etcd-3.headless:2379"));
        }
    }

    #[test]
    fn a_server_on_another_port_is_not_the_silent_member() {
        let foreign_answer = |url: &str| {
            let mut answer = answer(url, 9);
            if let Probe::Answered { value, .. } = &mut answer.serializable_read {
                value.header.cluster_id = ClusterId(2);
            }
            answer
        };
        let probes = |port| {
            vec![
                answer("http://etcd-1.headless:2379", 1),
                foreign_answer(&format!("http://etcd-2.headless:{port}")),
                answer("http://etcd-3.headless:2379", 3),
            ]
        };
        assert_eq!(endpoints(probes(2383))[1], None);
        let foreign = endpoints(probes(2379)).swap_remove(1);
        assert_eq!(foreign.as_deref(), Some("http://etcd-2.headless:2379"));
    }

    #[test]
    fn a_member_that_never_started_is_asked_at_the_others_port() {
        let mut members = list().members;
        for member in &mut members {
            member.client_urls = vec![format!("http://{}:2383", member.name)];
        }
        members[1].client_urls.clear();
        let client_urls = endpoints_by_member(&members);
        assert_eq!(client_urls[1][0].to_string(), "http://etcd-2.headless:2383");
    }

    #[test]
    fn members_with_the_same_name_get_distinct_labels() {
        let mut list = list();
        list.members[1].name = "etcd-1".to_owned();
        let members = assign(&list, Vec::new(), Vec::new(), &[], None, &[]);
        let labels: Vec<_> = members.iter().map(|m| m.label.as_str()).collect();
        assert_eq!(labels, ["etcd-1@1", "etcd-1@2", "etcd-3"]);
    }
}
