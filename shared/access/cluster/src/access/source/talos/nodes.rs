// SPDX-License-Identifier: Apache-2.0

//! Finds the control-plane nodes and etcd's client certificate. A talosconfig may list no nodes, or only workers.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use etcd_api::Endpoint;
use etcetera::BaseStrategy as _;
use futures_util::StreamExt as _;
use futures_util::future::select_ok;
use futures_util::stream::FuturesUnordered;
use machine::talos::{API_PORT, Batch, TalosConfig, TalosNode, Talosctl};
use model::TalosRole;
use net::{Pem, TlsMaterial};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::access::Settings;

/// How long a node may take before the next one is asked too.
const PATIENCE: Duration = Duration::from_secs(2);

/// What stays the same while a command runs.
#[derive(Clone, Debug)]
pub struct TalosCluster {
    pub talosctl: Arc<Talosctl>,
    pub nodes: Vec<ControlPlane>,
    /// The names and addresses of the workers.
    pub workers: Vec<String>,
    /// etcd's client certificate, or why there is none.
    pub tls: Result<TlsMaterial, String>,
    /// How long it takes a node that works to answer, with a margin.
    pub patience: Duration,
    /// The same for a call to all nodes. If it were too short, a busy machine would start ever more processes.
    batch_patience: Duration,
}

#[derive(Clone, Debug)]
pub struct ControlPlane {
    pub node: Arc<TalosNode>,
    pub hostname: String,
    pub addresses: Vec<String>,
}

impl ControlPlane {
    pub fn names(&self) -> Vec<String> {
        let others = [self.hostname.clone(), self.node.address.clone()];
        [&others, &self.addresses[..]].concat()
    }

    pub fn endpoint(&self) -> Endpoint {
        let (host, port) = (self.node.address.clone(), 2379);
        let tls = true;
        Endpoint { tls, host, port }
    }
}

impl TalosCluster {
    pub async fn find(settings: &Settings) -> Result<Self, ShownError> {
        let context = settings.talos_context.as_deref();
        let config = TalosConfig::load(settings.talosconfig.as_deref(), context)?;
        let talosctl = Arc::new(Talosctl::find(config)?);
        let candidates = candidates(&talosctl.config, settings.dial_timeout).await?;
        let limit = settings.dial_timeout + settings.command_timeout;
        let ask = async |node: &str| {
            let began = Instant::now();
            let keys = read_keys(&talosctl, node, limit);
            let (found, keys) = tokio::join!(list_nodes(&talosctl, node, limit), keys);
            Ok((found?, keys, began.elapsed()))
        };
        let answer = first_answer(&candidates, ask).await;
        let ((found, workers), mut keys, took) =
            answer.map_err(|it| no_nodes_error(&talosctl, &it))?;
        // Up to four calls run at once from here on. An administrator's first round had as many.
        let round = if keys.is_ok() { took } else { 4 * took };
        let batch_patience = (round * 3 / 2).max(Duration::from_millis(500));
        let base = etcetera::choose_base_strategy().map(|it| it.cache_dir());
        let cache = base.unwrap_or_else(|_| std::env::temp_dir());
        let (mut nodes, cache) = (Vec::new(), cache.join("kubectl-etcd/talos"));
        for (hostname, addresses) in found {
            let named = addresses.iter().find(|it| candidates.contains(it));
            let ipv4 = addresses.iter().find(|it| !it.contains(':'));
            let address = named.or(ipv4).or(addresses.first()).unwrap_or(&hostname);
            let node = TalosNode::new(Arc::clone(&talosctl), address, 3 * limit, &cache);
            nodes.push(ControlPlane {
                node: Arc::new(node),
                hostname,
                addresses,
            });
        }
        // A worker has no keys, and a load balancer sends each read to another node.
        if keys.is_err() {
            let addresses = Vec::from_iter(nodes.iter().map(|it| it.node.address.clone()));
            keys = first_answer(&addresses, async |it| read_keys(&talosctl, it, limit).await).await;
        }
        Ok(Self {
            talosctl,
            nodes,
            workers,
            tls: keys.map_err(|it| it.to_string()),
            patience: settings.dial_timeout.max(3 * batch_patience),
            batch_patience,
        })
    }

