// SPDX-License-Identifier: Apache-2.0

//! Queries Docker engines for etcd containers, with their certificates and logs.

use std::time::Duration;

use base::error::ShownError;
use base::list::add_new;
use docker_client::{
    Engine, EngineError, EngineOptions, EntryKind, Environment, ListFilter, if_exists, resolve,
};
use etcd_api::Endpoint;
use etcd_api::config::in_target_cluster;
use futures_util::future::join;
use model::{EtcdConfig, LogTail, Probe, ProbeErrorKind, ProcessObservation};
use net::{Pem, TlsMaterial};
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::container::{
    client_certificate_paths, config_from_file, config_from_inspect, may_be_etcd,
    process_from_inspect,
};
use super::selection::{EtcdContainer, one_for_each_member, select_scope};
use crate::access::args::DockerHostArg;
use crate::access::nodes::silent_hosts::SilentHosts;
use crate::access::nodes::{ContainerRoutes, SourceResult, client_certificate};
use crate::access::settings::named::NamedNode;

/// Enough log lines for the last run of a crash loop, with its panic and goroutine traces.
const LOG_LINES: u32 = 600;

/// Once the client certificate is settled, how long the other engines may take to add their endpoints.
const LATE_ENGINE_WAIT: Duration = Duration::from_millis(150);

/// Allows for a few symbolic links, as used by projected volumes and `current.pem`.
const MAX_PATH_LOOKUPS: usize = 4;

/// Larger than any certificate file.
const MAX_FILE_BYTES: u64 = 4 * 1024 * 1024;

/// A Docker engine to query, and its node if that is known.
#[derive(Clone)]
pub struct EngineTarget {
    pub node: Option<String>,
    pub engine: Engine,
    /// Whether the user named this engine, as opposed to a pattern or an ssh destination.
    pub(crate) is_named: bool,
}

impl EngineTarget {
    /// Describes the engine as a node, if the user named it.
    pub(crate) fn named_node(&self) -> Option<NamedNode> {
        let address = self.engine.host().to_owned();
        let url = url::Url::parse(&address).ok();
        let host = url.as_ref().and_then(url::Url::host_str);
        let host = host.map(|host| host.trim_matches(['[', ']']).to_owned());
        let names = self.node.clone().into_iter().chain(host).collect();
        self.is_named.then_some(NamedNode { address, names })
    }
}

/// A container's etcd configuration, which is available before its log has been read.
pub struct ContainerConfig {
    pub endpoints: Vec<Endpoint>,
    /// The client certificates that were read from the container.
    pub tls: Option<TlsMaterial>,
}

/// Creates the engines for `--docker-host` and `--docker-context`. Patterns such as `ssh://{address}` are
/// expanded for each name and address in `nodes`. `connect_timeout` includes an ssh login.
pub fn targets(
    hosts: &[DockerHostArg],
    context: Option<&str>,
    nodes: &[(String, String)],
    connect_timeout: Duration,
    call_timeout: Duration,
) -> Result<Vec<EngineTarget>, ShownError> {
    let environment = Environment::without_engine_choice();
    let target = |node, options: EngineOptions, is_named| -> Result<EngineTarget, ShownError> {
        let resolved = resolve(&options, &environment)?;
        let engine = Engine::with_connect_timeout(&resolved.endpoint, connect_timeout)?;
        Ok(EngineTarget {
            node,
            engine: engine.with_call_timeout(call_timeout),
            is_named,
        })
    };
    let options_for = |url: String| EngineOptions {
        host: Some(url),
        ..Default::default()
    };
    let mut targets = Vec::new();
    for host in hosts {
        let is_named = !host.is_pattern();
        if is_named {
            let options = options_for(host.url.clone());
            targets.push(target(host.node.clone(), options, is_named)?);
        } else {
            for (node, address) in nodes {
                let options = options_for(host.expand(node, address));
                targets.push(target(Some(node.clone()), options, is_named)?);
            }
        }
    }
    if let Some(name) = context {
        let options = EngineOptions {
            context: Some(name.to_owned()),
            ..Default::default()
        };
        targets.push(target(None, options, /* is_named */ true)?);
    }
    Ok(targets)
}

