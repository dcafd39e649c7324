// SPDX-License-Identifier: Apache-2.0

//! The nodes that were found with `--ssh` or `--via local`, and the connections to them.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::error::ShownError;
use etcd_api::{Endpoint, EtcdError, Stream, StreamFactory};
use machine::{Machine, Socket};
use model::MetricSample;

use super::Installation;

/// A node that [`open`](crate::access::open) tried to reach with `--ssh` or `--via local`.
#[derive(Clone)]
pub struct DiscoveredNode {
    /// The connection, or why there is none. An unreachable node may still run etcd.
    pub machine: Result<Arc<dyn Machine>, ShownError>,
    /// How etcd is set up on the node, if that was found.
    pub installation: Option<Installation>,
    /// The node name, member name and addresses, as far as they are known.
    pub(crate) names: Vec<String>,
    /// Whether this node was found only through etcd's member list. If so, a later discovery will miss the
    /// node once its member has been removed.
    pub is_from_member_list: bool,
}

impl DiscoveredNode {
    /// A name that can stand before a colon and a path.
    pub fn name(&self) -> Option<&String> {
        self.names.iter().find(|it| !it.contains(':'))
    }

    /// Whether `name` is the node's name, its member's name or one of its addresses.
    pub fn has_name(&self, name: &str) -> bool {
        self.names.iter().any(|known| known == name)
    }

    /// The address at which the node's etcd listens for an endpoint that has the node's name. Debian resolves its
    /// own name to 127.0.1.1, where etcd may not listen.
    fn listen_address(&self, endpoint: &Endpoint) -> Option<String> {
        let is_own_name = self.has_name(&endpoint.host)
            && endpoint.host != "localhost"
            && endpoint.host.parse::<std::net::IpAddr>().is_err();
        let config = &self.installation.as_ref().filter(|_| is_own_name)?.config;
        let urls = [
            config.urls("listen-client-urls"),
            config.urls("listen-peer-urls"),
        ]
        .concat();
        let mut listeners = urls
            .iter()
            .flat_map(|url| Endpoint::parse(url, /* default_tls */ true));
        Some(
            listeners
                .find(|it| {
                    it.port == endpoint.port && !etcd_api::is_loopback_or_wildcard(&it.host)
                })?
                .host,
        )
    }

    fn connected_machine(&self) -> Option<Arc<dyn Machine>> {
        let machine = self.machine.clone().ok();
        machine.filter(|machine| machine.check_connection().is_ok())
    }
}

/// The nodes of the latest discovery. Clones share them, so that a command logs in to each node once
/// however often it observes the cluster.
#[derive(Clone, Default)]
pub struct DiscoveredNodes {
    pub(crate) containers: super::ContainerRoutes,
    nodes: Arc<Mutex<Vec<DiscoveredNode>>>,
    /// The endpoints whose dial timed out during the discovery, so that a check waits for them only once.
    dial_failures: Arc<Mutex<Vec<(Endpoint, EtcdError)>>>,
    /// Metrics from a slow ssh login or an earlier observation, which show whether peers still hear a member.
    early_samples: Arc<Mutex<Vec<MetricSample>>>,
    download_rate: Arc<Mutex<Option<f64>>>,
}

impl DiscoveredNodes {
    /// Returns all nodes, including unreachable ones.
    pub fn all(&self) -> Vec<DiscoveredNode> {
        lock(&self.nodes).clone()
    }

    /// Returns the machine with this [`Machine::name`]. A process observed there has that name in `seen_on`.
    pub fn machine(&self, name: &str) -> Option<Arc<dyn Machine>> {
        let mut machines = self.all().into_iter().filter_map(|node| node.machine.ok());
        machines.find(|machine| machine.name() == name)
    }

    /// Returns how etcd is set up on the machine with this [`Machine::name`].
    pub(crate) fn installation(&self, name: &str) -> Option<Installation> {
        let is_named =
            |node: &DiscoveredNode| node.machine.as_ref().is_ok_and(|it| it.name() == name);
        self.all().into_iter().find(is_named)?.installation
    }

    /// Fails if every connection has been lost, because healthy members would then appear to be down.
    pub fn check_connections(&self) -> Result<(), ShownError> {
        let nodes = self.all();
        // Each call to Talos makes its own connection.
        let is_talos =
            |it: &DiscoveredNode| it.machine.as_ref().is_ok_and(|it| it.as_talos().is_some());
        if nodes.is_empty()
            || nodes
                .iter()
                .any(|it| is_talos(it) || it.connected_machine().is_some())
        {
            return Ok(());
        }
        Err(ShownError::unknown(
            "the ssh connections were lost, so the state of the members is unknown",
        )
        .with_hint("check your network connection to the nodes"))
    }

    fn machines(&self) -> Vec<Arc<dyn Machine>> {
        lock(&self.nodes)
            .iter()
            .filter_map(DiscoveredNode::connected_machine)
            .filter(|it| it.as_talos().is_none())
            .collect()
    }

