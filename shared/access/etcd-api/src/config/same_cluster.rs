// SPDX-License-Identifier: Apache-2.0

//! Decides which etcd servers on one host belong to the same cluster.

use std::collections::BTreeSet;

use model::EtcdConfig;

use crate::Endpoint;

/// Returns, for each etcd server of one host, whether it is in the target: the cluster to check.
///
/// A second etcd on the same nodes may store Kubernetes events (kubespray: client port 2381), and can
/// be healthy while the main one is not. `ports` are the target's client ports, if known. Otherwise the
/// target is the cluster with the lowest port that is not for events.
pub fn in_target_cluster(configs: &[&EtcdConfig], ports: &[u16]) -> Vec<bool> {
    let has_target_port =
        |config: &EtcdConfig| client_ports(config).iter().any(|port| ports.contains(port));
    // A host may have only the events etcd. No server is selected then, unless `ports` asks for it.
    let mut candidates = configs.to_vec();
    candidates.retain(|config| has_target_port(config) || !is_for_events(config));
    // `false` sorts first, so this prefers a target port, then the main etcd, then the lowest port.
    let best_match = candidates.into_iter().min_by_key(|config| {
        let lowest_port = client_ports(config).first().copied();
        (!has_target_port(config), is_for_events(config), lowest_port)
    });
    configs
        .iter()
        .map(|config| best_match.is_some_and(|best| may_share_cluster(best, config)))
        .collect()
}

/// Whether the settings of two servers on one host allow them to be in the same cluster.
pub fn may_share_cluster(one: &EtcdConfig, other: &EtcdConfig) -> bool {
    // A server with the same name or files counts even if it is from another cluster, so that the conflict
    // is reported.
    let is_shared = |flag: &str| one.flags.contains_key(flag) && one.get(flag) == other.get(flag);
    if is_shared("name") || is_shared("data-dir") {
        return true;
    }
    // A member that joined later lists the peer URLs of the earlier ones.
    let (one_peers, other_peers) = (peers(one), peers(other));
    if !one_peers.is_empty() && !other_peers.is_empty() {
        return !one_peers.is_disjoint(&other_peers);
    }
    // Without peer URLs, compare the client ports. Unknown ports rule nothing out.
    let (one_ports, other_ports) = (client_ports(one), client_ports(other));
    one_ports.is_empty() || other_ports.is_empty() || !one_ports.is_disjoint(&other_ports)
}

/// Recognises the names that kubespray uses (roles/etcd/templates/etcd-events.env.j2).
fn is_for_events(config: &EtcdConfig) -> bool {
    let value = |flag: &str| config.get(flag).unwrap_or_default();
    value("initial-cluster-token") == "k8s_events_etcd"
        || value("name").ends_with("-events")
        || value("data-dir").ends_with("etcd-events")
}

fn client_ports(config: &EtcdConfig) -> BTreeSet<u16> {
    let urls = ["advertise-client-urls", "listen-client-urls"].map(|flag| config.get(flag));
    let urls = urls.into_iter().flatten().flat_map(|urls| urls.split(','));
    urls.filter_map(|url| Endpoint::parse(url, /* default_tls */ false).ok())
        .map(|endpoint| endpoint.port)
        .collect()
}

/// Returns `host:port` of every peer URL in the settings, including the server's own.
fn peers(config: &EtcdConfig) -> BTreeSet<String> {
    let list = |flag: &str| config.get(flag).unwrap_or_default().split(',');
    list("initial-cluster")
        .filter_map(|pair| pair.split_once('='))
        .map(|(_, url)| url)
        .chain(list("initial-advertise-peer-urls"))
        .filter_map(|url| Endpoint::parse(url, /* default_tls */ false).ok())
        .map(|endpoint| endpoint.authority())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(name: &str, client: u16, peer: u16, hosts: &[&str]) -> EtcdConfig {
        let list = hosts.iter().map(|host| format!("x=https://{host}:{peer}"));
        let words = [
            format!("--name={name}"),
            format!("--listen-client-urls=https://{}:{client}", hosts[0]),
            format!("--initial-advertise-peer-urls=https://{}:{peer}", hosts[0]),
            format!("--initial-cluster={}", list.collect::<Vec<_>>().join(",")),
        ];
        EtcdConfig::from_command(words.iter().map(String::as_str), [])
    }

    #[test]
    fn an_etcd_for_events_is_another_cluster() {
        let main = config("etcd1", 2379, 2380, &["10.0.0.1", "10.0.0.2"]);
        let events = config("etcd1-events", 2381, 2382, &["10.0.0.1", "10.0.0.2"]);
        // This cluster has a lower port, and its settings do not mention events.
        let other = config("net", 2369, 2370, &["10.0.0.1"]);
        let no_flags = EtcdConfig::default();
        let with_data = |config: &EtcdConfig| {
            let mut config = config.clone();
            config
                .flags
                .insert("data-dir".to_owned(), "/var/lib/etcd".to_owned());
            config
        };
        let (own_files, foreign) = (with_data(&main), with_data(&other));
        type Case<'a> = (&'a [&'a EtcdConfig], &'a [u16], &'a [bool]);
        let cases: [Case<'_>; 8] = [
            (&[&events, &main], &[], &[false, true]),
            (&[&events, &main], &[2381], &[true, false]),
            (&[&events], &[], &[false]),
            (&[&events], &[2381], &[true]),
            (&[&main], &[443], &[true]),
            (&[&other, &main], &[2379], &[false, true]),
            (&[&main, &no_flags], &[], &[true, true]),
            (&[&foreign, &own_files], &[2379], &[true, true]),
        ];
        for (configs, ports, want) in cases {
            assert_eq!(
                in_target_cluster(configs, ports),
                want,
                "{configs:?} {ports:?}"
            );
        }
    }

    #[test]
    fn several_members_on_one_host_stay_together() {
        let hosts = ["127.0.0.1", "127.0.0.1"];
        let one = config("infra1", 2379, 12380, &hosts);
        let mut two = config("infra2", 22379, 22380, &hosts);
        let list = "infra1=http://127.0.0.1:12380,infra2=http://127.0.0.1:22380";
        two.flags
            .insert("initial-cluster".to_owned(), list.to_owned());
        assert_eq!(in_target_cluster(&[&one, &two], &[]), [true, true]);
    }
}
