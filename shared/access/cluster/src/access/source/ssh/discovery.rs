// SPDX-License-Identifier: Apache-2.0

//! Logs in to the nodes that `--ssh` names, and from there finds the other members' nodes.
//! An `--ssh` value with `{node}` or `{address}` is a *pattern*, and any other value is *explicit*.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use etcd_api::{Dialer, Endpoint, EtcdClient};
use futures_util::future::{join, join_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use machine::Machine;
use machine::ssh::{Destination, announce_wait, log_in};
use model::{ListedMember, Via};
use net::{TlsMaterial, client_config};
use tokio::time::timeout;

use super::port_probe::PortProbe;
use crate::access::args::SshArg;
use crate::access::nodes::{DiscoveredNode, DiscoveredNodes, advertised_names, client_certificate};
use crate::access::settings::endpoints::plain_http;
use crate::access::settings::{Settings, override_tls};
use crate::access::source::docker::DiscoveryOptions;
use crate::access::source::machine::{InstallationSearch, Survey, find_installation, survey};

/// The most addresses to try from a database, which also holds those of removed members.
const MAX_STORED_PEERS: usize = 16;
/// Multiplies the command timeout for all reads on one node. On a failing disk, a read may never return.
const INSPECTION_TIMEOUT_FACTOR: u32 = 6;

/// One attempt to log in to a node and look at it.
pub struct NodeVisit {
    pub destination: Destination,
    pub node: DiscoveredNode,
    /// What was found about etcd on the node. `None` if the node was not reached.
    pub survey: Option<Survey>,
    /// Whether the user named this destination, as opposed to a pattern or the member list.
    pub is_named: bool,
    /// The kernel's host name in lower case. Empty if it was not read.
    host_name: String,
}

#[derive(Debug)]
struct SshTarget {
    destination: Destination,
    node_name: Option<String>,
    /// The node's address from Kubernetes, the cache or etcd. `destination` may be an ssh alias instead.
    address: Option<String>,
}

/// The peer address of a member, whose node may not have been visited yet.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Peer {
    /// Only a member list gives a name, and only for a member that has started.
    listed_name: Option<String>,
    address: String,
}

fn unnamed_peer(address: String) -> Peer {
    Peer {
        listed_name: None,
        address,
    }
}

pub struct SshDiscovery<'a> {
    pub settings: &'a Settings,
    /// The certificates that the user gave.
    pub tls: &'a TlsMaterial,
    pub options: DiscoveryOptions,
    pub connect_timeout: Duration,
    pub reads: machine::ReadPlan,
}

