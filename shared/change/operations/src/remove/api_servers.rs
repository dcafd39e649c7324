// SPDX-License-Identifier: Apache-2.0

//! Finds the API servers that use the member being removed, and whether one of them is the
//! control-plane endpoint, the address at which all nodes and users reach the Kubernetes API.

use diagnosis::view::{MemberView, labels};
use engine::Context;
use etcd_api::Endpoint;
use model::{ApiServer, EtcdConfig, NodeObservation, Observation};
use planner::{Refusal, RefusalId};

use super::Removal;
use crate::steps::ClusterOperation as _;

const KUBEADM_CONFIG_KEY: &str = "/registry/configmaps/kube-system/kubeadm-config";
/// kubeadm writes the control-plane endpoint to this kubeconfig.
const ADMIN_CONFIG: &str = "/etc/kubernetes/admin.conf";
const DEFAULT_API_PORT: u16 = 6443;

/// Who else uses the API servers that stop with the member.
#[derive(Default)]
pub(super) enum ApiClients {
    /// The control-plane endpoint could not be read.
    #[default]
    Unknown,
    /// Everyone, because the one on `node` is the control-plane endpoint `url`, which was read from `source`.
    All {
        node: String,
        url: String,
        source: String,
    },
    /// None of those servers is the control-plane endpoint, but the user's kubeconfig names one.
    ThisKubeconfig,
    NoneFound,
}

impl Removal {
    pub(super) async fn inspect_api_servers(&mut self) {
        // Join the nodes' hosts files, without the loopback entries, which mean a different machine on each
        // node.
        let mut lines = Vec::new();
        let nodes = self.context.cluster.settings().nodes.all().into_iter();
        for machine in nodes.filter_map(|node| node.machine.ok()) {
            let text = machine.read_text("/etc/hosts").await.unwrap_or_default();
            lines.extend(
                text.lines()
                    .filter(|line| !line.starts_with("127.") && !line.starts_with("::1"))
                    .map(str::to_owned),
            );
        }
        let hosts_files = lines.join("\n");
        let mut servers = find_api_servers(&self.context, &self.state.observation).await;
        for server in servers.iter_mut().flatten() {
            for url in &mut server.etcd_servers {
                // Replace a DNS name of the member's node with a host from its URLs, so that URLs can be compared.
                if let Ok(mut endpoint) = Endpoint::parse(url, /* default_tls */ true)
                    && let Some(host) = self.member_hosts().pop()
                    && let node = self.member_node()
                    && member_manager::leads_to_node(url, &hosts_files, &node, endpoint.port).await
                {
                    endpoint.host = host;
                    *url = endpoint.to_string();
                }
            }
        }
        self.api_servers = servers;
        self.api_clients = self.find_api_clients().await;
    }

    /// Collects every name and address of the member's node, to test whether a URL leads to it.
    fn member_node(&self) -> NodeObservation {
        let kube_node = self
            .candidate()
            .member()
            .and_then(|m| m.observed.node.clone());
        let mut node = NodeObservation {
            name: self.record.node.clone(),
            ..kube_node.unwrap_or_default()
        };
        node.addresses.extend(self.member_hosts());
        node
    }

    /// Collects the names and addresses of an API server's node, from Kubernetes and from its etcd member.
    fn node_of(&self, server: &ApiServer) -> NodeObservation {
        let observation = &self.state.observation;
        let mut kube_nodes = observation.kubernetes.iter().flat_map(|it| &it.nodes);
        let kube_node = kube_nodes.find(|node| node.name == server.node);
        // A node that was reached over ssh can be named `USER@HOST`.
        let host = server.node.rsplit('@').next().unwrap_or_default();
        let mut node = NodeObservation {
            name: host.to_owned(),
            ..kube_node.cloned().unwrap_or_default()
        };
        node.addresses.push(node.name.clone());
        for (entry, member) in observation.listed() {
            let process = member.process.as_ref();
            let machine = process.map(|it| it.seen_on.trim_start_matches("ssh://"));
            if machine == Some(&server.node) {
                node.addresses.extend(hosts_of(&entry.peer_urls));
                node.addresses.push(entry.name.clone());
            }
        }
        node
    }

