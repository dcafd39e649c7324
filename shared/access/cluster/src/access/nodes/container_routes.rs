// SPDX-License-Identifier: Apache-2.0

//! Reaches the members whose URLs are only valid inside a Docker network or a container.
//!
//! Each connection starts in the member's own network namespace. A published port is no substitute: the engine's
//! socket may lead to another machine, and every etcd with default settings has the same ids.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use docker_client::{Engine, EngineError};
use etcd_api::{Endpoint, EtcdError, Stream, StreamFactory, is_loopback_or_wildcard};
use machine::container::{HelperSpec, Reach, names};
use machine::{Machine, Socket};
use node_helper::HelperSource;
use serde_json::Value;

use super::discovered::lock;

/// The time that a busy engine needs to start a container.
const START_OVERHEAD: Duration = Duration::from_secs(8);

#[derive(Clone, PartialEq)]
pub struct ContainerAddresses {
    pub container: String,
    /// Its names and addresses in its networks.
    pub hosts: Vec<String>,
    pub advertised: Vec<Endpoint>,
    /// Whether a loopback URL in the member list means this container.
    pub owns_loopback: bool,
    pub listeners: Vec<Endpoint>,
    /// Maps a port of the engine's machine to the container's.
    pub published_ports: BTreeMap<u16, u16>,
}

impl ContainerAddresses {
    pub fn has_address(&self, endpoint: &Endpoint) -> bool {
        self.hosts.contains(&endpoint.host) || self.advertised.contains(endpoint)
    }

    pub fn publishes(&self, endpoint: &Endpoint) -> bool {
        self.published_ports.contains_key(&endpoint.port)
    }

    /// Members often advertise their published port.
    fn listener_for(&self, endpoint: &Endpoint) -> Option<&Endpoint> {
        let at = |port: &u16| self.listeners.iter().find(|it| it.port == *port);
        at(&endpoint.port).or_else(|| at(self.published_ports.get(&endpoint.port)?))
    }
}

/// Clones share the routes, and their helper containers.
#[derive(Clone, Default)]
pub struct ContainerRoutes(Arc<Mutex<Vec<Arc<Route>>>>);

impl ContainerRoutes {
    /// Replaces the routes through one engine.
    pub fn set(&self, engine: &Engine, helper: &HelperSource, containers: Vec<ContainerAddresses>) {
        let mut routes = lock(&self.0);
        let old = Vec::from_iter(routes.extract_if(.., |it| it.engine.host() == engine.host()));
        for addresses in containers {
            let relay = old
                .iter()
                .find(|it| it.addresses.container == addresses.container)
                .map(|it| Arc::clone(&it.relay));
            routes.push(Arc::new(Route {
                addresses,
                engine: engine.clone(),
                helper: helper.clone(),
                relay: relay.unwrap_or_default(),
            }));
        }
    }

    /// Whether the endpoint is another way to a container, and not one of the URLs in the member list.
    pub(crate) fn is_alias(&self, endpoint: &Endpoint) -> bool {
        lock(&self.0).iter().any(|it| {
            it.addresses.container == endpoint.host
                || it.addresses.publishes(endpoint)
                    && (is_loopback_or_wildcard(&endpoint.host)
                        || model::url::host(it.engine.host())
                            .and_then(|it| it.rsplit('@').next())
                            .is_none_or(|host| host.is_empty() || host == endpoint.host))
        })
    }

    /// Returns a factory that uses these routes, and `other` for every other endpoint.
    pub(crate) fn before(&self, other: Arc<dyn StreamFactory>) -> Arc<dyn StreamFactory> {
        Arc::new(RoutedStreams {
            routes: self.clone(),
            other,
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.0).is_empty()
    }

    pub(crate) fn has_host(&self, host: &str) -> bool {
        lock(&self.0)
            .iter()
            .any(|it| it.addresses.hosts.iter().any(|it| it == host))
    }
}

impl std::fmt::Debug for ContainerRoutes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list()
            .entries(lock(&self.0).iter().map(|it| &it.addresses.container))
            .finish()
    }
}

struct RoutedStreams {
    routes: ContainerRoutes,
    other: Arc<dyn StreamFactory>,
}

