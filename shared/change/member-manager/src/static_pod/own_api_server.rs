// SPDX-License-Identifier: Apache-2.0

//! Detects whether this tool or a kubelet depends on the API server next to the *target*, the member to
//! replace. That server fails when the member stops, so a replacement could neither finish nor roll back.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use cli::system::machine_name;
use kube::config::Kubeconfig;
use kubernetes::pod_from_yaml;
use model::{EtcdConfig, NodeObservation};
use planner::RefusalId;
use url::Url;

use crate::view::Obstacle;

/// The roles of nodes with an API server. Kubernetes 1.24 removed the older name.
const CONTROL_PLANE: [&str; 2] = ["control-plane", "master"];

/// A name that is not resolved in this time is treated as unknown.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The API servers that the files on the target's node refer to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApiServers {
    pub kubelet_server: Option<String>,
    pub local: LocalApiServer,
    /// The node's `/etc/hosts`. A name may resolve differently there than on the workstation.
    pub hosts_file: String,
}

impl ApiServers {
    /// The address of the API server on this node, if it uses only this node's member.
    pub(crate) fn dependent_address(&self, node: &str) -> Option<SocketAddr> {
        let address = SocketAddr::new(self.local.address.as_ref()?.parse().ok()?, self.local.port);
        self.local
            .uses_only_etcd_on(&self.node_observation(node), &self.hosts_file)
            .then_some(address)
    }

    /// Whether the kubelet loses its API server when the member on this node stops.
    pub(crate) async fn kubelet_depends_on_member(&self, node: &str) -> bool {
        self.kubelet_server_if_dependent(&self.node_observation(node))
            .await
            .is_some()
    }

    /// Describes the node by its name and its API server's address, which is all that `is_node` compares.
    fn node_observation(&self, name: &str) -> NodeObservation {
        NodeObservation {
            name: name.to_owned(),
            addresses: self.local.address.iter().cloned().collect(),
            ..NodeObservation::default()
        }
    }

    /// The kubelet's API server URL, if that server runs on `node` and uses only the etcd there.
    async fn kubelet_server_if_dependent(&self, node: &NodeObservation) -> Option<&str> {
        let server = self.kubelet_server.as_deref()?;
        let resolved = resolve_host(server, &self.hosts_file).await;
        let (port, is_client_on_node) = (self.local.port, true);
        let uses_local = is_api_server_of(server, &resolved, node, port, is_client_on_node);
        (uses_local && self.local.uses_only_etcd_on(node, &self.hosts_file)).then_some(server)
    }
}

/// An API server in a static pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalApiServer {
    /// `--advertise-address`. `None` if the node has no API server manifest.
    pub address: Option<String>,
    /// `--secure-port`.
    pub port: u16,
    pub etcd_servers: Vec<String>,
}

impl Default for LocalApiServer {
    /// By default, kubeadm's API server uses only the etcd on its own node (kubernetes
    /// cmd/kubeadm/app/phases/controlplane/manifests.go).
    fn default() -> Self {
        Self {
            address: None,
            port: 6443,
            etcd_servers: vec!["https://127.0.0.1:2379".to_owned()],
        }
    }
}

impl LocalApiServer {
    /// Returns `None` for the manifest of another pod.
    pub fn parse(manifest: &str) -> Option<Self> {
        let pod = pod_from_yaml(manifest)?;
        let mut commands = pod.spec?.containers.into_iter().map(|container| {
            let command = container.command.unwrap_or_default();
            [command, container.args.unwrap_or_default()].concat()
        });
        let words = commands.find(|words| {
            let program = words.first().and_then(|word| word.rsplit('/').next());
            program == Some("kube-apiserver")
        })?;
        // etcd's parser also understands the API server's flags. The empty list is the environment.
        let flags = EtcdConfig::from_command(words.iter().map(String::as_str), []);
        let defaults = Self::default();
        let etcd = flags.get("etcd-servers");
        Some(Self {
            address: flags.get("advertise-address").map(str::to_owned),
            port: flags
                .get("secure-port")
                .and_then(|port| port.parse().ok())
                .unwrap_or(defaults.port),
            etcd_servers: etcd.map_or(defaults.etcd_servers, |all| {
                all.split(',').map(str::to_owned).collect()
            }),
        })
    }