impl SshDiscovery<'_> {
    /// Visits the nodes that `--ssh` leads to. `known_nodes` holds names and addresses from
    /// Kubernetes or the cache. If it is empty, further nodes come from etcd's member list.
    pub async fn run(
        &self,
        known_nodes: &[(String, String)],
    ) -> Result<Vec<NodeVisit>, ShownError> {
        let targets =
            targets(&self.settings.ssh, known_nodes).map_err(invalid_destination_error)?;
        self.settings.nodes.clear_dial_results();
        let port_probe = PortProbe::default();
        let visit = |target| self.visit(target, &port_probe);
        let mut visits = join_all(targets.into_iter().map(visit)).await;
        if known_nodes.is_empty() {
            let peers = self.peers(&visits).await;
            let has_member_list = peers.iter().any(|peer| peer.listed_name.is_some());
            let has_stored_list = visits.iter().any(|it| !stored_endpoints(it).is_empty());
            self.visit_peers(peers, &mut visits, &port_probe).await?;
            // A member's settings may name only those that joined before it, so use the new nodes' too.
            if !has_member_list {
                let mut endpoints = configured_endpoints(&visits);
                // Only the members' data names the last one to join, and the named nodes may have lost theirs.
                if !has_stored_list {
                    endpoints.extend(visits.iter().flat_map(stored_endpoints));
                }
                let peers = endpoints
                    .into_iter()
                    .map(|it| unnamed_peer(it.host))
                    .collect();
                self.visit_peers(peers, &mut visits, &port_probe).await?;
            }
        }
        // Two destinations can lead to one machine.
        let mut seen = BTreeSet::new();
        visits.retain(|visit| match &visit.survey {
            Some(survey) => seen.insert((visit.host_name.clone(), survey.endpoints.clone())),
            None => true,
        });
        let is_without_kubernetes = known_nodes.is_empty() && !self.settings.has_kube_flags;
        if is_without_kubernetes {
            use_host_names(&mut visits);
        }
        self.settings.nodes.set(nodes_of(&visits));
        Ok(visits)
    }

    async fn visit_peers(
        &self,
        peers: Vec<Peer>,
        visits: &mut Vec<NodeVisit>,
        port_probe: &PortProbe,
    ) -> Result<(), ShownError> {
        let targets = self.unvisited_targets(peers, visits);
        let targets = targets.map_err(invalid_destination_error)?;
        let reached = visits
            .iter()
            .find_map(|visit| visit.node.machine.clone().ok());
        let each = targets
            .into_iter()
            .map(|target| self.visit_peer(target, reached.as_deref(), port_probe));
        for mut visit in join_all(each).await {
            visit.node.is_from_member_list = true;
            visits.push(visit);
        }
        Ok(())
    }

    /// Visits a member's node. If only the nodes can resolve its name, it uses the address that `reached` finds.
    async fn visit_peer(
        &self,
        target: SshTarget,
        reached: Option<&dyn Machine>,
        port_probe: &PortProbe,
    ) -> NodeVisit {
        let address = target.address.clone();
        let visit = self.visit(target, port_probe).await;
        if let (Err(error), Some(reached), Some(name)) = (&visit.node.machine, reached, &address)
        // Through a jump host, the name is resolved, but the user may know the host's key only by its address.
        && ["Could not resolve hostname", "not in your known hosts"].iter().any(|it| error.message().contains(it))
        && let Ok(Ok(addresses)) = timeout(self.settings.command_timeout, reached.resolve(name)).await
        && let Some(resolved) = addresses.iter().find(|it| !it.is_loopback() && it.to_string() != *name)
        && let Ok(destination) = visit.destination.with_host(&resolved.to_string())
        {
            return self
                .visit(
                    SshTarget {
                        destination,
                        node_name: None,
                        address,
                    },
                    port_probe,
                )
                .await;
        }
        visit
    }

    /// Logs in to a node, or reuses a live connection, and inspects it. A failure is stored in
    /// `node.machine` of the result.
    async fn visit(&self, target: SshTarget, port_probe: &PortProbe) -> NodeVisit {
        let SshTarget {
            destination,
            node_name,
            address,
        } = target;
        let host = address.as_deref().unwrap_or(&destination.host);
        let machine = match self.settings.nodes.machine(&destination.to_string()) {
            Some(machine) if machine.check_connection().is_ok() => Ok(machine),
            _ => {
                // Abandon the login if a node that was reached finds this host's etcd ports timing out.
                let ports_time_out = port_probe.wait_until_unreachable(self.settings, host);
                let notice = announce_wait(&destination, self.settings.progress);
                // This waits for both, because printing the notice must not end the login.
                let give_up = join(ports_time_out, notice).map(|(reason, ())| reason);
                let helper = &self.settings.helper;
                log_in(
                    &destination.through(self.settings.ssh_jump.as_ref()),
                    helper,
                    self.connect_timeout,
                    give_up,
                )
                .await
                .inspect(|_| {
                    self.settings
                        .silent_ports
                        .iter()
                        .for_each(etcd_api::SilentPorts::clear)
                })
            }
        };
        let names = [node_name.clone(), address, Some(destination.host.clone())];
        // An explicit `--ssh` has no placeholders, so `expand` needs no node name or address.
        let mut explicit_args = self.settings.ssh.iter().filter(|arg| !arg.is_pattern());
        let mut visit = NodeVisit {
            is_named: explicit_args.any(|arg| arg.expand("", "").as_ref() == Ok(&destination)),
            destination,
            node: DiscoveredNode {
                machine: machine.clone(),
                installation: None,
                names: names.into_iter().flatten().collect(),
                is_from_member_list: false,
            },
            survey: None,
            host_name: String::new(),
        };
        let Ok(machine) = machine else { return visit };
        let limit = self.settings.command_timeout * INSPECTION_TIMEOUT_FACTOR;
        let inspection = self.reads.run(&machine, async |machine| {
            let ahead = crate::access::source::machine::read_ahead(machine.as_ref())
                .then(|()| std::future::pending::<()>());
            futures_util::future::select(
                Box::pin(self.inspect(machine, node_name, &mut visit)),
                Box::pin(ahead),
            )
            .await;
        });
        let failure = match timeout(limit, inspection).await {
            Ok(()) => machine
                .check_connection()
                .err()
                .map(|error| error.to_string()),
            Err(_) => Some(format!(
                "{} did not respond within {} s",
                machine.name(),
                limit.as_secs()
            )),
        };
        if let Some(failure) = failure {
            // The survey is incomplete, and could make a running member look stopped.
            (visit.survey, visit.node.installation) = (None, None);
            visit.node.machine =
                Err(ShownError::unknown(failure).with_hint("run the command again"));
        }
        port_probe.register_reached_node(&visit);
        // A failing member's log is compared with the leader's, so upload the inspector before the leader is known.
        if machine.link().is_slow() {
            let mut has_failing_member = self.options.has_failing_member.subscribe();
            tokio::spawn(async move {
                if has_failing_member.wait_for(|it| *it).await.is_ok() {
                    machine.upload_inspector().await;
                }
            });
        }
        visit
    }

    /// Fills `visit` with the node's installation, survey and names.
    async fn inspect(
        &self,
        machine: &Arc<dyn Machine>,
        node_name: Option<String>,
        visit: &mut NodeVisit,
    ) {
        let (installation, host_name) = tokio::join!(
            find_installation(machine.as_ref(), InstallationSearch::Processes),
            machine.read_text("/proc/sys/kernel/hostname"),
        );
        let options = self.options.clone();
        let limit = machine.link().deadline(self.settings.command_timeout);
        let mut survey = survey(machine, installation.as_ref(), self.tls, options, limit).await;
        for process in &mut survey.processes {
            process.node.clone_from(&node_name);
            visit.node.names.extend(advertised_names(&process.config));
        }
        if let Some(installation) = &installation {
            let names = advertised_names(&installation.config);
            visit.node.names.extend(names);
        }
        if let Some(folder) = &mut survey.manifest_folder {
            folder.node =
                node_name.or_else(|| Some(installation.as_ref()?.config.get("name")?.to_owned()));
        }
        visit.host_name = host_name.unwrap_or_default().trim().to_lowercase();
        (visit.survey, visit.node.installation) = (Some(survey), installation);
    }

    /// Returns the members' nodes that have not been visited. Each uses its `--ssh` pattern, or
    /// else the user and port of the first reached node.
    fn unvisited_targets(
        &self,
        mut peers: Vec<Peer>,
        visits: &[NodeVisit],
    ) -> Result<Vec<SshTarget>, String> {
        let Some(reached) = visits.iter().find(|visit| visit.survey.is_some()) else {
            return Ok(Vec::new());
        };
        // If the user's ssh configuration knows one node by name, it knows the others by name too.
        let mut names = peers.iter().filter_map(|peer| peer.listed_name.as_ref());
        let uses_names = names.any(|name| *name == reached.destination.host);
        peers.sort();
        let mut seen = BTreeSet::new();
        peers.retain(|peer| {
            let (name, address) = (peer.listed_name.as_deref().unwrap_or(""), &peer.address);
            let is_visited = |visit: &NodeVisit| {
                // After a failed login to `--ssh NAME`, the node's address is unknown, so match its name.
                let has_failed_by_name = visit.survey.is_none() && visit.node.has_name(name);
                visit.node.has_name(address) || has_failed_by_name
            };
            let is_private = etcd_api::is_loopback_or_wildcard(address)
                || self.settings.nodes.containers.has_host(address);
            !is_private && !visits.iter().any(is_visited) && seen.insert(address.clone())
        });
        let targets = peers.into_iter().map(|peer| {
            let name = peer.listed_name.as_ref().unwrap_or(&peer.address);
            let destination = match pattern_for(&self.settings.ssh, name) {
                Some(pattern) => pattern.expand(name, &peer.address)?,
                None if uses_names => reached.destination.with_host(name)?,
                None => reached.destination.with_host(&peer.address)?,
            };
            Ok(SshTarget {
                destination,
                node_name: None,
                address: Some(peer.address),
            })
        });
        targets.collect()
    }

    /// Asks the configured endpoints for the members, and then those in the first reached node's database.
    async fn peers(&self, visits: &[NodeVisit]) -> Vec<Peer> {
        let Some(reached) = visits.iter().find(|visit| visit.survey.is_some()) else {
            return Vec::new();
        };
        let configured = configured_endpoints(visits);
        let listed = self.member_list(visits, &configured).await;
        if !listed.is_empty() {
            return listed;
        }
        let stored = timeout(self.settings.command_timeout, peers_from_database(reached)).await;
        let in_files = stored_endpoints(reached);
        let untried = &(&stored.ok().flatten().unwrap_or_default() | &in_files) - &configured;
        let listed = self.member_list(visits, &untried).await;
        if listed.iter().any(|it| reached.node.has_name(&it.address)) {
            return listed;
        }
        // The list lacks the reached node, so no member answered or another cluster now has a
        // stored address. Fall back to the configured hosts and etcd's open peer connections.
        let connected = timeout(self.settings.command_timeout, connected_peers(reached)).await;
        let in_files = in_files.into_iter().filter(|_| listed.is_empty());
        let hosts = configured
            .into_iter()
            .chain(in_files)
            .map(|endpoint| endpoint.host);
        let hosts = hosts.chain(connected.ok().flatten().unwrap_or_default());
        hosts.map(unnamed_peer).collect()
    }

    /// Returns the names and peer hosts in the first member list with more than one entry. A member that was
    /// restarted without its data lists only itself.
    async fn member_list(&self, visits: &[NodeVisit], endpoints: &BTreeSet<Endpoint>) -> Vec<Peer> {
        let tls = client_tls(visits, self.tls).ok();
        let Some(config) = tls.and_then(|tls| client_config(&tls).ok()) else {
            return Vec::new();
        };
        let tunnels = DiscoveredNodes::default();
        tunnels.set(nodes_of(visits));
        let configured = Vec::from_iter(configured_endpoints(visits));
        let dialer = Dialer::new(Arc::new(config), self.settings.dial_timeout)
            .with_plain_http(plain_http(self.settings, Via::Ssh, &configured))
            .with_tunnel(self.settings.nodes.containers.before(Arc::new(tunnels)));
        let mut answers: FuturesUnordered<_> = endpoints
            .iter()
            .map(|endpoint| self.request_member_list(&dialer, endpoint))
            .collect();
        while let Some(answer) = answers.next().await {
            if let Some(members) = answer.filter(|members| members.len() > 1) {
                let peers = members.into_iter().filter_map(|member| {
                    let url = member.peer_urls.first()?;
                    Some(Peer {
                        address: Endpoint::parse(url, /* default_tls */ true).ok()?.host,
                        listed_name: Some(member.name).filter(|name| !name.is_empty()),
                    })
                });
                return peers.collect();
            }
        }
        Vec::new()
    }

    async fn request_member_list(
        &self,
        dialer: &Dialer,
        endpoint: &Endpoint,
    ) -> Option<Vec<ListedMember>> {
        let client = EtcdClient::connect(dialer, endpoint, self.settings.command_timeout);
        let mut client = client.await.ok()?;
        let mut list = client.member_list(/* linearizable */ false).await;
        if let (Err(_), Some(login)) = (&list, &self.settings.login) {
            let logged_in = client.authenticate(&login.name, &login.password).await;
            logged_in.ok()?;
            list = client.member_list(/* linearizable */ false).await;
        }
        list.ok().map(|(_, members)| members)
    }
}

