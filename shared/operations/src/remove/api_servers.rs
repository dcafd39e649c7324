// SPDX-License-Identifier: Apache-2.0

//! Finds the API servers that use the member being removed, and whether one of them is the
//! control-plane endpoint, the address at which all nodes and users reach the Kubernetes API.

use diagnosis::model::{ApiServer, EtcdConfig, NodeObservation, Observation, Refusal, RefusalId};
use engine::Context;
use etcd_api::Endpoint;
use etcd_api::wire::RangeRequest;

use super::Removal;
use crate::steps::ClusterOperation as _;

const KUBEADM_CONFIG_KEY: &str = "/registry/configmaps/kube-system/kubeadm-config";
/// kubeadm writes the control-plane endpoint to this kubeconfig.
const ADMIN_CONFIG: &str = "/etc/kubernetes/admin.conf";

/// Who else uses the API server that stops with the member.
#[derive(Default)]
pub(super) enum ApiClients {
    /// The control-plane endpoint could not be read.
    #[default]
    Unknown,
    /// Everyone, because it is the control-plane endpoint `url`, which was read from `source`.
    All {
        url: String,
        source: String,
    },
    /// It is not the control-plane endpoint, but the user's kubeconfig names it.
    ThisKubeconfig,
    NoneFound,
}

impl Removal {
    pub(super) async fn inspect_api_servers(&mut self) {
        self.api_servers = find_api_servers(&self.context, &self.state.observation).await;
        self.api_clients = self.find_api_clients().await.unwrap_or_default();
    }

    /// Finds who uses the API server that stops with the member. Returns `None` if there is no such
    /// server, or if the control-plane endpoint is unknown.
    async fn find_api_clients(&self) -> Option<ApiClients> {
        let server = self.state.node.dependent_api_server?;
        let candidate = self.candidate();
        // Collect every name and address of the member's node, to test whether a URL leads to it.
        let kube_node = candidate.member().and_then(|m| m.observed.node.clone());
        let mut node = NodeObservation {
            name: self.record.node.clone(),
            ..kube_node.unwrap_or_default()
        };
        node.addresses.extend(self.member_hosts());
        node.addresses.push(server.ip().to_string());
        let stored = kubeadm_endpoint(&self.context).await;
        let mut endpoints =
            Vec::from_iter(stored.map(|url| (url, "the kubeadm-config ConfigMap".to_owned())));
        let mut hosts_files = String::new();
        // Only other nodes are read, because some installers point each node's files at that node itself.
        for other in self.context.cluster.settings().nodes.all() {
            let mut names = node.addresses.iter().chain([&node.name]);
            let is_target = names.any(|name| other.has_name(name));
            if !is_target && let Ok(machine) = other.machine {
                hosts_files += &(machine.read_text("/etc/hosts").await.unwrap_or_default() + "\n");
                let config = machine.read_text(ADMIN_CONFIG).await.unwrap_or_default();
                let source = format!("{ADMIN_CONFIG} on {}", machine.name());
                endpoints.extend(node::kubeconfig_server(&config).map(|url| (url, source)));
            }
        }
        // Return `None` if no control-plane endpoint was found.
        endpoints.first()?;
        for (url, source) in endpoints {
            if node::leads_to_node(&url, &hosts_files, &node, server.port()).await {
                return Some(ApiClients::All { url, source });
            }
        }
        let kubeconfig_url = self.context.cluster.api_server().unwrap_or_default();
        match node::leads_to_node(&kubeconfig_url, "", &node, server.port()).await {
            true => Some(ApiClients::ThisKubeconfig),
            false => Some(ApiClients::NoneFound),
        }
    }

    /// Refuses to stop the control-plane endpoint, unless it is already down with its member.
    pub(super) fn endpoint_refusal(&self) -> Option<Refusal> {
        let ApiClients::All { url, source } = &self.api_clients else {
            return None;
        };
        let sentence = format!(
            "the API server on {} stops with this member, and it is the control-plane endpoint \
             {url} according to {source}",
            self.record.node
        );
        let remedy = "Move the endpoint to a load balancer or to another control-plane node first. If \
                      it is a name, change its DNS record. Otherwise change it in the kubeadm-config, \
                      kube-proxy and cluster-info ConfigMaps, in every kubelet.conf and admin.conf, \
                      and in your users' kubeconfigs.";
        let refusal = Refusal::new(RefusalId::ControlPlaneEndpoint, sentence, remedy);
        let is_running = self.candidate().member()?.answers_as_listed;
        is_running.then_some(refusal)
    }

    pub(super) fn dependents_warning(&self) -> Option<String> {
        let (node_name, node_view) = (&self.record.node, &self.state.node);
        // `joins_itself` marks RKE2 and k3s, which run etcd and the kubelet in one service.
        if node_view.joins_itself {
            return Some(format!(
                "The whole server on {node_name} stops with its member, including the node's kubelet."
            ));
        }
        if node_view.dependent_api_server.is_some() {
            let clients = match &self.api_clients {
                ApiClients::Unknown => {
                    " The control-plane endpoint could not be read, so check that it is not this node."
                }
                ApiClients::All { .. } => {
                    " It is also the control-plane endpoint, which must be moved."
                }
                ApiClients::ThisKubeconfig => {
                    " Your kubeconfig names it, so point that at another server."
                }
                ApiClients::NoneFound => "",
            };
            return Some(format!(
                "The API server on {node_name} uses only this member, so it stops working. Take it out of \
                 your load balancer, because a TCP check does not notice that.{clients}"
            ));
        }
        let servers = self.api_servers.iter().flatten().filter(|server| {
            let urls = &server.etcd_servers;
            !urls.is_empty() && urls.iter().all(|url| self.is_member_url(server, url))
        });
        let nodes: Vec<_> = servers.map(|server| server.node.as_str()).collect();
        let text =
            "The API servers on these nodes use only this member, and do not work without it";
        (!nodes.is_empty()).then(|| format!("{text}: {}.", nodes.join(", ")))
    }