    /// Starts a command on one node, or on all.
    pub fn batch(&self, node: Option<&str>, words: &'static [&'static str]) -> Batch {
        let all = self.nodes.iter().map(|it| it.node.address.as_str());
        let nodes = node.map_or_else(|| all.collect(), |it| vec![it]);
        self.talosctl.batch(&nodes, words, self.batch_patience)
    }

    pub fn node_at(&self, host: &str) -> Option<&ControlPlane> {
        let mut nodes = self.nodes.iter();
        nodes.find(|it| it.names().iter().any(|name| name == host))
    }
}

/// The nodes to ask. One whose port is open comes first, so that a dead node costs no time.
async fn candidates(config: &TalosConfig, limit: Duration) -> Result<Vec<String>, ShownError> {
    let mut hosts = Vec::new();
    // Omni's endpoint is no node.
    for endpoint in config.endpoints.iter().filter(|_| !config.is_omni) {
        let parsed = Endpoint::parse(endpoint, /* default_tls */ true);
        hosts.push(parsed.map_or_else(|_| endpoint.clone(), |it| it.host));
    }
    hosts.extend(
        config
            .nodes
            .iter()
            .filter(|it| !config.endpoints.contains(it))
            .cloned(),
    );
    if hosts.is_empty() {
        let (path, flags) = (&config.path, config.flags());
        return Err(
            ShownError::usage(format!("the talosconfig {path:?} names no node"))
                .with_hint(format!("add one:\n  talosctl {flags} config node ADDRESS")),
        );
    }
    let dial = |host: String| {
        Box::pin(async move { TcpStream::connect((&*host, API_PORT)).await.map(|_| host) })
    };
    // The port may be reachable only through a proxy, so this waits briefly.
    if !config.is_omni
        && let dials = select_ok(hosts.iter().cloned().map(dial))
        && let Ok(Ok((open, _))) = timeout(limit / 2, dials).await
    {
        hosts.sort_by_key(|it| *it != open);
    }
    Ok(hosts)
}

/// Asks the nodes in order, without waiting long for any. Returns the first error if all fail.
async fn first_answer<T>(
    nodes: &[String],
    ask: impl AsyncFn(&str) -> io::Result<T>,
) -> io::Result<T> {
    let (mut waiting, mut calls, mut errors) = (nodes.iter(), FuturesUnordered::new(), Vec::new());
    loop {
        calls.extend(waiting.next().map(|node| ask(node)));
        tokio::select! {
            result = calls.next() => match result {
                Some(Ok(value)) => return Ok(value),
                Some(Err(error)) => errors.push(error),
                None => return Err(errors.into_iter().next().unwrap_or(ErrorKind::NotFound.into())),
            },
            () = sleep(PATIENCE), if waiting.len() > 0 => {}
        }
    }
}

