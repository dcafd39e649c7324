// SPDX-License-Identifier: Apache-2.0

//! Excludes other etcd clusters on the same nodes, such as kubespray's cluster for events. They can
//! share names and hosts with the target (the cluster being checked), but not ports.

use std::collections::BTreeSet;

use base::error::ShownError;
use etcd_api::{Endpoint, is_loopback_or_wildcard};
use model::{ListedMember, ProcessObservation};

use super::EndpointProbes;

const DEFAULT_CLIENT_PORT: u16 = 2379;

/// Host and port.
type Address = (String, u16);

/// The addresses that a process or a member list gives for its cluster.
#[derive(Clone, Debug, Default)]
struct ClusterAddresses {
    peers: BTreeSet<Address>,
    clients: BTreeSet<Address>,
}

/// Removes the processes and responses of other clusters on the same nodes, and returns a note about
/// them. The target is the cluster at the `named` endpoints, or else the one on etcd's default port.
///
/// Members are grouped by the addresses in their settings and lists. One that was started with a wrong
/// list still shares its own address with its cluster. Entries without any address are kept.
pub(crate) fn exclude_other_clusters(
    named: &[Endpoint],
    cached_members: &[ListedMember],
    processes: &mut Vec<ProcessObservation>,
    probes: &mut Vec<EndpointProbes>,
) -> Option<String> {
    let mut clusters: Vec<ClusterAddresses> = Vec::new();
    let process_addresses = processes.iter().map(ClusterAddresses::from_process);
    let probe_addresses = probes.iter().map(ClusterAddresses::from_probes);
    for addresses in process_addresses.chain(probe_addresses) {
        merge_cluster(&mut clusters, addresses);
    }
    let cached_addresses = ClusterAddresses::from_member_list(cached_members);
    merge_cluster(&mut clusters, cached_addresses);
    // `ClusterAddresses` omits loopback addresses, so also match a named endpoint by its member list.
    let named_answers = probes.iter().filter(|it| named.contains(&it.endpoint));
    let named_clusters = Vec::from_iter(named_answers.map(ClusterAddresses::from_probes));
    let is_named = |cluster: &ClusterAddresses| {
        let mut named_addresses = named.iter().map(address);
        named_addresses.any(|address| cluster.clients.contains(&address))
            || named_clusters.iter().any(|other| cluster.overlaps(other))
    };
    let best_rank = clusters.iter().map(ClusterAddresses::port_rank).min();
    let (targets, mut neighbours): (Vec<_>, Vec<_>) = clusters.into_iter().partition(|cluster| {
        if named.is_empty() {
            Some(cluster.port_rank()) == best_rank
        } else {
            is_named(cluster)
        }
    });
    // A neighbour runs on the target's hosts with other ports. Any other cluster stays in the report.
    neighbours.retain(|other| targets.iter().any(|own| other.shares_host_but_no_port(own)));
    if neighbours.is_empty() {
        return None;
    }
    let is_neighbour =
        |addresses: ClusterAddresses| neighbours.iter().any(|other| other.overlaps(&addresses));
    processes.retain(|process| !is_neighbour(ClusterAddresses::from_process(process)));
    probes.retain(|answer| !is_neighbour(ClusterAddresses::from_probes(answer)));
    let clients = neighbours.iter().flat_map(|other| &other.clients);
    let clients: Vec<String> = clients.map(authority).collect();
    Some(format!(
        "another etcd cluster runs on the same nodes and is not part of this report; check it \
         with `--endpoints {}`",
        clients.join(",")
    ))
}

/// Fails if several machines each run an etcd that only they can reach. Such servers have the same URLs and ids,
/// so one would be taken for another.
pub(crate) fn reject_separate_servers(processes: &[ProcessObservation]) -> Result<(), ShownError> {
    let machines = BTreeSet::from_iter(processes.iter().map(|it| it.seen_on.as_str()));
    let urls = |it: &ProcessObservation| it.config.urls("initial-advertise-peer-urls");
    let is_separate =
        |it: &ProcessObservation| it.config.has_only_local_peers() && it.pod.is_none();
    let has_lookalike = |one: &ProcessObservation| {
        processes
            .iter()
            .any(|other| other.seen_on != one.seen_on && urls(other) == urls(one))
    };
    if !processes.iter().all(is_separate) || !processes.iter().any(has_lookalike) {
        return Ok(());
    }
    Err(ShownError::usage(format!(
        "{} each run a separate etcd",
        Vec::from_iter(machines).join(", ")
    ))
    .caused_by("their peer URLs have loopback addresses, so they cannot form one cluster")
    .with_hint("name one of them at a time"))
}

