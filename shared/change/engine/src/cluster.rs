// SPDX-License-Identifier: Apache-2.0

//! Observes a cluster repeatedly, connects to its members and their nodes, and reads the lock in etcd.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::error::ShownError;
use base::retry::{RETRY_PAUSE, Retry};
use cluster::access::Relay;
use cluster::access::{Access, CacheKeys, ExpectedCluster, Settings, SilentHosts, TopologyCache};
use cluster::observe::{ObserveOptions, observe};
use diagnosis::view::ClusterView;
use etcd_api::{Dialer, Endpoint, EtcdClient, EtcdError, PlainHttp, StreamFactory};
use member_manager::view::LockHolder;
use member_manager::{NodeRequest, OpenOutcome};
use model::{AccessReport, ClusterId, Observation, ProcessObservation, Via};
use net::TlsMaterial;
use tokio::sync::mpsc;

use crate::{Options, Scope, endpoints, lock};

/// How long to wait for the discovered cluster to answer again, while only another cluster responds.
const WRONG_CLUSTER_SECONDS: u32 = 10;
/// Allows for an overloaded machine, on which a handshake takes seconds instead of milliseconds.
const SLOW_DIAL_TIMEOUT: Duration = Duration::from_secs(10);

/// A change follows the read of the lock at once.
const JUST_USED: Duration = Duration::from_millis(50);

/// The cluster that the access flags, such as `--ssh`, select. *Discovery* finds its members and how to reach
/// them. The result is cached, so that a run can probe the members repeatedly.
pub struct Cluster {
    settings: Settings,
    discovery: RefCell<Option<Discovery>>,
    avoids_helper_pod: bool,
    readers: RefCell<std::collections::BTreeMap<String, (EtcdClient, Instant)>>,
}

/// What the first observation found, so that later ones need no discovery.
#[derive(Clone)]
struct Discovery {
    /// `None` if no member responded.
    cluster_id: Option<ClusterId>,
    report: AccessReport,
    site: Option<String>,
    scope: Scope,
    tls: TlsMaterial,
    plain_http: PlainHttp,
    /// The tunnel, such as a port-forward, that replaces direct connections.
    streams: Option<Arc<dyn StreamFactory>>,
    relay: Option<Relay>,
    login: Option<cluster::access::Login>,
    /// The endpoints that an observation asks first.
    seeds: Vec<Endpoint>,
    members: Vec<model::ListedMember>,
    processes: Vec<ProcessObservation>,
    cache_keys: CacheKeys,
    kubernetes: Option<model::KubernetesObservation>,
    dialer: Dialer,
}

impl Cluster {
    pub fn new(settings: Settings) -> Self {
        Self {
            settings: Settings {
                // Nodes can host several clusters, and the member to repair may be in any of them.
                include_other_clusters: true,
                // A repair waits even for slow logins.
                is_repair: true,
                ..settings
            },
            discovery: RefCell::new(None),
            avoids_helper_pod: false,
            readers: RefCell::default(),
        }
    }

    /// Uses the pods' etcdctl instead of starting a helper pod to read a client certificate.
    #[must_use]
    pub fn without_helper_pod(mut self) -> Self {
        self.avoids_helper_pod = true;
        self
    }

    /// The program that reaches the members, if our client does not. [`client`](Self::client) then fails.
    pub fn relay(&self) -> Option<Relay> {
        self.discovery.borrow().as_ref()?.relay.clone()
    }

    pub fn clone_without_discovery(&self) -> Self {
        Self::new(self.settings.clone())
    }

    pub async fn open_node(
        &self,
        request: &NodeRequest<'_>,
        options: &Options,
    ) -> Result<OpenOutcome, ShownError> {
        member_manager::open(request, &options.health_command()).await
    }

    /// Reads who holds the etcd key that excludes concurrent operations. Returns `None` if nobody does.
    pub async fn lock_holder(
        &self,
        observation: &Observation,
    ) -> Result<Option<LockHolder>, ShownError> {
        let view = ClusterView::new(observation);
        let mut members = view
            .responding_members()
            .filter(|m| m.observed.linearizable_read.value().is_some());
        let member = members.next().ok_or_else(|| {
            ShownError::unknown("no member answers a linearizable read: the lock cannot be read")
        })?;
        Ok(self.read(member.endpoint(), lock::holder).await?)
    }

