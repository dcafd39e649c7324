// SPDX-License-Identifier: Apache-2.0

//! Gives up early on an ssh login to a machine that is off.
//!
//! The ssh timeout is three times etcd's dial timeout. While ssh tries, a node that was already reached dials
//! the machine's etcd ports. If those time out, the login is abandoned, and they are not dialled again.

use std::collections::BTreeSet;
use std::future::pending;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use etcd_api::{Dialer, Endpoint, EtcdError, HttpConnection, parse_metrics};
use futures_util::future::join_all;
use jiff::Timestamp;
use machine::Socket;
use model::{EtcdConfig, MetricSample};
use net::{TlsMaterial, client_config};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::discovery::NodeVisit;
use crate::access::nodes::{DiscoveredNode, DiscoveredNodes};
use crate::access::settings::Settings;

/// A dial between working nodes ends within this time. Metrics are only sampled during a slower one.
const USUAL_DIAL_TIME: Duration = Duration::from_millis(100);

/// A node to which the ssh login succeeded.
#[derive(Clone)]
struct ReachedNode {
    node: DiscoveredNode,
    config: EtcdConfig,
    tls: Option<TlsMaterial>,
    client_endpoint: Endpoint,
    peer_endpoint: Endpoint,
}

impl ReachedNode {
    /// Resolves an IP address or a member's name. Any other name could be an ssh alias.
    fn address_of(&self, host: &str) -> Option<String> {
        if host.parse::<IpAddr>().is_ok() {
            return Some(host.to_owned());
        }
        let mut members = self.config.get("initial-cluster")?.split(',');
        let url = members.find_map(|entry| entry.strip_prefix(host)?.strip_prefix('='))?;
        let address = Endpoint::parse(url, /* default_tls */ false).ok()?.host;
        address.parse::<IpAddr>().is_ok().then_some(address)
    }

    fn dialer(&self, settings: &Settings) -> Option<Dialer> {
        let tunnel = DiscoveredNodes::default();
        tunnel.set(vec![self.node.clone()]);
        let tls = Arc::new(client_config(self.tls.as_ref()?).ok()?);
        Some(Dialer::new(tls, settings.dial_timeout).with_tunnel(Arc::new(tunnel)))
    }

    /// Stores the metrics of the member at `host`. `observe::peer_traffic` needs two samples, seconds apart,
    /// to see whether an unreachable member still sends to its peers. Sampling now saves that wait.
    async fn sample(&self, settings: &Settings, host: String) -> Option<()> {
        let dialer = self.dialer(settings)?;
        let endpoint = Endpoint {
            host,
            ..self.client_endpoint.clone()
        };
        let mut connection = HttpConnection::open(&dialer, &endpoint).await.ok()?;
        let request = connection.get("/metrics", settings.command_timeout);
        let page = request.await.ok()?;
        settings.nodes.early_samples().push(MetricSample {
            taken_at: Some(Timestamp::now()),
            values: parse_metrics(&page.body),
            ..MetricSample::default()
        });
        Some(())
    }
}

/// Dials other machines from the first node that was reached.
#[derive(Default)]
pub(super) struct PortProbe {
    /// The node to dial from. Dials wait until it is set.
    origin: watch::Sender<Option<ReachedNode>>,
    /// Every host to which an ssh login has been attempted.
    hosts: watch::Sender<Vec<String>>,
}

impl PortProbe {
    /// Makes this node the one to dial from, unless another was reached earlier.
    pub fn register_reached_node(&self, visit: &NodeVisit) {
        let reached_node = || {
            let survey = visit.survey.as_ref()?;
            let config = &survey.processes.first()?.config;
            let endpoint_from_flag =
                |flag| Endpoint::parse(config.urls(flag).first()?, /* default_tls */ false).ok();
            Some(ReachedNode {
                node: visit.node.clone(),
                config: config.clone(),
                tls: survey.tls.clone().ok(),
                client_endpoint: endpoint_from_flag("advertise-client-urls")?,
                peer_endpoint: endpoint_from_flag("initial-advertise-peer-urls")?,
            })
        };
        self.origin
            .send_modify(|origin| *origin = origin.take().or_else(reached_node));
    }

    /// Completes with a message if both etcd ports of `host` drop packets. It never completes
    /// otherwise, or during a repair, which waits even for slow logins.
    pub async fn wait_until_unreachable(&self, settings: &Settings, host: &str) -> String {
        self.hosts.send_modify(|hosts| hosts.push(host.to_owned()));
        if settings.is_repair {
            self.watch(settings, host).await;
        } else if let Some(reason) = self.dial(settings, host).await {
            return reason;
        }
        pending().await
    }

    /// Starts the dials and samples that the observation will need, so that its waits overlap with a late login.
    async fn watch(&self, settings: &Settings, host: &str) -> Option<()> {
        sleep(settings.dial_timeout).await;
        let origin = self.origin.borrow().clone()?;
        let address = origin.address_of(host)?;
        let dialer = origin
            .dialer(settings)?
            .with_silent_ports(settings.silent_ports.clone());
        let endpoints = [&origin.client_endpoint, &origin.peer_endpoint].map(|template| Endpoint {
            host: address.clone(),
            tls: false,
            ..template.clone()
        });
        let dials = join_all(
            endpoints
                .iter()
                .map(|it| dialer.open_stream(it, /* h2 */ false)),
        );
        tokio::join!(dials, self.sample_others(settings, &origin, &address));
        Some(())
    }

    async fn sample_others(&self, settings: &Settings, origin: &ReachedNode, address: &str) {
        let hosts = self.hosts.borrow().clone();
        let mut others =
            BTreeSet::from_iter(hosts.iter().filter_map(|host| origin.address_of(host)));
        others.insert(origin.client_endpoint.host.clone());
        others.remove(address);
        join_all(others.into_iter().map(|host| origin.sample(settings, host))).await;
    }

    /// Dials `host` from `origin`, the first node that was reached, assuming that both use the same etcd
    /// ports. If both dials time out, this records the failures and returns a message.
    async fn dial(&self, settings: &Settings, host: &str) -> Option<String> {
        let mut receiver = self.origin.subscribe();
        let origin = receiver.wait_for(Option::is_some).await.ok()?.clone()?;
        let (machine, address) = (origin.node.machine.clone().ok()?, origin.address_of(host)?);
        let limit = settings.dial_timeout;
        let templates = [origin.client_endpoint.clone(), origin.peer_endpoint.clone()];
        let dials = templates
            .iter()
            .map(|template| timeout(limit, machine.connect(Socket::Tcp(&address, template.port))));
        // Sample the other members meanwhile. This never completes, so only the dials end the wait.
        let sample_others = async {
            sleep(USUAL_DIAL_TIME).await;
            self.sample_others(settings, &origin, &address).await;
            pending::<bool>().await
        };
        // `Ok` means that a dial ended before the timeout, so a refused connection is an answer too.
        let has_answered = tokio::select! {
            dials = join_all(dials) => dials.iter().any(Result::is_ok),
            never = sample_others => never,
        };
        if has_answered {
            return None;
        }
        for template in templates {
            let endpoint = Endpoint {
                host: address.clone(),
                ..template
            };
            let error = EtcdError::DialTimeout {
                endpoint: endpoint.to_string(),
                timeout: limit,
            };
            settings.nodes.record_dial_failure(endpoint, error);
        }
        Some(format!(
            "no connection after {} s, and its etcd ports do not respond either",
            limit.as_secs_f64()
        ))
    }
}