/// Fails if two endpoints answer with the same ids from different processes.
pub(crate) fn reject_lookalikes(probes: &[EndpointProbes]) -> Result<(), ShownError> {
    let mut seen = std::collections::BTreeMap::new();
    for answer in probes {
        let Some((header, metrics)) = answer.header().zip(answer.metrics.value()) else {
            continue;
        };
        let started = metrics.now.process_start_seconds;
        if let Some((other, other_started)) = seen.insert(
            (header.cluster_id, header.member_id),
            (&answer.endpoint, started),
        ) && other_started != started
        {
            return Err(ShownError::usage(format!(
                "{other} and {} have the same ids, but are different processes",
                answer.endpoint
            ))
            .with_hint(
                "check that `--endpoints` and the other access flags name the same machine",
            ));
        }
    }
    Ok(())
}

/// Merges `new` with every cluster that shares an address with it.
fn merge_cluster(clusters: &mut Vec<ClusterAddresses>, mut new: ClusterAddresses) {
    if new.peers.is_empty() && new.clients.is_empty() {
        return;
    }
    clusters.retain_mut(|cluster| {
        let is_same = cluster.overlaps(&new);
        if is_same {
            new.peers.append(&mut cluster.peers);
            new.clients.append(&mut cluster.clients);
        }
        !is_same
    });
    clusters.push(new);
}

impl ClusterAddresses {
    fn from_process(process: &ProcessObservation) -> Self {
        let setting = |flag: &str| process.config.get(flag).unwrap_or_default();
        let members = setting("initial-cluster").split(',');
        let peers = members.filter_map(|pair| Some(pair.split_once('=')?.1));
        let clients = setting("listen-client-urls").split(',');
        Self {
            peers: routable_addresses(
                peers.chain(setting("initial-advertise-peer-urls").split(',')),
            ),
            clients: routable_addresses(clients.chain(setting("advertise-client-urls").split(','))),
        }
    }

    fn from_probes(probes: &EndpointProbes) -> Self {
        let mut addresses = match probes.member_list.value() {
            Some((_, list)) => Self::from_member_list(list),
            None => Self::default(),
        };
        if !is_loopback_or_wildcard(&probes.endpoint.host) {
            addresses.clients.insert(address(&probes.endpoint));
        }
        addresses
    }

    fn from_member_list(list: &[ListedMember]) -> Self {
        let peer_urls = list.iter().flat_map(|member| &member.peer_urls);
        let client_urls = list.iter().flat_map(|member| &member.client_urls);
        Self {
            peers: routable_addresses(peer_urls.map(String::as_str)),
            clients: routable_addresses(client_urls.map(String::as_str)),
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        !self.peers.is_disjoint(&other.peers) || !self.clients.is_disjoint(&other.clients)
    }

    /// Returns a sort key that puts a cluster on etcd's default client port first, and then the lowest port.
    fn port_rank(&self) -> (bool, u16) {
        let ports = self.clients.iter().map(|(_, port)| *port);
        let ports = ports.map(|port| (port != DEFAULT_CLIENT_PORT, port));
        ports.min().unwrap_or((true, u16::MAX))
    }

    /// Whether this cluster shares a host with `other`, but no port. A shared port indicates a
    /// misconfigured member instead. If `other` has no peers, too little is known about it to tell.
    fn shares_host_but_no_port(&self, other: &Self) -> bool {
        if other.peers.is_empty() {
            return false;
        }
        let hosts_and_ports = |cluster: &Self| -> (BTreeSet<String>, BTreeSet<u16>) {
            cluster.peers.union(&cluster.clients).cloned().unzip()
        };
        let (hosts, ports) = hosts_and_ports(self);
        let (other_hosts, other_ports) = hosts_and_ports(other);
        !hosts.is_disjoint(&other_hosts) && ports.is_disjoint(&other_ports)
    }
}

/// Parses the URLs, except loopback and wildcard addresses.
fn routable_addresses<'a>(urls: impl Iterator<Item = &'a str>) -> BTreeSet<Address> {
    urls.filter_map(|url| Endpoint::parse(url, /* default_tls */ true).ok())
        .filter(|endpoint| !is_loopback_or_wildcard(&endpoint.host))
        .map(|endpoint| address(&endpoint))
        .collect()
}

