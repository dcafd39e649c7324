// SPDX-License-Identifier: Apache-2.0

//! etcd's side: observing it again and again, and clients of single members.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use cluster::access::{Access, CacheKeys, Earlier, Settings, SilentHosts, open};
use cluster::etcd::{Dialer, Endpoint, EtcdClient, EtcdError, StreamFactory};
use cluster::observe::{ObserveOptions, observe};
use diagnosis::model::{AccessReport, ClusterId, Observation, ProcessObservation, Via};
use diagnosis::view::ClusterView;
use net::TlsMaterial;
use tokio::sync::mpsc;

use base::retry::{PAUSE, Retry};

use super::which_cluster;

/// How many seconds and times the members may be silent while a stranger answers.
const SILENCE: u32 = 10;
/// A handshake takes milliseconds, and seconds on a machine that is starved.
const PATIENT_DIAL: Duration = Duration::from_secs(10);

/// A cluster that was reached once and is asked again.
pub struct Cluster {
    settings: Settings,
    known: RefCell<Option<Known>>,
}

/// What the first look taught.
#[derive(Clone)]
struct Known {
    /// By a member's answer; none where nobody answered.
    cluster: Option<ClusterId>,
    report: AccessReport,
    tls: TlsMaterial,
    streams: Option<Arc<dyn StreamFactory>>,
    login: Option<cluster::access::Login>,
    seeds: Vec<Endpoint>,
    processes: Vec<ProcessObservation>,
    cache_keys: CacheKeys,
    kubernetes: Option<diagnosis::model::KubernetesObservation>,
    dialer: Dialer,
}