    /// Returns the node and port of each API server that uses only this member.
    fn dependent_servers(&self) -> Vec<(NodeObservation, u16)> {
        let (hosts, mut dependents) = (self.member_hosts(), Vec::new());
        let member_node_server = self.state.node.dependent_api_server;
        if let Some(server) = member_node_server {
            let mut node = self.member_node();
            node.addresses.push(server.ip().to_string());
            dependents.push((node, server.port()));
        }
        for server in self.api_servers.iter().flatten() {
            let node = self.node_of(server);
            let is_on_member_node =
                node.name == self.record.node || node.addresses.iter().any(|it| hosts.contains(it));
            if is_on_member_node && member_node_server.is_some() {
                continue; // This server was added above.
            }
            let used_hosts = hosts_of(&server.etcd_servers);
            let is_member =
                |host: &String| hosts.contains(host) || (is_on_member_node && is_loopback(host));
            if !used_hosts.is_empty() && used_hosts.iter().all(is_member) {
                dependents.push((node, DEFAULT_API_PORT));
            }
        }
        dependents
    }

    async fn find_api_clients(&self) -> ApiClients {
        let mut clients = ApiClients::NoneFound;
        for (node, port) in self.dependent_servers() {
            match self.clients_of(&node, port).await {
                all @ ApiClients::All { .. } => return all,
                ApiClients::NoneFound => {}
                other => clients = other,
            }
        }
        clients
    }

    async fn clients_of(&self, node: &NodeObservation, port: u16) -> ApiClients {
        let stored = kubeadm_endpoint(&self.context).await;
        let mut endpoints =
            Vec::from_iter(stored.map(|url| (url, "the kubeadm-config ConfigMap".to_owned())));
        let mut hosts_files = String::new();
        // Only other nodes are read, because some installers point each node's files at that node itself.
        for other in self.context.cluster.settings().nodes.all() {
            let mut names = node.addresses.iter().chain([&node.name]);
            let is_same_node = names.any(|name| other.has_name(name));
            if !is_same_node && let Ok(machine) = other.machine {
                hosts_files += &(machine.read_text("/etc/hosts").await.unwrap_or_default() + "\n");
                let config = machine.read_text(ADMIN_CONFIG).await.unwrap_or_default();
                let source = format!("{ADMIN_CONFIG} on {}", machine.name());
                endpoints
                    .extend(member_manager::kubeconfig_server(&config).map(|url| (url, source)));
            }
        }
        if endpoints.is_empty() {
            return ApiClients::Unknown;
        }
        for (url, source) in endpoints {
            if member_manager::leads_to_node(&url, &hosts_files, node, port).await {
                let node = node.name.clone();
                return ApiClients::All { node, url, source };
            }
        }
        let kubeconfig_url = self.context.cluster.api_server().unwrap_or_default();
        match member_manager::leads_to_node(&kubeconfig_url, /* hosts_files */ "", node, port).await
        {
            true => ApiClients::ThisKubeconfig,
            false => ApiClients::NoneFound,
        }
    }

    /// Refuses to stop the control-plane endpoint, unless it is already down with its member.
    pub(super) fn endpoint_refusal(&self) -> Option<Refusal> {
        let ApiClients::All { node, url, source } = &self.api_clients else {
            return None;
        };
        let sentence = format!(
            "the API server on {node} stops with this member, and it is the control-plane endpoint \
             {url} according to {source}"
        );
        let remedy = "Move the endpoint to a load balancer or to another control-plane node first. If that \
                      node stays, you can add the other members to its API server's --etcd-servers instead.";
        let how = "If the endpoint is a name, change its DNS record. Otherwise change it in the kubeadm-config, \
                   kube-proxy and cluster-info ConfigMaps, in every kubelet.conf and admin.conf, and in your \
                   users' kubeconfigs.";
        let mut refusal = Refusal::new(RefusalId::ControlPlaneEndpoint, sentence, remedy);
        refusal.steps.push(how.to_owned());
        let is_running = self.candidate().member()?.answers_as_listed;
        is_running.then_some(refusal)
    }