fn address(endpoint: &Endpoint) -> Address {
    (endpoint.host.clone(), endpoint.port)
}

fn authority((host, port): &Address) -> String {
    let endpoint = Endpoint {
        tls: true,
        host: host.clone(),
        port: *port,
    };
    endpoint.authority()
}

#[cfg(test)]
mod tests {
    use super::*;
    use diagnosis::testing as build;
    use model::EtcdConfig;

    /// Returns the process of member `index` in a cluster of `nodes` with these ports.
    fn process(index: usize, nodes: &[usize], client: u16, peer: u16) -> ProcessObservation {
        let list: Vec<String> = nodes
            .iter()
            .map(|node| format!("etcd{node}=https://10.0.0.{node}:{peer}"))
            .collect();
        let words = [
            format!("--name=etcd{index}"),
            format!("--advertise-client-urls=https://10.0.0.{index}:{client}"),
            format!(
                "--listen-client-urls=https://10.0.0.{index}:{client},https://127.0.0.1:{client}"
            ),
            format!("--initial-advertise-peer-urls=https://10.0.0.{index}:{peer}"),
            format!("--initial-cluster={}", list.join(",")),
        ];
        ProcessObservation {
            name: format!("etcd-{client}"),
            config: EtcdConfig::from_command(words.iter().map(String::as_str), []),
            ..build::process(index)
        }
    }

    fn silent(url: &str) -> EndpointProbes {
        EndpointProbes::not_probed(Endpoint::parse(url, true).unwrap())
    }

    const ALL: &[usize] = &[1, 2, 3];

    fn remaining_after_exclusion(
        named: &[&str],
        processes: Vec<ProcessObservation>,
    ) -> (Vec<String>, Vec<String>, bool) {
        let (mut processes, mut probes) = (processes, Vec::new());
        for port in [2379, 2383] {
            probes.push(silent(&format!("https://10.0.0.2:{port}")));
        }
        let named: Vec<_> = named
            .iter()
            .map(|url| Endpoint::parse(url, true).unwrap())
            .collect();
        let note = exclude_other_clusters(&named, &[], &mut processes, &mut probes);
        let names = processes.into_iter().map(|process| process.name);
        let probes = probes.iter().map(|probes| probes.endpoint.authority());
        (names.collect(), probes.collect(), note.is_some())
    }

    #[test]
    fn a_second_cluster_is_excluded_even_on_a_node_where_it_runs_alone() {
        let both = || {
            let with_ports = |port, peer| move |index| process(index, ALL, port, peer);
            let events = [1, 2, 3].map(with_ports(2383, 2382));
            let main = [1, 3].map(with_ports(2379, 2380));
            events.into_iter().chain(main).collect::<Vec<_>>()
        };
        let (names, probes, has_note) = remaining_after_exclusion(&[], both());
        assert_eq!(names, ["etcd-2379"; 2]);
        assert_eq!(probes, ["10.0.0.2:2379"]);
        assert!(has_note);
        // Naming an endpoint of the other cluster makes it the target.
        let (names, probes, _) = remaining_after_exclusion(&["https://10.0.0.1:2383"], both());
        assert_eq!(names, ["etcd-2383"; 3]);
        assert_eq!(probes, ["10.0.0.2:2383"]);
    }

    #[test]
    fn a_misconfigured_member_is_not_excluded() {
        let main = |index| process(index, ALL, 2379, 2380);
        // The member lists only itself, in one case with a peer port that the others do not know.
        for peer in [2380, 2390] {
            let wrong = process(2, &[2], 2379, peer);
            let mut processes = vec![main(1), wrong, main(3)];
            assert_eq!(
                exclude_other_clusters(&[], &[], &mut processes, &mut Vec::new()),
                None
            );
            assert_eq!(processes.len(), 3);
        }
        // Each node has formed its own cluster, and all of them must be reported.
        let mut processes: Vec<_> = [1, 2, 3].map(|n| process(n, &[n], 2379, 2380)).into();
        assert_eq!(
            exclude_other_clusters(&[], &[], &mut processes, &mut Vec::new()),
            None
        );
        assert_eq!(processes.len(), 3);
    }
}