    fn uses_only_etcd_on(&self, node: &NodeObservation, hosts_file: &str) -> bool {
        let is_local = |host: String| {
            let resolved = lookup_in_hosts_file(hosts_file, &host);
            is_node(&host, &resolved, node, /* is_client_on_node */ true)
        };
        let mut urls = self.etcd_servers.iter();
        urls.all(|url| host_of(url).is_some_and(is_local))
    }
}

/// Returns the API server URL of the kubeconfig's current context, or else of its first cluster.
pub fn kubeconfig_server(kubeconfig: &str) -> Option<String> {
    let config = Kubeconfig::from_yaml(kubeconfig).ok()?;
    let current = config.current_context.as_ref();
    let context = config.contexts.iter().find(|c| Some(&c.name) == current);
    let cluster = context.and_then(|context| Some(&context.context.as_ref()?.cluster));
    let current_cluster = config.clusters.iter().find(|c| Some(&c.name) == cluster);
    let cluster = current_cluster.or(config.clusters.first())?;
    cluster.cluster.as_ref()?.server.clone()
}

/// Returns the reason why helper pods cannot be used. `tool_server` is the URL in the user's kubeconfig.
///
/// The API server on the target's node stops responding when its etcd stops. Since 1.33, kubeadm points
/// the kubelet at that server (feature gate `ControlPlaneKubeletLocalMode`). That kubelet then starts no
/// helper pod and reports no exit, whichever API server the tool uses.
pub async fn obstacle(
    tool_server: &str,
    target: &NodeObservation,
    nodes: &[NodeObservation],
    node_servers: &ApiServers,
) -> Option<Obstacle> {
    let local = &node_servers.local;
    if !local.uses_only_etcd_on(target, &node_servers.hosts_file) {
        return None;
    }
    let port = local.port;
    if let Some(kubelet_server) = node_servers.kubelet_server_if_dependent(target).await {
        let name = &target.name;
        return Some(Obstacle {
            refusal: RefusalId::OwnApiServer,
            sentence: format!(
                "the kubelet of node {name} uses the API server on the same node ({kubelet_server}), which fails \
             with the etcd member, so no helper pod can run there"
            ),
            remedy: format!(
                "add `--ssh 'USER@{{address}}'`, or run this command on node {name} with `--via local`"
            ),
        });
    }
    let resolved = resolve_host(tool_server, /* hosts_file */ "").await;
    let is_client_on_node = machine_name().eq_ignore_ascii_case(&target.name);
    is_api_server_of(tool_server, &resolved, target, port, is_client_on_node)
        .then(|| kubeconfig_obstacle(tool_server, port, target, nodes))
}

/// Whether `url` leads only to `port` of `node`, for a client on another machine with that hosts file.
pub async fn leads_to_node(url: &str, hosts_file: &str, node: &NodeObservation, port: u16) -> bool {
    let (resolved, is_client_on_node) = (resolve_host(url, hosts_file).await, false);
    is_api_server_of(url, &resolved, node, port, is_client_on_node)
}

/// Whether the URL, whose host resolves to `resolved`, leads only to the API server on `node`. A different
/// port indicates a load balancer. All addresses must be the node's, or the client could use another one.
fn is_api_server_of(
    url: &str,
    resolved: &[IpAddr],
    node: &NodeObservation,
    port: u16,
    is_client_on_node: bool,
) -> bool {
    let url_port = Url::parse(url)
        .ok()
        .and_then(|url| url.port_or_known_default());
    url_port == Some(port)
        && host_of(url).is_some_and(|host| is_node(&host, resolved, node, is_client_on_node))
}

/// Whether the host is this node, by its name or by all its addresses. A loopback address counts only if
/// it is used on the node, because elsewhere it may be a tunnel to any server.
fn is_node(
    host: &str,
    resolved: &[IpAddr],
    node: &NodeObservation,
    is_client_on_node: bool,
) -> bool {
    let is_node_address = |address: &IpAddr| {
        let mut node_ips = node.addresses.iter().filter_map(|text| text.parse().ok());
        (is_client_on_node && address.is_loopback()) || node_ips.any(|ip: IpAddr| ip == *address)
    };
    if let Ok(address) = host.parse() {
        return is_node_address(&address);
    }
    let mut names = std::iter::once(&node.name).chain(&node.addresses);
    (is_client_on_node && host.eq_ignore_ascii_case("localhost"))
        || names.any(|name| name.eq_ignore_ascii_case(host))
        || (!resolved.is_empty() && resolved.iter().all(is_node_address))
}