/// Returns an engine's etcd containers, optionally filtered by a `key=value` label.
async fn etcd_containers(
    engine: &Engine,
    label: Option<&str>,
) -> Result<Vec<EtcdContainer>, EngineError> {
    let label = label.map(|label| ("label".to_owned(), label.to_owned()));
    let filter = ListFilter {
        all: true,
        filters: label.into_iter().collect(),
    };
    let listed = engine.list_containers(&filter).await?;
    let mut containers = Vec::new();
    for entry in listed.iter().filter(|entry| may_be_etcd(entry)) {
        // A container can be removed between the two calls.
        if let Some(id) = entry["Id"].as_str()
            && let Some(inspect) = if_exists(engine.inspect_container(id).await)?
        {
            let mut config = config_from_inspect(&inspect);
            // A readable `--config-file` replaces the settings of the command.
            if let Some(path) = &config.config_file
                && let Some(file) = read_file(engine, id, path).await
                && let Ok(text) = std::str::from_utf8(&file.text)
                && let Some(from_file) = config_from_file(&inspect, path, text)
            {
                config = from_file;
            }
            containers.push(EtcdContainer::new(inspect, config));
        }
    }
    Ok(one_for_each_member(containers))
}

#[derive(Clone)]
pub struct DiscoveryOptions {
    /// Whether to read client certificates from the containers.
    pub read_certificates: bool,
    pub dial_timeout: Duration,
    /// Restricts the search to containers with this `key=value` label.
    pub label: Option<String>,
    /// The client ports of the target cluster, if they are known.
    pub ports: Vec<u16>,
    /// The user's endpoints, which select among the clusters in an engine's private networks.
    pub named_endpoints: Vec<Endpoint>,
    /// Whether the machine has another etcd that takes precedence over those clusters.
    pub skips_private_containers: bool,
    pub routes: ContainerRoutes,
    /// Set once any node's survey has found a failing member.
    pub has_failing_member: tokio::sync::watch::Sender<bool>,
    pub helper: node_helper::HelperSource,
    /// Whether to include the containers of other etcd clusters.
    pub include_other_clusters: bool,
    /// The hosts whose etcd port does not respond, so that their engines are not worth waiting for.
    pub silent_hosts: SilentHosts,
}

/// Queries all engines concurrently, and sends each container's configuration and then its full
/// observation. Both channels close when every engine has responded or timed out.
pub fn spawn(
    targets: Vec<EngineTarget>,
    options: &DiscoveryOptions,
    configs: &mpsc::UnboundedSender<ContainerConfig>,
    processes: &mpsc::UnboundedSender<SourceResult<ProcessObservation>>,
) {
    for target in targets {
        let options = options.clone();
        let configs = configs.clone();
        let processes = processes.clone();
        tokio::spawn(async move {
            let source_url = target.engine.host().to_owned();
            match find_containers(&target.engine, &options).await {
                Ok(containers) => {
                    futures_util::future::join_all(
                        containers.into_iter().map(|it| {
                            observe_container(&target, it, &options, &configs, &processes)
                        }),
                    )
                    .await;
                }
                Err(error) => {
                    let _ = processes.send(SourceResult::Missing { source_url, error });
                }
            }
        });
    }
}

