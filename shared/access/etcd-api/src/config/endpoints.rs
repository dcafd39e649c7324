// SPDX-License-Identifier: Apache-2.0

//! Derives a cluster's client endpoints from one server's settings.

use model::EtcdConfig;

use crate::Endpoint;

/// Returns a server's client endpoint, followed by those of the other hosts in its `--initial-cluster`,
/// which are assumed to use the same client port.
pub fn endpoints_from_config(config: &EtcdConfig) -> Vec<Endpoint> {
    let urls = |flag: &str| -> Vec<Endpoint> {
        let list = config.get(flag).unwrap_or_default();
        list.split(',')
            .filter_map(|url| Endpoint::parse(url, /* default_tls */ false).ok())
            .collect()
    };
    let is_routable = |endpoint: &Endpoint| {
        !matches!(
            endpoint.host.as_str(),
            "0.0.0.0" | "::" | "localhost" | "127.0.0.1" | "::1"
        )
    };
    let mut client_urls: Vec<Endpoint> = urls("advertise-client-urls");
    client_urls.extend(urls("listen-client-urls"));
    // A wildcard listener also answers at the host of the peer URL.
    let own_peer_urls = urls("initial-advertise-peer-urls");
    let wildcard = urls("listen-client-urls")
        .into_iter()
        .find(|it| matches!(it.host.as_str(), "0.0.0.0" | "::"));
    client_urls.extend(
        wildcard
            .zip(own_peer_urls.first())
            .map(|(listener, peer)| Endpoint {
                host: peer.host.clone(),
                ..listener
            }),
    );
    client_urls.retain(is_routable);
    let Some(own_endpoint) = client_urls.first().cloned() else {
        return Vec::new();
    };
    let mut endpoints = vec![own_endpoint.clone()];
    for pair in config.get("initial-cluster").unwrap_or_default().split(',') {
        let Some((_, url)) = pair.split_once('=') else {
            continue;
        };
        let Ok(peer) = Endpoint::parse(url, /* default_tls */ false) else {
            continue;
        };
        let is_own =
            peer.host == own_endpoint.host || own_peer_urls.iter().any(|own| own.host == peer.host);
        if !is_own && is_routable(&peer) {
            endpoints.push(Endpoint {
                host: peer.host,
                ..own_endpoint
            });
        }
    }
    endpoints
}

/// Like [`endpoints_from_config`], for a caller that can reach the server's loopback address.
pub fn endpoints_or_loopback(config: &EtcdConfig) -> Vec<Endpoint> {
    let routable = endpoints_from_config(config);
    if !routable.is_empty() {
        return routable;
    }
    let listeners = config
        .urls("listen-client-urls")
        .into_iter()
        .flat_map(|url| Endpoint::parse(&url, /* default_tls */ false));
    let on_loopback = |listener: Endpoint| match listener.host.as_str() {
        "0.0.0.0" | "::" => Endpoint {
            host: "127.0.0.1".to_owned(),
            ..listener
        },
        _ => listener,
    };
    listeners.take(1).map(on_loopback).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_come_from_the_own_flags_and_the_cluster_list() {
        let config = EtcdConfig::from_command(
            [
                "--advertise-client-urls=https://10.0.0.1:2379,https://10.0.0.1:4001",
                "--listen-client-urls=https://0.0.0.0:2379",
                "--initial-advertise-peer-urls=https://10.0.0.1:2380",
                "--initial-cluster=a=https://10.0.0.1:2380,b=https://10.0.0.2:2380",
            ],
            [],
        );
        let got: Vec<String> = endpoints_from_config(&config)
            .iter()
            .map(ToString::to_string)
            .collect();
        assert_eq!(got, ["https://10.0.0.1:2379", "https://10.0.0.2:2379"]);
    }
}