/// The host of a URL, an IPv6 address without its brackets.
fn host_of(url: &str) -> Option<String> {
    let url = Url::parse(url.trim()).ok()?;
    Some(url.host_str()?.trim_matches(['[', ']']).to_owned())
}

/// Resolves the host of a URL with the node's hosts file, or else with the local resolver. An unknown
/// name has no addresses and is not an obstacle.
async fn resolve_host(url: &str, hosts_file: &str) -> Vec<IpAddr> {
    let Some(host) = host_of(url) else {
        return Vec::new();
    };
    let listed = lookup_in_hosts_file(hosts_file, &host);
    if !listed.is_empty() {
        return listed;
    }
    let resolved = tokio::time::timeout(RESOLVE_TIMEOUT, tokio::net::lookup_host((host, 0))).await;
    match resolved {
        Ok(Ok(all)) => all.map(|address| address.ip()).collect(),
        _ => Vec::new(),
    }
}

/// The addresses of a name in a hosts file (hosts(5)).
fn lookup_in_hosts_file(hosts_file: &str, name: &str) -> Vec<IpAddr> {
    let lines = hosts_file.lines().filter_map(|line| line.split('#').next());
    let matching_address = |line: &str| -> Option<IpAddr> {
        let mut words = line.split_whitespace();
        let address = words.next()?.parse().ok()?;
        let has_name = words.any(|word| word.eq_ignore_ascii_case(name));
        has_name.then_some(address)
    };
    lines.filter_map(matching_address).collect()
}