/// Returns the etcd containers that `options` selects. Fails if there are none.
async fn find_containers(
    engine: &Engine,
    options: &DiscoveryOptions,
) -> Result<Vec<EtcdContainer>, ShownError> {
    let (host, began) = (engine.host(), Instant::now());
    // A busy node gets the engine's full timeouts, because its log may show the cause of the
    // failure. A silent node, whose etcd port cannot be reached, must not delay the report.
    let host_is_silent = options.silent_hosts.wait_until_silent(host);
    // A firewall that rejects only etcd's port makes the host count as silent at once,
    // although ssh may work. So the engine always gets at least the dial timeout.
    let minimum_wait = tokio::time::sleep(options.dial_timeout);
    let containers = tokio::select! {
        result = etcd_containers(engine, options.label.as_deref()) => result?,
        _ = join(host_is_silent, minimum_wait) => return Err(ShownError::from(EngineError::TimedOut {
            host: host.to_owned(),
            what: "the list of containers".to_owned(),
            seconds: began.elapsed().as_secs(),
        })),
    };
    let (mut containers, mut others) = select_scope(
        host,
        containers,
        &options.named_endpoints,
        options.skips_private_containers,
    )?;
    if !options.include_other_clusters {
        let mut is_target = in_target_cluster(
            &Vec::from_iter(containers.iter().map(|it| &it.config)),
            &options.ports,
        )
        .into_iter();
        others.extend(
            containers
                .extract_if(.., |_| is_target.next() == Some(false))
                .map(|it| it.name),
        );
    }
    options.routes.set(
        engine,
        &options.helper,
        containers
            .iter()
            .filter_map(EtcdContainer::addresses)
            .collect(),
    );
    if containers.is_empty() {
        let mut why = format!("{host} has no etcd container");
        if !others.is_empty() {
            why += &format!(" except for another etcd cluster ({})", others.join(", "));
            if options.skips_private_containers {
                return Err(ShownError::unknown(format!("{host} also has etcd containers that were not checked ({}); to check one, add `--endpoints CONTAINER:PORT`", others.join(", "))).with_id(super::OTHER_CLUSTER));
            }
        }
        return Err(ShownError::unknown(why));
    }
    Ok(containers)
}

/// Collects the members' endpoints and chooses a client certificate, without waiting for every
/// engine. After the first valid certificate, the other engines get `confirm_timeout` to show the
/// same CA. If no container is found, this returns when the last engine has finished or timed out.
pub async fn collect_endpoints(
    configs: &mut mpsc::UnboundedReceiver<ContainerConfig>,
    confirm_timeout: Duration,
) -> (Vec<Endpoint>, Option<TlsMaterial>) {
    let mut endpoints: Vec<Endpoint> = Vec::new();
    let mut certificates: Vec<TlsMaterial> = Vec::new();
    let mut deadline: Option<Instant> = None;
    loop {
        let container = match deadline {
            Some(instant) => timeout_at(instant, configs.recv()).await.unwrap_or(None),
            None => configs.recv().await,
        };
        let Some(container) = container else { break };
        add_new(&mut endpoints, container.endpoints);
        certificates.extend(container.tls);
        // Set no deadline until a connection is possible: it needs an endpoint and, with TLS, a certificate.
        if endpoints.is_empty() {
            continue;
        }
        let has_plain_endpoint = endpoints.iter().any(|endpoint| !endpoint.tls);
        let wait = if has_plain_endpoint || client_certificate::is_confirmed(&certificates) {
            LATE_ENGINE_WAIT
        } else if certificates.iter().any(TlsMaterial::has_valid_certificate) {
            confirm_timeout
        } else {
            continue;
        };
        let new_deadline = Instant::now() + wait;
        deadline = Some(deadline.map_or(new_deadline, |current| current.min(new_deadline)));
    }
    let best = client_certificate::best_index(&certificates);
    (endpoints, best.map(|index| certificates.swap_remove(index)))
}

/// Sends a container's configuration to `configs`, and then its state and log to `processes`.
async fn observe_container(
    target: &EngineTarget,
    container: EtcdContainer,
    options: &DiscoveryOptions,
    configs: &mpsc::UnboundedSender<ContainerConfig>,
    processes: &mpsc::UnboundedSender<SourceResult<ProcessObservation>>,
) {
    let host = target.engine.host();
    let private_scope = container.private_scope();
    let (endpoints, inspect) = (container.endpoints(), container.inspect);
    let mut process = process_from_inspect(&inspect, host);
    process.node.clone_from(&target.node);
    process.setup.private_scope = private_scope;
    let id = process.id.clone().unwrap_or_default();
    (process.config, process.setup.compose_duplicates) =
        (container.config, container.compose_duplicates);
    // The members can be probed while the log is still being read.
    let send_config = async {
        let config = process.config.clone();
        let tls = match options.read_certificates {
            true => read_client_certificate(&target.engine, &id, &inspect, &config).await,
            false => None,
        };
        let _ = configs.send(ContainerConfig { endpoints, tls });
    };
    let ((), log) = tokio::join!(send_config, read_log(&target.engine, &id, &process.name));
    process.log = log;
    let _ = processes.send(SourceResult::Found(process));
}