impl Cluster {
    /// By the access settings of all plugins.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings: Settings {
                with_neighbours: true,
                ..settings
            },
            known: RefCell::new(None),
        }
    }

    /// Verifies certificates against the CA in use, if there is one.
    pub(crate) fn ca(&self) -> Option<Arc<dyn rustls::client::danger::ServerCertVerifier>> {
        let known = self.known.borrow();
        let tls = &known.as_ref().filter(|known| known.tls.ca.is_some())?.tls;
        net::server_verifier(tls).ok()
    }

    /// The access settings in use.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The API server's address, where one was asked.
    pub fn api_server(&self) -> Option<String> {
        let known = self.known.borrow();
        let kubernetes = known.as_ref()?.kubernetes.as_ref()?;
        Some(kubernetes.server.clone())
    }

    /// Whether that one answered.
    pub(crate) fn has_api_server(&self) -> bool {
        let known = self.known.borrow();
        let kubernetes = known.as_ref().and_then(|known| known.kubernetes.as_ref());
        kubernetes.is_some_and(|kubernetes| kubernetes.reachable == Some(Ok(())))
    }

    /// Looks at everything: engines, Kubernetes, every member, HashKV.
    ///
    /// # Errors
    /// No way into etcd was found.
    pub async fn observe_fully(&self) -> Result<Observation, ShownError> {
        self.look(None).await
    }

    /// The same, where the cluster that answers at `seeds` is meant and no other one.
    ///
    /// # Errors
    /// As [`observe_fully`](Self::observe_fully).
    pub async fn observe_at(&self, seeds: Vec<Endpoint>) -> Result<Observation, ShownError> {
        self.look(Some(seeds)).await
    }

    async fn look(&self, seeds: Option<Vec<Endpoint>>) -> Result<Observation, ShownError> {
        let mut access = open(self.settings.clone()).await?;
        if access.etcdctl.is_some() && self.settings.via.is_none() {
            // Without a certificate, health makes do with the pods' own etcdctl; a snapshot and
            // the lock need connections.
            let settings = Settings {
                via: Some(Via::ApiHelper),
                ..self.settings.clone()
            };
            access = open(settings).await?;
        }
        let options = ObserveOptions {
            only_known: seeds.is_some(),
            ..ObserveOptions::default()
        };
        if let Some(seeds) = seeds {
            access.seeds = seeds;
            // An earlier run may have seen the other one.
            access.expected = Earlier::default();
        }
        let dialer = access.dialer()?;
        let mut known = Known {
            cluster: None,
            report: access.report.clone(),
            tls: access.tls.clone(),
            streams: access.streams.clone(),
            login: access.login.clone(),
            seeds: access.seeds.clone(),
            processes: Vec::new(),
            cache_keys: access.cache_keys.clone(),
            kubernetes: None,
            dialer,
        };
        let observation = observe(access, &options).await?;
        for member in &observation.members {
            if let Some(endpoint) = &member.endpoint
                && let Ok(endpoint) = Endpoint::parse(endpoint, true)
                && !known.seeds.contains(&endpoint)
            {
                known.seeds.push(endpoint);
            }
            known.processes.extend(member.process.clone());
        }
        let strangers = which_cluster::strangers(&observation);
        known.seeds.retain(|seed| !strangers.contains(seed));
        known.cluster = ClusterView::new(&observation).answering_cluster();
        known.kubernetes.clone_from(&observation.kubernetes);
        *self.known.borrow_mut() = Some(known);
        Ok(observation)
    }

    /// Asks the members again, without asking the engines; `hashes` asks HashKV too.
    ///
    /// # Errors
    /// No way into etcd was found, or only another cluster answers.
    pub async fn observe_members(&self, hashes: bool) -> Result<Observation, ShownError> {
        let known = self.known.borrow().clone();
        let Some(known) = known else {
            return self.observe_fully().await;
        };
        let mut retry = Retry::for_seconds(SILENCE);
        loop {
            let observation = ask_again(self.settings.clone(), known.clone(), hashes).await?;
            let (Some(meant), Some(other)) = (
                known.cluster,
                ClusterView::new(&observation).answering_cluster(),
            ) else {
                return Ok(observation);
            };
            if other == meant {
                return Ok(observation);
            }
            // The target, say, which made a cluster of its own, while the others elect a leader.
            if !retry.again() {
                return Err(ShownError::failed(format!(
                    "no member of cluster {meant} answers any more, only one of cluster {other}"
                )));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Asks the members again, HashKV included, and gives each connection much more time.
    ///
    /// # Errors
    /// As [`observe_members`](Self::observe_members).
    pub(crate) async fn observe_patiently(&self) -> Result<Observation, ShownError> {
        let known = self.known.borrow().clone();
        let Some(known) = known else {
            return self.observe_fully().await;
        };
        let settings = Settings {
            dial_timeout: self.settings.dial_timeout.max(PATIENT_DIAL),
            ..self.settings.clone()
        };
        ask_again(settings, known, true).await
    }

    /// A client of the member at `endpoint`, logged in where a user is given.
    ///
    /// # Errors
    /// It cannot be reached.
    pub async fn client(&self, endpoint: &str) -> Result<EtcdClient, EtcdError> {
        let endpoint = Endpoint::parse(endpoint, true)?;
        let (dialer, login) = {
            let known = self.known.borrow();
            let Some(known) = known.as_ref() else {
                return Err(EtcdError::BadEndpoint {
                    text: endpoint.to_string(),
                    why: "the cluster has not been observed yet".to_owned(),
                });
            };
            (known.dialer.clone(), known.login.clone())
        };
        let timeout = self.settings.command_timeout;
        let mut client = EtcdClient::connect(&dialer, &endpoint, timeout).await?;
        if let Some(login) = login {
            client.authenticate(&login.name, &login.password).await?;
        }
        Ok(client)
    }
}

/// Asks the members that are known; no engine and no API server.
async fn ask_again(
    settings: Settings,
    known: Known,
    hashes: bool,
) -> Result<Observation, ShownError> {
    let (sender, processes) = mpsc::unbounded_channel();
    for process in known.processes {
        let _ = sender.send(cluster::access::Arrival::Found(process));
    }
    drop(sender);
    let access = Access {
        report: known.report,
        seeds: known.seeds,
        tls: known.tls,
        streams: known.streams,
        etcdctl: None,
        manifest_folders: Vec::new(),
        login: known.login,
        processes,
        kubernetes: None,
        expected: Earlier::default(),
        cache_keys: known.cache_keys,
        silent: SilentHosts::default(),
        settings: Arc::new(settings),
    };
    let options = ObserveOptions {
        without_hash: !hashes,
        only_known: true,
        ..ObserveOptions::default()
    };
    let mut observation = observe(access, &options).await?;
    observation.kubernetes = known.kubernetes;
    Ok(observation)
}