    pub(super) fn dependents_warning(&self) -> Option<String> {
        let (node_name, node_view) = (&self.record.node, &self.state.node);
        // `joins_itself` marks RKE2 and k3s, which run etcd and the kubelet in one service.
        if node_view.joins_itself
            || self
                .state
                .observation
                .distribution()
                .is_some_and(|it| it.joins_automatically())
        {
            let (view, own) = (self.state.view(), self.member_node());
            let joins_here = |member: &&MemberView<'_>| {
                let host = member.server().and_then(|it| it.join_host.as_ref());
                Some(member.id()) != self.context.run().old_id
                    && host.is_some_and(|it| {
                        *it == own.name
                            || own.addresses.contains(it)
                            || self.member_hosts().contains(it)
                    })
            };
            let users = match labels(view.voters().filter(joins_here)).as_str() {
                "" => "any agent".to_owned(),
                names => format!("{names}, and of any agent"),
            };
            let change = format!("Change the `server` setting of {users} that names this node.");
            if !node_view.joins_itself {
                return Some(format!(
                    "Take {node_name} out of your load balancer. {change}"
                ));
            }
            return Some(format!(
                "The whole server on {node_name} stops with its member, including its API server and the node's \
                 kubelet. Take it out of your load balancer. {change}"
            ));
        }
        let nodes = Vec::from_iter(
            self.dependent_servers()
                .into_iter()
                .map(|(node, _)| node.name),
        );
        let effect = match &nodes[..] {
            [] => return None,
            [node] => format!(
                "The API server on {node} uses only this member, so it stops working. Take it"
            ),
            _ => format!(
                "The API servers on {} use only this member, so they stop working. Take them",
                nodes.join(", ")
            ),
        };
        let clients = match &self.api_clients {
            ApiClients::Unknown => format!(
                " The control-plane endpoint could not be read, so check that it is not {}.",
                nodes.join(" or ")
            ),
            ApiClients::All { node, .. } => {
                format!(" The control-plane endpoint is {node}, and must be moved.")
            }
            ApiClients::ThisKubeconfig => {
                " Your kubeconfig is affected, so point it at another server.".to_owned()
            }
            ApiClients::NoneFound => String::new(),
        };
        Some(format!(
            "{effect} out of your load balancer, because a TCP check does not notice that.{clients}"
        ))
    }

    /// The distinct hosts in the member's peer and client URLs, except for loopback addresses.
    pub(super) fn member_hosts(&self) -> Vec<String> {
        let target = &self.record.target;
        let hosts = [hosts_of(&target.peer_urls), hosts_of(&target.client_urls)].concat();
        let hosts = hosts.into_iter().filter(|host| !is_loopback(host));
        Vec::from_iter(std::collections::BTreeSet::from_iter(hosts))
    }

    /// Lists the nodes whose `--etcd-servers` has the member. `None` if no API server was found.
    pub(super) fn stale_api_servers(&self) -> Option<Vec<&str>> {
        let hosts = self.member_hosts();
        let servers = self.api_servers.as_ref()?.iter();
        let stale = servers.filter(|server| {
            hosts_of(&server.etcd_servers)
                .iter()
                .any(|it| hosts.contains(it))
        });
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

fn hosts_of(urls: &[String]) -> Vec<String> {
    let endpoints = urls
        .iter()
        .flat_map(|url| Endpoint::parse(url, /* default_tls */ true));
    endpoints.map(|endpoint| endpoint.host).collect()
}

fn is_loopback(host: &str) -> bool {
    ["127.0.0.1", "localhost", "::1"].contains(&host)
}

/// Reads kubeadm's endpoint from etcd, which needs no kubeconfig. That fails if ConfigMaps are encrypted.
async fn kubeadm_endpoint(context: &Context) -> Option<String> {
    let client = context.survivor_client().await.ok()?;
    let value = client.value(KUBEADM_CONFIG_KEY).await.ok()??;
    parse_control_plane_endpoint(&String::from_utf8_lossy(&value))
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