fn configured_endpoints(visits: &[NodeVisit]) -> BTreeSet<Endpoint> {
    let surveys = visits.iter().filter_map(|visit| visit.survey.as_ref());
    surveys.flat_map(|it| it.endpoints.clone()).collect()
}

/// Chooses the certificates for all members. Those that the user gave override those of the nodes.
pub fn client_tls(visits: &[NodeVisit], given: &TlsMaterial) -> Result<TlsMaterial, ShownError> {
    let surveys = visits.iter().filter_map(|visit| visit.survey.as_ref());
    let mut results = surveys.map(|survey| &survey.tls);
    let mut found: Vec<TlsMaterial> = results.clone().flatten().cloned().collect();
    let best = client_certificate::best_index(&found).map(|index| found.swap_remove(index));
    let error = results.find_map(|result| result.clone().err());
    match (best, error) {
        (None, Some(error)) => Err(error),
        (best, _) => Ok(override_tls(best.unwrap_or_default(), given)),
    }
}

/// The client endpoints in the member list that a stopped member has stored.
fn stored_endpoints(visit: &NodeVisit) -> BTreeSet<Endpoint> {
    let processes = visit.survey.iter().flat_map(|survey| &survey.processes);
    processes
        .filter_map(|it| it.stored_membership())
        .flat_map(|raft| crate::observe::endpoints_by_member(&raft.members))
        .filter_map(|endpoints| endpoints.into_iter().next())
        .take(MAX_STORED_PEERS)
        .collect()
}