#[async_trait]
impl StreamFactory for RoutedStreams {
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let mut routes = lock(&self.routes.0).clone();
        routes.retain(|route| match is_loopback_or_wildcard(&endpoint.host) {
            true => {
                route.addresses.owns_loopback && route.addresses.listener_for(endpoint).is_some()
            }
            false => route.addresses.has_address(endpoint),
        });
        let why = match &routes[..] {
            [] => return self.other.open(endpoint).await,
            [route] => match route.connect(endpoint).await {
                Ok(stream) => return Ok(stream),
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                    return Err(EtcdError::from_io(&endpoint.to_string(), &error));
                }
                Err(error) => format!(
                    "the network of container {} cannot be entered ({error}); pass its published port with `--endpoints`",
                    route.addresses.container
                ),
            },
            _ => "several containers have this address".to_owned(),
        };
        // An engine may allow only reads, while the address works from here.
        if !is_loopback_or_wildcard(&endpoint.host)
            && let Ok(stream) = self.other.open(endpoint).await
        {
            return Ok(stream);
        }
        Err(EtcdError::NoRoute {
            endpoint: endpoint.to_string(),
            why,
        })
    }

    fn overhead(&self) -> Duration {
        self.other.overhead()
            + if self.routes.is_empty() {
                Duration::ZERO
            } else {
                START_OVERHEAD
            }
    }
}

struct Route {
    addresses: ContainerAddresses,
    engine: Engine,
    helper: HelperSource,
    relay: Arc<tokio::sync::Mutex<Option<Relay>>>,
}

/// A helper in the network namespace of one run of the container. Each run has a new namespace.
struct Relay {
    started_at: Value,
    machine: Arc<dyn Machine>,
}

impl Route {
    async fn connect(&self, endpoint: &Endpoint) -> io::Result<Box<dyn Stream>> {
        let container = self.running_container().await?;
        let machine = match self.relay_for(&container).await {
            Ok(machine) => machine,
            // In a crash loop, the run can end before the helper has started.
            Err(_)
                if self.running_container().await?["State"]["StartedAt"]
                    != container["State"]["StartedAt"] =>
            {
                return Err(ErrorKind::ConnectionRefused.into());
            }
            Err(error) => return Err(error),
        };
        let listener = self.addresses.listener_for(endpoint).unwrap_or(endpoint);
        let address = listener
            .host
            .parse::<IpAddr>()
            .ok()
            .filter(|it| !it.is_unspecified());
        machine
            .connect(Socket::Tcp(
                &address.unwrap_or(Ipv4Addr::LOCALHOST.into()).to_string(),
                listener.port,
            ))
            .await
    }

    async fn running_container(&self) -> io::Result<Value> {
        match self
            .engine
            .inspect_container(&self.addresses.container)
            .await
        {
            Ok(it) if it["State"]["Running"] == true && it["State"]["Restarting"] != true => Ok(it),
            Ok(_) | Err(EngineError::NotFound { .. }) => Err(ErrorKind::ConnectionRefused.into()),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    async fn relay_for(&self, container: &Value) -> io::Result<Arc<dyn Machine>> {
        let mut relay = self.relay.lock().await;
        let started_at = container["State"]["StartedAt"].clone();
        if let Some(relay) = relay
            .as_ref()
            .filter(|it| it.started_at == started_at && it.machine.check_connection().is_ok())
        {
            return Ok(Arc::clone(&relay.machine));
        }
        let info = self.engine.info().await.map_err(io::Error::other)?;
        let spec = HelperSpec {
            engine: &self.engine,
            image: container["Image"].as_str().unwrap_or_default(),
            binary: &self
                .helper
                .load_binary(info["Architecture"].as_str().unwrap_or_default())
                .map_err(io::Error::other)?,
            run_id: "relay",
            reach: Reach::NetworkOf(container["Id"].as_str().unwrap_or_default()),
        };
        let machine = spec
            .start_agent(
                &names::unique_helper_name(&self.addresses.container),
                &["agent"],
            )
            .await
            .map_err(io::Error::other)?;
        Ok(Arc::clone(
            &relay
                .insert(Relay {
                    started_at,
                    machine,
                })
                .machine,
        ))
    }
}