    /// Returns a certificate verifier for the CA in use, if there is one.
    pub fn ca_verifier(&self) -> Option<Arc<dyn rustls::client::danger::ServerCertVerifier>> {
        let discovery = self.discovery.borrow();
        let tls = &discovery.as_ref()?.tls;
        tls.ca.as_ref().and_then(|_| net::server_verifier(tls).ok())
    }

    /// Caches the members of cluster `id` at `seed`, so that they are found while the API server is down.
    pub async fn remember(&self, id: ClusterId, seed: Endpoint) -> Result<(), ShownError> {
        if self.settings.disposable.is_some() {
            return Ok(());
        }
        let observation = self
            .discover(Some(vec![seed]), /* with_hashes */ false)
            .await?;
        if let Some(discovery) = &*self.discovery.borrow()
            && observation.cluster_id == Some(id)
        {
            TopologyCache::remember(&observation, &discovery.cache_keys);
        }
        Ok(())
    }

    /// See [`Observation::site`].
    pub(crate) fn site(&self) -> Option<String> {
        self.discovery.borrow().as_ref()?.site.clone()
    }

    /// `None` before the first observation.
    pub(crate) fn scope(&self) -> Option<Scope> {
        Some(self.discovery.borrow().as_ref()?.scope.clone())
    }

    /// The access flags for printed commands. They can gain a context once the access method is known.
    pub(crate) fn flags(&self) -> Option<Vec<String>> {
        Some(self.discovery.borrow().as_ref()?.report.flags.clone())
    }

    /// The user that was given, or else the one that the pods' definition names.
    pub fn login(&self) -> Option<cluster::access::Login> {
        self.discovery.borrow().as_ref()?.login.clone()
    }

    /// The client certificate that is presented to the members.
    pub fn client_certificate(&self) -> Option<net::Pem> {
        self.discovery.borrow().as_ref()?.tls.cert.clone()
    }