/// Guesses the other members' endpoints from the peer URLs in a stopped member's database. The
/// configuration of kubeadm's first node names no other member.
///
/// A value that a client stored in etcd could imitate a peer URL, so the result is only used over verified
/// TLS, and never as an ssh destination.
async fn peers_from_database(visit: &NodeVisit) -> Option<BTreeSet<Endpoint>> {
    let survey = visit.survey.as_ref()?;
    let (tls, own_endpoint) = (survey.tls.as_ref().ok()?, survey.endpoints.first()?);
    let is_verified = own_endpoint.tls && tls.ca.is_some() && !tls.insecure;
    if !is_verified {
        return None;
    }
    let directory = visit.node.installation.as_ref()?.config.get("data-dir")?;
    let database = format!("{directory}/member/snap/db");
    // Print only the matches (-o) in the first 100 matching NUL-separated records (-z) of the binary file.
    let pattern = r#""peerURLs":\["[^"]{1,300}"#;
    let command = ["grep", "-aoEz", "-m100", pattern, "--", &database];
    let output = visit.node.machine.as_ref().ok()?.run(&command).await.ok()?;
    let endpoints: BTreeSet<Endpoint> = String::from_utf8_lossy(&output.stdout)
        .split(['\0', '\n'])
        .filter_map(|found| Endpoint::parse(found.rsplit('"').next()?, /* default_tls */ true).ok())
        .map(|peer| Endpoint {
            host: peer.host,
            ..own_endpoint.clone()
        })
        .collect();
    Some(endpoints.into_iter().take(MAX_STORED_PEERS).collect())
}

