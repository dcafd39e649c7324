// SPDX-License-Identifier: Apache-2.0

use diagnosis::model::EtcdConfig;

use crate::Endpoint;

/// Returns a server's client endpoint, followed by those of the other hosts in its `--initial-cluster`,
/// which are assumed to use the same client port.
pub fn endpoints_of(config: &EtcdConfig) -> Vec<Endpoint> {
    let urls = |flag: &str| -> Vec<Endpoint> {
        let list = config.get(flag).unwrap_or_default();
        list.split(',')
            .filter_map(|url| Endpoint::parse(url, false).ok())
            .collect()
    };
    let usable = |endpoint: &Endpoint| {
        !matches!(
            endpoint.host.as_str(),
            "0.0.0.0" | "::" | "localhost" | "127.0.0.1" | "::1"
        )
    };
    let mut own: Vec<Endpoint> = urls("advertise-client-urls");
    own.extend(urls("listen-client-urls"));
    own.retain(usable);
    let Some(first) = own.first().cloned() else {
        return Vec::new();
    };
    let mut found = vec![first.clone()];
    let own_peers: Vec<String> = urls("initial-advertise-peer-urls")
        .into_iter()
        .map(|e| e.host)
        .collect();
    for pair in config.get("initial-cluster").unwrap_or_default().split(',') {
        let Some((_, url)) = pair.split_once('=') else {
            continue;
        };
        let Ok(peer) = Endpoint::parse(url, false) else {
            continue;
        };
        if own_peers.contains(&peer.host) || peer.host == first.host || !usable(&peer) {
            continue;
        }
        found.push(Endpoint {
            tls: first.tls,
            host: peer.host,
            port: first.port,
        });
    }
    found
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
        let got: Vec<String> = endpoints_of(&config)
            .iter()
            .map(ToString::to_string)
            .collect();
        assert_eq!(got, ["https://10.0.0.1:2379", "https://10.0.0.2:2379"]);
    }
}