    /// The means of asking whether a member would start again.
    pub fn examiner(&self) -> cluster::next_start::Examiner {
        let discovery = self.discovery.borrow();
        cluster::next_start::Examiner {
            settings: self.settings.clone(),
            dialer: discovery
                .as_ref()
                .filter(|it| it.relay.is_none())
                .map(|it| it.dialer.clone()),
            login: self.login(),
        }
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The API server's address, if one was asked and may depend on this etcd.
    pub fn api_server(&self) -> Option<String> {
        let discovery = self.discovery.borrow();
        let kubernetes = discovery.as_ref()?.kubernetes.as_ref()?;
        (!self.settings.kube.selection().is_hosted()).then(|| kubernetes.server.clone())
    }

    /// Whether the API server responded during discovery.
    pub fn is_api_server_reachable(&self) -> bool {
        let discovery = self.discovery.borrow();
        let kubernetes = discovery.as_ref().and_then(|d| d.kubernetes.as_ref());
        kubernetes.is_some_and(|kubernetes| kubernetes.reachable == Some(Ok(())))
    }

    /// Discovers the members and their processes, and compares their data.
    pub async fn observe_fully(&self) -> Result<Observation, ShownError> {
        self.discover(None, /* with_hashes */ true).await
    }

    /// Discovers the members without comparing their data. A comparison reads each database in full.
    pub async fn observe_without_hashes(&self) -> Result<Observation, ShownError> {
        self.discover(None, /* with_hashes */ false).await
    }

    /// Discovers and compares only the cluster that responds at `seeds`.
    pub async fn observe_at(&self, seeds: Vec<Endpoint>) -> Result<Observation, ShownError> {
        self.discover(Some(seeds), /* with_hashes */ true).await
    }

    /// Finds and observes the members, and caches how to reach them. `seeds`, if given, replace the
    /// discovered endpoints: only they and the members that they list are probed.
    async fn discover(
        &self,
        seeds: Option<Vec<Endpoint>>,
        with_hashes: bool,
    ) -> Result<Observation, ShownError> {
        let mut access = cluster::access::open(self.settings.clone()).await?;
        let user_chose_method = self.settings.via.is_some();
        if matches!(access.relay, Some(Relay::Etcdctl(_)))
            && !user_chose_method
            && !self.avoids_helper_pod
        {
            if self.settings.kube.selection().is_hosted() {
                return Err(ShownError::refused("no client certificate for etcd could be read").caused_by(access.report.notes.join("; "))
.with_hint("pass `--cacert`, `--cert` and `--key`, or ask for access to the Secret that the pods mount"));
            }
            // No client certificate was found, so access fell back to the etcdctl in etcd's pods. A snapshot
            // and the lock need real connections, so start a helper pod that reads a certificate.
            let settings = Settings {
                via: Some(Via::ApiHelper),
                ..self.settings.clone()
            };
            access = cluster::access::open(settings).await?;
        }
        let options = ObserveOptions {
            only_known: seeds.is_some(),
            without_hash: !with_hashes,
            ..ObserveOptions::default()
        };
        if let Some(seeds) = seeds {
            access.seeds = seeds;
            // The cached topology may be that of another cluster on the same nodes.
            access.expected = ExpectedCluster::default();
        }
        let dialer = access.dialer()?;
        let mut discovery = Discovery {
            cluster_id: None,
            site: None,
            scope: Scope::default(),
            report: access.report.clone(),
            tls: access.tls.clone(),
            plain_http: access.plain_http.clone(),
            streams: access.streams.clone(),
            relay: access.relay.clone(),
            login: access.login.clone(),
            seeds: access.seeds.clone(),
            members: Vec::new(),
            processes: Vec::new(),
            cache_keys: access.cache_keys.clone(),
            kubernetes: None,
            dialer,
        };
        let observation = Box::pin(observe(access, &options)).await?;
        self.settings
            .nodes
            .measure_download_rate(&observation)
            .await;
        // Remember every member, so that later observations do not depend on the first seeds.
        for member in &observation.members {
            if let Some(endpoint) = &member.endpoint
                && let Ok(endpoint) = Endpoint::parse(endpoint, /* default_tls */ true)
                && !discovery.seeds.contains(&endpoint)
            {
                discovery.seeds.push(endpoint);
            }
            discovery.members.extend(member.listed.clone());
            discovery.processes.extend(member.process.clone());
        }
        let foreign_urls = endpoints::of_other_clusters(&observation);
        discovery.seeds.retain(|seed| !foreign_urls.contains(seed));
        discovery.cluster_id = ClusterView::new(&observation).answering_cluster();
        discovery.kubernetes.clone_from(&observation.kubernetes);
        discovery.site = observation.site();
        discovery.scope = Scope::of(&observation);
        *self.discovery.borrow_mut() = Some(discovery);
        Ok(observation)
    }

    /// Probes the known members without repeating discovery. `with_hashes` also compares their
    /// data. Fails if only another cluster responds for [`WRONG_CLUSTER_SECONDS`].
    pub async fn observe_members(&self, with_hashes: bool) -> Result<Observation, ShownError> {
        let discovery = self.discovery.borrow().clone();
        let Some(discovery) = discovery else {
            return self.observe_fully().await;
        };
        let mut retry = Retry::for_seconds(WRONG_CLUSTER_SECONDS);
        loop {
            let observation =
                observe_known_members(self.settings.clone(), discovery.clone(), with_hashes)
                    .await?;
            let answering = ClusterView::new(&observation).answering_cluster();
            // There are no ids to compare if no member responded, either at discovery or now.
            let Some((expected_id, answering_id)) = discovery.cluster_id.zip(answering) else {
                return Ok(observation);
            };
            if answering_id == expected_id {
                return Ok(observation);
            }
            // The member under repair may have formed its own cluster while the others are electing a leader.
            if !retry.next_attempt() {
                return Err(ShownError::failed(format!(
                    "no member of cluster {expected_id} answers any more, only one of cluster {answering_id}"
                )));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Probes the known members once, compares their data, and allows slow connections.
    pub async fn observe_with_long_timeout(&self) -> Result<Observation, ShownError> {
        let discovery = self.discovery.borrow().clone();
        let Some(discovery) = discovery else {
            return self.observe_fully().await;
        };
        let settings = Settings {
            dial_timeout: self.settings.dial_timeout.max(SLOW_DIAL_TIMEOUT),
            ..self.settings.clone()
        };
        observe_known_members(settings, discovery, /* with_hashes */ true).await
    }

    /// A client of the member at `endpoint`, logged in if a user is given.
    pub async fn client(&self, endpoint: &str) -> Result<EtcdClient, EtcdError> {
        let mut client = self.connect(endpoint).await?;
        if let Some(login) = self.login() {
            client.authenticate(&login.name, &login.password).await?;
        }
        Ok(client)
    }

    /// Like [`client`](Self::client), but reuses a connection on which a read has just succeeded.
    pub async fn recent_client(&self, endpoint: &str) -> Result<EtcdClient, EtcdError> {
        let kept = self.readers.borrow().get(endpoint).cloned();
        match kept {
            Some((client, used_at)) if used_at.elapsed() < JUST_USED => Ok(client),
            _ => self.client(endpoint).await,
        }
    }

    /// Runs requests that change nothing, on the connection of the previous ones if that still works.
    pub async fn read<T>(
        &self,
        endpoint: &str,
        requests: impl AsyncFn(&EtcdClient) -> Result<T, EtcdError>,
    ) -> Result<T, EtcdError> {
        let mut kept = self.readers.borrow_mut().remove(endpoint);
        loop {
            let is_new = kept.is_none();
            let client = match kept.take() {
                Some((client, _)) => client,
                None => self.client(endpoint).await?,
            };
            match requests(&client).await {
                Ok(value) => {
                    self.readers
                        .borrow_mut()
                        .insert(endpoint.to_owned(), (client, Instant::now()));
                    return Ok(value);
                }
                Err(error) if is_new || matches!(error, EtcdError::NoAnswer { .. }) => {
                    return Err(error);
                }
                Err(_) => {}
            }
        }
    }

    pub async fn is_peer_port_open(&self, url: &str) -> bool {
        let dialer = self.discovery.borrow().as_ref().map(|d| d.dialer.clone());
        match dialer.zip(Endpoint::parse(url, /* default_tls */ true).ok()) {
            Some((dialer, endpoint)) => etcd_api::TlsProbe::is_listening(&dialer, &endpoint).await,
            None => false,
        }
    }

    /// Connects without logging in, and therefore needs no quorum. Fails before the first observation.
    pub async fn connect(&self, endpoint: &str) -> Result<EtcdClient, EtcdError> {
        let endpoint = Endpoint::parse(endpoint, /* default_tls */ true)?;
        let dialer = self.discovery.borrow().as_ref().map(|d| d.dialer.clone());
        let dialer = dialer.ok_or_else(|| EtcdError::BadEndpoint {
            text: endpoint.to_string(),
            why: "the cluster has not been observed yet".to_owned(),
        })?;
        EtcdClient::connect(&dialer, &endpoint, self.settings.command_timeout).await
    }
}

/// Observes the members once, through an `Access` that is rebuilt from the cached `discovery`.
async fn observe_known_members(
    settings: Settings,
    discovery: Discovery,
    with_hashes: bool,
) -> Result<Observation, ShownError> {
    // `Access` receives processes from a channel as they are discovered. Here all are known already.
    let (sender, processes) = mpsc::unbounded_channel();
    for process in discovery.processes {
        let _ = sender.send(cluster::access::SourceResult::Found(process));
    }
    drop(sender);
    let access = Access {
        report: discovery.report,
        seeds: discovery.seeds,
        tls: discovery.tls,
        plain_http: discovery.plain_http,
        streams: discovery.streams,
        relay: discovery.relay.as_ref().map(Relay::without_cache),
        manifest_folders: Vec::new(),
        login: discovery.login,
        processes,
        kubernetes: None,
        expected: ExpectedCluster::default(),
        cache_keys: discovery.cache_keys,
        silent_hosts: SilentHosts::default(),
        settings: Arc::new(settings),
    };
    let options = ObserveOptions {
        without_hash: !with_hashes,
        only_known: true,
        earlier_members: discovery.members,
        ..ObserveOptions::default()
    };
    let mut observation = Box::pin(observe(access, &options)).await?;
    observation.kubernetes = discovery.kubernetes;
    Ok(observation)
}