/// Lists the addresses to which etcd has peer connections. Those stay open after its certificates
/// have expired, when no client can get the member list.
async fn connected_peers(visit: &NodeVisit) -> Option<Vec<String>> {
    let config = &visit.node.installation.as_ref()?.config;
    let peer_urls = config.urls("initial-advertise-peer-urls");
    let peer_endpoint = Endpoint::parse(peer_urls.first()?, /* default_tls */ true).ok()?;
    let port = format!(":{}", peer_endpoint.port);
    let command = ["ss", "-Htnp", "state", "established", "dport", "=", &port];
    let output = visit.node.machine.as_ref().ok()?.run(&command).await.ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let lines = text.lines().filter(|line| line.contains("((\"etcd\","));
    // The fourth column of `ss` is the remote address.
    let peers = lines.filter_map(|line| line.split_whitespace().nth(3)?.parse().ok());
    let addresses = peers.map(|peer: SocketAddr| peer.ip().to_canonical().to_string());
    Some(addresses.collect())
}

/// Names each node after its host name, as the kubelet does by default, for use without Kubernetes. Skips a
/// host name that also matches another node.
fn use_host_names(visits: &mut [NodeVisit]) {
    let count_nodes_named = |name: &str| {
        let is_match = |visit: &&NodeVisit| visit.host_name == name || visit.node.has_name(name);
        visits.iter().filter(is_match).count()
    };
    let is_unique: Vec<bool> = visits
        .iter()
        .map(|visit| !visit.host_name.is_empty() && count_nodes_named(&visit.host_name) == 1)
        .collect();
    for (visit, is_unique) in visits.iter_mut().zip(is_unique) {
        if !is_unique {
            continue;
        }
        visit.node.names.push(visit.host_name.clone());
        let surveys = visit.survey.iter_mut();
        for process in surveys.flat_map(|survey| &mut survey.processes) {
            process.node.get_or_insert_with(|| visit.host_name.clone());
        }
    }
}