/// Returns the host name and the addresses of each control-plane node, and those of all workers.
async fn list_nodes(
    talosctl: &Talosctl,
    node: &str,
    limit: Duration,
) -> io::Result<(Vec<(String, Vec<String>)>, Vec<String>)> {
    let (mut found, mut workers) = (Vec::new(), Vec::new());
    match talosctl
        .get(node, &["members.cluster.talos.dev"], limit)
        .await
    {
        Ok(members) => {
            for mut member in members {
                let addresses: Vec<String> = serde_json::from_value(member["addresses"].take())?;
                let hostname = serde_json::from_value(member["hostname"].take())?;
                match member["machineType"] == "worker" {
                    true => workers.extend(addresses.into_iter().chain([hostname])),
                    false => found.push((hostname, addresses)),
                }
            }
        }
        // The role `os:etcd:backup` may only list etcd's members.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
        Err(error) => return Err(error),
    }
    // Without the discovery service, a node knows at most itself.
    if found.len() <= 1 {
        let text = match talosctl.text(node, &["etcd", "members"], limit).await {
            Err(error) if error.kind() == ErrorKind::TimedOut || !found.is_empty() => String::new(),
            text => text?,
        };
        let mut hosts = Vec::new();
        for member in log_report::parse_talos_tables(&text).member_lists.concat() {
            let addresses = member
                .peer_urls
                .iter()
                .filter_map(|it| model::url::host(it));
            hosts.push((member.name.clone(), addresses.map(str::to_owned).collect()));
        }
        // Without a quorum, only the talosconfig is left.
        if hosts.is_empty() {
            let config = &talosctl.config;
            let named = config.nodes.iter().chain(&config.endpoints);
            let named = named.filter(|it| !it.contains('/')).map(String::as_str);
            hosts.extend(
                named
                    .chain([node])
                    .map(|it| (String::new(), vec![it.to_owned()])),
            );
        }
        for (name, addresses) in hosts {
            let is_known = |known: &Vec<String>| addresses.iter().any(|it| known.contains(it));
            if !is_known(&workers) && !found.iter().any(|(_, known)| is_known(known)) {
                found.push((name, addresses));
            }
        }
    }
    Ok((found, workers))
}

/// Reads three files by name, because their directory also has the key of the CA.
async fn read_keys(talosctl: &Talosctl, node: &str, limit: Duration) -> io::Result<TlsMaterial> {
    if talosctl.config.is_omni {
        return Err(io::Error::other("no key is fetched through Omni"));
    }
    if talosctl.config.role < TalosRole::Admin {
        return Err(io::Error::other(
            "reading etcd's client certificate needs the role os:admin",
        ));
    }
    let read = async |name: &str| {
        let path = format!("/system/secrets/etcd/{name}");
        let text = talosctl.text(node, &["read", &path], limit).await?;
        // A read can end early without an error.
        let is_whole = text.contains("-----END ") && text.trim_end().ends_with("-----");
        is_whole.ok_or_else(|| io::Error::other(format!("{path} arrived incomplete")))?;
        io::Result::Ok(Some(Pem {
            origin: format!("talos://{node}{path}"),
            text: text.into_bytes(),
        }))
    };
    let (ca, cert, key) = tokio::try_join!(read("ca.crt"), read("admin.crt"), read("admin.key"))?;
    let tls = TlsMaterial {
        ca,
        cert,
        key,
        insecure: false,
    };
    net::client_config(&tls).map_err(io::Error::other)?;
    Ok(tls)
}

fn no_nodes_error(talosctl: &Talosctl, error: &io::Error) -> ShownError {
    let (config, text) = (&talosctl.config, error.to_string());
    let (path, flags, endpoints) = (&config.path, config.flags(), config.endpoints.join(", "));
    if text.contains("no request forwarding") || text.contains("only available on control plane") {
        return worker_error(config);
    }
    if error.kind() == ErrorKind::PermissionDenied {
        return talosctl.lacks_role("list the nodes", TalosRole::Reader);
    }
    ShownError::unknown(format!("no node answers at {endpoints}, the endpoints in {path:?}"))
        .caused_by(error)
        .with_hint(format!(
            "check the route to port {API_PORT}, and that the file is this cluster's:\n  talosctl {flags} --nodes ADDRESS version"
        ))
}

pub(crate) fn worker_error(config: &TalosConfig) -> ShownError {
    ShownError::usage(format!(
        "an endpoint in {:?} ({}) is a worker, which passes no request on to the control plane",
        config.path,
        config.endpoints.join(", ")
    ))
    .with_hint(format!(
        "name only control-plane nodes:\n  talosctl {} config endpoint ADDRESS…",
        config.flags()
    ))
}