/// Explains that the user's kubeconfig points at the target's API server, and suggests others.
fn kubeconfig_obstacle(
    server: &str,
    port: u16,
    target: &NodeObservation,
    nodes: &[NodeObservation],
) -> Obstacle {
    let others: Vec<String> = nodes
        .iter()
        .filter(|node| node.name != target.name && node.ready != Some(false))
        .filter(|node| {
            let mut roles = node.roles.iter();
            roles.any(|role| CONTROL_PLANE.contains(&role.as_str()))
        })
        .filter_map(|node| {
            let address: IpAddr = node.addresses.iter().find_map(|a| a.parse().ok())?;
            let socket = SocketAddr::new(address, port);
            Some(format!("https://{socket} ({})", node.name))
        })
        .collect();
    let elsewhere = if others.is_empty() {
        "point the kubeconfig at another node's API server or at a load balancer".to_owned()
    } else {
        format!(
            "point the kubeconfig at another node's API server: {}",
            others.join(", ")
        )
    };
    Obstacle {
        refusal: RefusalId::OwnApiServer,
        sentence: format!(
            "the kubeconfig names {server}, the API server on node {} itself, which stops answering \
             together with the etcd there",
            target.name
        ),
        remedy: format!("{elsewhere}; or work on the node itself with `--via local`"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u8) -> NodeObservation {
        NodeObservation {
            name: format!("cp{number}"),
            addresses: vec![
                format!("10.0.0.{number}"),
                format!("fd00::{number}"),
                format!("cp{number}.example"),
            ],
            roles: vec!["control-plane".to_owned()],
            ready: Some(true),
            ..NodeObservation::default()
        }
    }

    fn ips(all: &[&str]) -> Vec<IpAddr> {
        all.iter().map(|address| address.parse().unwrap()).collect()
    }

    /// Each case is a server in the kubeconfig of the kubelet on cp2, with its addresses.
    #[test]
    fn a_url_of_the_local_api_server_is_recognized() {
        for (server, resolved, want) in [
            ("https://10.0.0.2:6443", &[][..], true),
            ("https://127.0.0.1:6443", &[], true),
            ("https://localhost:6443", &[], true),
            ("https://cp2:6443", &[], true),
            ("https://CP2.example:6443", &[], true),
            ("https://[fd00::2]:6443", &[], true),
            ("https://[::1]:6443", &[], true),
            ("https://api.example:6443", &["10.0.0.2", "fd00::2"], true),
            // Another node, a remote load balancer, a name for several nodes, and a load balancer on
            // this node.
            ("https://10.0.0.1:6443", &[], false),
            ("https://[fd00::1]:6443", &[], false),
            ("https://api.example:6443", &["10.0.0.100"], false),
            ("https://api.example:6443", &["10.0.0.1", "10.0.0.2"], false),
            ("https://127.0.0.1:8443", &[], false),
            // The name does not resolve.
            ("https://api.example:6443", &[], false),
            ("", &[], false),
        ] {
            let own = is_api_server_of(server, &ips(resolved), &node(2), 6443, true);
            assert_eq!(own, want, "{server} {resolved:?}");
        }
        // On a workstation, a loopback address is a tunnel.
        for (server, resolved) in [
            ("https://127.0.0.1:6443", ips(&[])),
            ("https://localhost:6443", ips(&["::1"])),
        ] {
            let own = is_api_server_of(server, &resolved, &node(2), 6443, false);
            assert!(!own, "{server}");
        }
    }

    #[tokio::test]
    async fn only_the_targets_own_api_server_is_refused_and_the_others_are_named() {
        let nodes = [node(1), node(2), node(3)];
        let obstacle_for = async |server: &str, node_servers: &ApiServers| {
            obstacle(server, &nodes[1], &nodes, node_servers).await
        };
        let defaults = ApiServers::default();
        let own = obstacle_for("https://10.0.0.2:6443", &defaults)
            .await
            .unwrap();
        assert_eq!(own.refusal, RefusalId::OwnApiServer);
        diagnosis::testing::recorded::assert_refusal(&own.into_refusal());
        assert_eq!(obstacle_for("https://10.0.0.1:6443", &defaults).await, None);
        let elsewhere = "https://10.0.0.100/k8s/clusters/c-1";
        assert_eq!(obstacle_for(elsewhere, &defaults).await, None);

        // The tool uses another server, but the hosts file points the kubelet at its own.
        let local = ApiServers {
            kubelet_server: Some("https://api.example:6443".to_owned()),
            hosts_file: "127.0.0.1 localhost\n10.0.0.2 other api.example # ours\n".to_owned(),
            ..ApiServers::default()
        };
        let refused = obstacle_for("https://10.0.0.1:6443", &local).await.unwrap();
        assert_eq!(refused.refusal, RefusalId::OwnApiServer);
        assert!(refused.sentence.contains("the kubelet of node cp2"));
        assert!(refused.remedy.contains("--via local"), "{}", refused.remedy);
        assert!(!refused.remedy.contains("point the kubeconfig"));
        // An API server that also uses other members keeps working.
        let several = ApiServers {
            local: LocalApiServer {
                etcd_servers: ["https://10.0.0.1:2379", "https://10.0.0.2:2379"]
                    .map(str::to_owned)
                    .to_vec(),
                ..LocalApiServer::default()
            },
            ..local
        };
        assert_eq!(obstacle_for("https://10.0.0.2:6443", &several).await, None);
    }

    #[test]
    fn the_kubeconfig_and_the_api_server_manifest_are_parsed() {
        let kubelet = "apiVersion: v1\nkind: Config\nclusters:\n- name: old\n  cluster: {server: 'https://old:6443'}\n\
                       - name: kubernetes\n  cluster: {server: 'https://10.0.0.2:6443'}\ncontexts:\n\
                       - name: c\n  context: {cluster: kubernetes, user: u}\ncurrent-context: c\nusers: []\n";
        assert_eq!(
            kubeconfig_server(kubelet).as_deref(),
            Some("https://10.0.0.2:6443")
        );
        assert_eq!(kubeconfig_server("no kubeconfig"), None);
        let manifest = "kind: Pod\nmetadata: {name: kube-apiserver}\nspec:\n  containers:\n  - name: kube-apiserver\n    \
                        command: [kube-apiserver, '--etcd-servers=https://127.0.0.1:2379', --secure-port=7443]\n";
        let own = LocalApiServer::parse(manifest).unwrap();
        assert_eq!(own.port, 7443);
        assert!(own.uses_only_etcd_on(&node(2), ""));
        let by_name = LocalApiServer::parse(&manifest.replace("127.0.0.1", "etcd.test")).unwrap();
        assert!(by_name.uses_only_etcd_on(&node(2), "10.0.0.2 etcd.test"));
        assert!(!by_name.uses_only_etcd_on(&node(2), "10.0.0.1 etcd.test"));
        assert_eq!(LocalApiServer::parse("kind: Pod\n"), None);
    }
}