    /// Completes if a connection stalls for `limit`. A timeout during that time says nothing about a member.
    /// A repair must go on when one node dies, so there it takes a stall of every connection.
    pub(crate) async fn wait_for_stall(&self, limit: Duration, is_repair: bool) {
        loop {
            tokio::time::sleep(limit / 4).await;
            let machines = self.machines();
            // This request touches no disk.
            let ping = &node_helper::Command::version();
            let pings = machines.iter().filter(|it| !it.is_local());
            let pings =
                pings.map(|it| tokio::time::timeout(limit + it.link().round_trip, it.call(ping)));
            let results = futures_util::future::join_all(pings).await;
            let stalled = results.iter().filter(|it| it.is_err()).count();
            if stalled > 0 && (!is_repair || stalled == results.len()) {
                return;
            }
        }
    }

    /// Measures a slow link if the database is so large that a plan should estimate its download.
    pub async fn measure_download_rate(&self, observation: &model::Observation) {
        let is_large = observation
            .members
            .iter()
            .filter_map(|it| it.status.value())
            .any(|it| it.db_size_bytes > 50_000_000);
        if is_large
            && self.download_rate().is_none()
            && let Some(machine) = self.machines().first().filter(|it| it.link().is_slow())
        {
            let began = Instant::now();
            let sample = machine.read_range("/dev/urandom", 0, 512 << 10);
            if let Ok(Ok(bytes)) = tokio::time::timeout(Duration::from_secs(10), sample).await {
                let time = began.elapsed().saturating_sub(machine.link().round_trip);
                *lock(&self.download_rate) =
                    Some(bytes.len() as f64 / time.as_secs_f64().max(0.001));
            }
        }
    }

    /// The bytes per second, if they were measured.
    pub fn download_rate(&self) -> Option<f64> {
        *lock(&self.download_rate)
    }

    /// Whether a program on a node reaches the members at their URLs.
    pub fn has_plain_routes(&self) -> bool {
        self.containers.is_empty()
    }

    pub(crate) fn set(&self, nodes: Vec<DiscoveredNode>) {
        *lock(&self.nodes) = nodes;
    }

    pub(crate) fn record_dial_failure(&self, endpoint: Endpoint, error: EtcdError) {
        lock(&self.dial_failures).push((endpoint, error));
    }

    /// Forgets the previous discovery's dial failures and metric samples.
    pub(crate) fn clear_dial_results(&self) {
        lock(&self.dial_failures).clear();
        self.early_samples().clear();
    }

    pub(crate) fn early_samples(&self) -> MutexGuard<'_, Vec<MetricSample>> {
        lock(&self.early_samples)
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl fmt::Debug for DiscoveredNodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.all().iter().map(|node| &node.names))
            .finish()
    }
}

/// Connects to a member from the member's own node or, if that node is unreachable, from another node.
#[async_trait]
impl StreamFactory for DiscoveredNodes {
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        for (failed_endpoint, error) in lock(&self.dial_failures).iter() {
            if failed_endpoint == endpoint {
                return Err(error.clone());
            }
        }
        let mut nodes = self.all();
        // The member's own node comes first, because false sorts before true.
        nodes.sort_by_key(|node| !node.has_name(&endpoint.host));
        let listener = nodes.first().and_then(|node| node.listen_address(endpoint));
        let socket = Socket::Tcp(listener.as_ref().unwrap_or(&endpoint.host), endpoint.port);
        let stream = match nodes.iter().find_map(DiscoveredNode::connected_machine) {
            Some(machine) => machine.connect(socket).await,
            None => Err(std::io::Error::other("all ssh connections were lost")),
        };
        stream.map_err(|error| EtcdError::from_io(&endpoint.to_string(), &error))
    }

    /// The time to set up a tunnel through a node, which is added to the dial timeout.
    fn overhead(&self) -> Duration {
        let slowest = self.machines().iter().map(|it| it.link()).max();
        Duration::from_millis(500)
            + 3 * slowest
                .filter(|it| it.is_slow())
                .unwrap_or_default()
                .round_trip
    }
}

/// Returns the member name and, if a peer URL is configured, the hosts of its peer and client URLs.
pub(crate) fn advertised_names(config: &model::EtcdConfig) -> Vec<String> {
    let Some(peer_urls) = config.get("initial-advertise-peer-urls") else {
        return config.get("name").map(str::to_owned).into_iter().collect();
    };
    let client_urls = config.get("advertise-client-urls").unwrap_or_default();
    let urls = peer_urls.split(',').chain(client_urls.split(','));
    let endpoints = urls.filter_map(|url| Endpoint::parse(url, /* default_tls */ true).ok());
    let hosts = endpoints.map(|endpoint| endpoint.host);
    hosts.chain(config.get("name").map(str::to_owned)).collect()
}