    fn is_member_url(&self, server: &ApiServer, url: &str) -> bool {
        let hosts = self.member_hosts();
        // A node that was reached over ssh can be named `USER@HOST`.
        let server_host = server.node.rsplit('@').next().unwrap_or_default();
        let is_on_same_node =
            server_host == self.record.node || hosts.iter().any(|host| host == server_host);
        Endpoint::parse(url, /* default_tls */ true).is_ok_and(|endpoint| {
            hosts.contains(&endpoint.host) || (is_on_same_node && is_loopback(&endpoint.host))
        })
    }

    /// The distinct hosts in the member's peer and client URLs, except for loopback addresses.
    pub(super) fn member_hosts(&self) -> Vec<String> {
        let target = &self.record.target;
        let urls = target.peer_urls.iter().chain(&target.client_urls);
        let hosts =
            urls.filter_map(|url| Some(Endpoint::parse(url, /* default_tls */ true).ok()?.host));
        let hosts = hosts.filter(|host| !is_loopback(host));
        Vec::from_iter(std::collections::BTreeSet::from_iter(hosts))
    }

    /// Lists the nodes whose `--etcd-servers` has the member. `None` if no API server was found.
    pub(super) fn stale_api_servers(&self) -> Option<Vec<&str>> {
        let hosts = self.member_hosts();
        let names_member = |url: &String| {
            Endpoint::parse(url, /* default_tls */ true)
                .is_ok_and(|endpoint| hosts.contains(&endpoint.host))
        };
        let servers = self.api_servers.as_ref()?.iter();
        let stale = servers.filter(|server| server.etcd_servers.iter().any(names_member));
        Some(stale.map(|server| server.node.as_str()).collect())
    }
}

/// The API servers that the Kubernetes API shows, or else those that run on the reachable nodes.
async fn find_api_servers(context: &Context, observation: &Observation) -> Option<Vec<ApiServer>> {
    let listed = observation.kubernetes.iter().flat_map(|k| &k.api_servers);
    let mut servers: Vec<_> = listed.cloned().collect();
    if !servers.is_empty() {
        return Some(servers);
    }
    let nodes = context.cluster.settings().nodes.all().into_iter();
    for machine in nodes.filter_map(|node| node.machine.ok()) {
        let pids = machine.process_ids(&["kube-apiserver"]).await;
        for pid in pids.unwrap_or_default() {
            let command = machine.process_strings(pid, "cmdline").await;
            // The API server's flags have the same syntax as etcd's.
            let flags = EtcdConfig::from_command(command.iter().map(String::as_str), []);
            servers.push(ApiServer {
                node: machine.name().trim_start_matches("ssh://").to_owned(),
                etcd_servers: flags.urls("etcd-servers"),
            });
        }
    }
    Some(servers).filter(|servers| !servers.is_empty())
}

fn is_loopback(host: &str) -> bool {
    ["127.0.0.1", "localhost", "::1"].contains(&host)
}

/// Reads kubeadm's endpoint from etcd, which needs no kubeconfig. That fails if ConfigMaps are encrypted.
async fn kubeadm_endpoint(context: &Context) -> Option<String> {
    let request = RangeRequest {
        key: KUBEADM_CONFIG_KEY.into(),
        ..RangeRequest::default()
    };
    let client = context.survivor_client().await.ok()?;
    let response = client.range(request).await.ok()?;
    parse_control_plane_endpoint(&String::from_utf8_lossy(&response.kvs.first()?.value))
}

/// Finds the endpoint in the stored ConfigMap, a protobuf message that contains the YAML unchanged.
fn parse_control_plane_endpoint(stored: &str) -> Option<String> {
    let value = stored
        .lines()
        .find_map(|line| line.strip_prefix("controlPlaneEndpoint:"))?;
    let value = Some(value.trim_matches([' ', '"', '\''])).filter(|value| !value.is_empty())?;
    Some(match value.parse::<std::net::Ipv6Addr>() {
        Ok(address) => format!("https://[{address}]:6443"),
        Err(_) if value.contains(':') => format!("https://{value}"),
        Err(_) => format!("https://{value}:6443"),
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_endpoint_is_read_with_or_without_a_port() {
        for (value, url) in [
            ("10.0.0.1:8443", Some("https://10.0.0.1:8443")),
            ("api.example", Some("https://api.example:6443")),
            ("'[fd00::1]:443'", Some("https://[fd00::1]:443")),
            ("fd00::1", Some("https://[fd00::1]:6443")),
            ("\"\"", None),
        ] {
            let stored = format!("k8s\0\ncontrolPlaneEndpoint: {value}\ndns: {{}}");
            assert_eq!(super::parse_control_plane_endpoint(&stored).as_deref(), url);
        }
    }
}