async fn read_log(engine: &Engine, id: &str, name: &str) -> Probe<LogTail> {
    let began = std::time::Instant::now();
    match engine.logs_tail(id, LOG_LINES, None).await {
        Ok(lines) => {
            let source = format!("docker logs {name} on {}", engine.host());
            let lines = lines.into_iter().map(|line| line.text).collect();
            Probe::answered(LogTail { source, lines }, began.elapsed())
        }
        Err(error) => Probe::failed(ProbeErrorKind::Other, ShownError::from(error).message()),
    }
}

/// Reads the first complete set of client certificate files in the container.
async fn read_client_certificate(
    engine: &Engine,
    id: &str,
    inspect: &Value,
    config: &EtcdConfig,
) -> Option<TlsMaterial> {
    for [ca, cert, key] in client_certificate_paths(inspect, config) {
        let (ca, cert, key) = tokio::join!(
            read_file(engine, id, &ca),
            read_file(engine, id, &cert),
            read_file(engine, id, &key)
        );
        if let (Some(ca), Some(cert), Some(key)) = (ca, cert, key) {
            return Some(TlsMaterial {
                ca: Some(ca),
                cert: Some(cert),
                key: Some(key),
                insecure: false,
            });
        }
    }
    None
}

/// Reads a small file from a running or stopped container, following symbolic links. `Pem` only pairs the
/// bytes with their origin, so it also carries a configuration file.
async fn read_file(engine: &Engine, id: &str, path: &str) -> Option<Pem> {
    let mut path = path.to_owned();
    for _ in 0..MAX_PATH_LOOKUPS {
        let read = engine.read_archive(id, &path, MAX_FILE_BYTES);
        let entry = read.await.ok()?.into_iter().next()?;
        match entry.kind {
            EntryKind::File => {
                let origin = format!("{path} in the etcd container on {}", engine.host());
                return Some(Pem {
                    origin,
                    text: entry.bytes,
                });
            }
            EntryKind::Symlink { target } if target.starts_with('/') => path = target,
            EntryKind::Symlink { target } => {
                let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
                path = format!("{directory}/{target}");
            }
            _ => return None,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The engines answer further apart than [`LATE_ENGINE_WAIT`], and a last one never does.
    async fn chosen_certificate(
        arrivals: &[&TlsMaterial],
        confirm_timeout: Duration,
    ) -> Option<TlsMaterial> {
        let (sender, mut configs) = mpsc::unbounded_channel();

        let engines = async {
            for &tls in arrivals {
                let (endpoints, tls) = (
                    vec![Endpoint::parse("10.0.0.1", true).unwrap()],
                    Some(tls.clone()),
                );
                sender.send(ContainerConfig { endpoints, tls }).unwrap();
                tokio::time::sleep(LATE_ENGINE_WAIT * 2).await;
            }
        };
        let ((endpoints, tls), ()) =
            tokio::join!(collect_endpoints(&mut configs, confirm_timeout), engines);
        assert_eq!(endpoints.len(), 1);
        tls
    }

    #[tokio::test]
    async fn a_broken_node_that_answers_first_does_not_supply_the_certificate() {
        let [valid, broken @ ..] = &client_certificate::tests::examples();
        for broken in broken {
            let tls = chosen_certificate(&[broken, valid, valid], Duration::from_secs(60)).await;
            assert_eq!(tls.as_ref(), Some(valid));
        }
    }

    #[tokio::test]
    async fn an_unconfirmed_certificate_is_used_if_the_other_engines_stay_silent() {
        let [valid, ..] = &client_certificate::tests::examples();
        let tls = chosen_certificate(&[valid], LATE_ENGINE_WAIT).await;
        assert_eq!(tls.as_ref(), Some(valid));
    }
}
