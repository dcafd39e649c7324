// SPDX-License-Identifier: Apache-2.0

//! Reads the API servers' `--etcd-servers`, to find etcd and to list the members that each server uses.

use etcd_api::Endpoint;
use k8s_openapi::api::core::v1::Pod;

use super::node_service::control_plane_nodes;
use crate::model::{ApiObjects, EtcdDeployment, Placement, host_addresses};

/// Finds etcd at the non-loopback URLs in `--etcd-servers`, and notes a second etcd for events. This covers
/// kubeadm with an external etcd, kubespray and Helm charts.
pub(crate) fn find(objects: &ApiObjects) -> Option<EtcdDeployment> {
    let mut servers: Vec<Endpoint> = Vec::new();
    for server in objects.api_servers().flat_map(etcd_servers) {
        if !is_loopback(&server.host) && !servers.contains(&server) {
            servers.push(server);
        }
    }
    if servers.is_empty() {
        return None;
    }
    let node_addresses: Vec<String> = control_plane_nodes(objects)
        .into_iter()
        .flat_map(host_addresses)
        .collect();
    let is_on_control_plane = servers
        .iter()
        .all(|server| node_addresses.contains(&server.host));
    let (what, placement) = match is_on_control_plane {
        true => ("a service on the control plane nodes", Placement::Nodes),
        false => ("an external etcd", Placement::External),
    };
    let what = format!("{what}, according to the API server's --etcd-servers");
    let mut deployment = EtcdDeployment::without_pods(what, placement);
    deployment.endpoints = servers;
    // Convert `--etcd-servers-overrides=/events#URL;URL` to a value for `--endpoints`.
    let mut words = objects.api_servers().flat_map(command_words);
    let events_servers = words.find_map(|word| {
        let overrides = word.strip_prefix("--etcd-servers-overrides=")?;
        let urls = overrides
            .split(',')
            .find_map(|entry| entry.strip_prefix("/events#"))?;
        Some(urls.replace(';', ","))
    });
    if let Some(urls) = events_servers {
        deployment.notes.push(format!(
            "the API server stores events in a second etcd; check it with `--endpoints {urls}`"
        ));
    }
    Some(deployment)
}

/// Returns each API server's node and the etcd URLs that the server connects to.
pub(crate) fn api_servers(objects: &ApiObjects) -> Vec<model::ApiServer> {
    let describe = |pod: &Pod| model::ApiServer {
        node: String::from_iter(pod.spec.iter().flat_map(|spec| spec.node_name.clone())),
        etcd_servers: etcd_servers(pod).iter().map(Endpoint::to_string).collect(),
    };
    objects.api_servers().map(describe).collect()
}

/// Parses an API server's `--etcd-servers`, which can be a list and can be repeated.
fn etcd_servers(pod: &Pod) -> Vec<Endpoint> {
    let words: Vec<&String> = command_words(pod).collect();
    let default_tls = true;
    let mut endpoints = Vec::new();
    for (index, word) in words.iter().enumerate() {
        let value = match word.strip_prefix("--etcd-servers") {
            Some("") => words.get(index + 1).map(|next| next.as_str()),
            Some(rest) => rest.strip_prefix('='),
            None => None,
        };
        let urls = value.unwrap_or_default().split(',');
        endpoints.extend(urls.filter_map(|url| Endpoint::parse(url.trim(), default_tls).ok()));
    }
    endpoints
}

fn command_words(pod: &Pod) -> impl Iterator<Item = &String> {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    containers.flat_map(|c| c.command.iter().flatten().chain(c.args.iter().flatten()))
}

fn is_loopback(host: &str) -> bool {
    let address = host.parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_events_etcd_is_only_mentioned_in_a_note() {
        let pod = json!({
            "metadata": {"name": "kube-apiserver-n1", "namespace": "kube-system",
                "labels": {"component": "kube-apiserver"}},
            "spec": {"containers": [{"name": "kube-apiserver", "command": ["kube-apiserver",
                "--etcd-servers=https://10.0.0.1:2379,https://10.0.0.2:2379",
                "--etcd-servers-overrides=/events#https://10.0.0.1:2381;https://10.0.0.2:2381"]}]}
        });
        let objects = ApiObjects {
            pods: vec![serde_json::from_value(pod).unwrap()],
            ..ApiObjects::default()
        };
        let deployment = find(&objects).unwrap();
        assert!(
            deployment
                .endpoints
                .iter()
                .all(|server| server.port == 2379)
        );
        assert!(
            deployment.notes[0]
                .contains("`--endpoints https://10.0.0.1:2381,https://10.0.0.2:2381`"),
            "{:?}",
            deployment.notes
        );
    }
}