fn nodes_of(visits: &[NodeVisit]) -> Vec<DiscoveredNode> {
    visits.iter().map(|visit| visit.node.clone()).collect()
}

/// Returns the explicit destinations, and expands a pattern for each remaining known node.
fn targets(args: &[SshArg], known_nodes: &[(String, String)]) -> Result<Vec<SshTarget>, String> {
    let mut targets: Vec<SshTarget> = Vec::new();
    for arg in args.iter().filter(|arg| !arg.is_pattern()) {
        let destination = arg.expand("", "")?;
        if targets.iter().all(|known| known.destination != destination) {
            targets.push(SshTarget {
                destination,
                node_name: arg.node.clone(),
                address: None,
            });
        }
    }
    for (name, address) in known_nodes {
        let explicit_target = targets.iter_mut().find(|target| {
            let host = &target.destination.host;
            target.node_name.as_ref().unwrap_or(host) == name || host == address
        });
        if let Some(explicit_target) = explicit_target {
            explicit_target.node_name = Some(name.clone());
            explicit_target.address = Some(address.clone());
        } else if let Some(pattern) = pattern_for(args, name) {
            targets.push(SshTarget {
                destination: pattern.expand(name, address)?,
                node_name: Some(name.clone()),
                address: Some(address.clone()),
            });
        }
    }
    Ok(targets)
}

/// Returns the pattern that was given for this node, or else the one for all nodes.
fn pattern_for<'a>(args: &'a [SshArg], node: &str) -> Option<&'a SshArg> {
    let find = |name| {
        args.iter()
            .find(|arg| arg.is_pattern() && arg.node.as_deref() == name)
    };
    find(Some(node)).or_else(|| find(None))
}

fn invalid_destination_error(why: String) -> ShownError {
    ShownError::usage(format!("cannot build the ssh destination of a node: {why}"))
        .with_hint("name each node with `--ssh NODE=USER@HOST`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_destination_for_one_node_overrides_the_pattern() {
        let args = [
            "me@{address}",
            "b=root@gate:2202",
            "c=core@{node}",
            "you@10.0.0.4",
        ];
        let args = args.map(|arg| arg.parse().unwrap());
        let known_nodes = [("a", 1), ("b", 2), ("c", 3), ("d", 4)];
        let known_nodes =
            known_nodes.map(|(name, host)| (name.to_owned(), format!("10.0.0.{host}")));
        let found: Vec<String> = targets(&args, &known_nodes)
            .unwrap()
            .into_iter()
            .map(|target| format!("{} {}", target.node_name.unwrap(), target.destination))
            .collect();
        assert_eq!(
            found,
            [
                "b ssh://root@gate:2202",
                "d ssh://you@10.0.0.4",
                "a ssh://me@10.0.0.1",
                "c ssh://core@c"
            ]
        );
    }
}
