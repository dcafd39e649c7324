// SPDX-License-Identifier: Apache-2.0

//! Holds what all access methods (`--ssh`, `--endpoints` and so on) need while they look for etcd. `dispatch`
//! creates an [`Opener`] and calls one `open_*` method from a sibling module. That method finds certificates
//! and *seeds*, the client endpoints to probe first, and ends with `build_access`.

use std::sync::Arc;

use base::error::ShownError;
use etcd_api::{Endpoint, StreamFactory};
use kubernetes::CurrentContext;
use model::{AccessReport, ProcessObservation, Via};
use net::TlsMaterial;
use tokio::sync::mpsc;

use super::kube_task::{KubeTask, receiver_with};
use super::{Access, CacheKeys, ExpectedCluster, Topology, TopologyCache};
use crate::access::nodes::client_certificate::drop_unusable;
use crate::access::settings::disposable::PublishedPortStreams;
use crate::access::settings::{Origin, endpoints};
use crate::access::source::docker::{self, ContainerConfig};
use crate::access::{NamedTargets, Settings, SilentHosts, SourceResult};

/// Multiplies the dial timeout for a node or an engine, which needs an ssh login and a new process on a
/// machine that may be busy.
pub(super) const LOGIN_TIMEOUT_FACTOR: u32 = 3;

/// The inputs of an [`Access`], and the notes and targets that are collected while it is opened.
pub(super) struct Opener {
    pub settings: Arc<Settings>,
    /// The certificates that the user gave.
    pub given_tls: TlsMaterial,
    pub via: Via,
    /// The selected kubeconfig context, which need not describe the same cluster.
    pub context: Option<CurrentContext>,
    /// The running Kubernetes query, until an access method takes it.
    pub kube_task: Option<KubeTask>,
    /// Remarks for the report.
    pub notes: Vec<String>,
    /// The endpoints and nodes that the user named, each of which the report must account for.
    pub named: NamedTargets,
    /// The hosts whose etcd port does not respond. The queries of their Docker engines give up early.
    pub silent_hosts: SilentHosts,
}

pub(super) type ProcessReceiver = mpsc::UnboundedReceiver<SourceResult<ProcessObservation>>;

impl Opener {
    /// Returns the members and addresses that an earlier command saved. The cache is ignored for a
    /// rehearsal's temporary (`disposable`) cluster, because it describes other clusters.
    pub(super) fn cached_topology(&self, keys: &CacheKeys) -> Option<Topology> {
        if self.settings.disposable.is_some() {
            return None;
        }
        TopologyCache::in_home()?.find(keys)
    }

    /// Returns the cache keys. They include the kubeconfig context only if it selected the cluster.
    pub(super) fn cache_keys(&self, seeds: &[Endpoint], tls: &TlsMaterial) -> CacheKeys {
        let context = self.context.as_ref();
        let context = context.filter(|_| self.settings.is_selected_by_context(self.via));
        let keys = CacheKeys::new(context, seeds, tls).reached_with(&self.settings.flags);
        match self.via {
            Via::Endpoints => keys.or_addresses(seeds),
            _ => keys,
        }
    }

    /// Starts searching the user's Docker engines for etcd containers, or returns `None` without engines.
    /// Each container's configuration goes to `config_sender`, and its state and log to the returned
    /// receiver. `nodes` are the names and addresses that expand patterns such as `{address}`.
    pub(super) fn query_engines(
        &mut self,
        config_sender: &mpsc::UnboundedSender<ContainerConfig>,
        nodes: &[(String, String)],
        seeds: &[Endpoint],
    ) -> Result<Option<ProcessReceiver>, ShownError> {
        let settings = &self.settings;
        let context = settings.docker_context.as_deref();
        let connect_timeout = settings.dial_timeout * LOGIN_TIMEOUT_FACTOR;
        let (hosts, call_timeout) = (&settings.docker_hosts, settings.command_timeout);
        let targets = docker::targets(hosts, context, nodes, connect_timeout, call_timeout)?;
        if targets.is_empty() {
            return Ok(None);
        }
        let named = targets.iter().filter_map(docker::EngineTarget::named_node);
        self.named.nodes.extend(named);
        let (sender, receiver) = mpsc::unbounded_channel();
        let options = self.discovery_options(seeds);
        docker::spawn(targets, &options, config_sender, &sender);
        Ok(Some(receiver))
    }

    /// Returns the options of a container search. The ports of `seeds` select among a host's clusters.
    pub(super) fn discovery_options(&self, seeds: &[Endpoint]) -> docker::DiscoveryOptions {
        let settings = &self.settings;
        let disposable = settings.disposable.as_ref();
        docker::DiscoveryOptions {
            read_certificates: settings.cert.is_none(),
            dial_timeout: settings.dial_timeout,
            label: disposable.map(|cluster| cluster.label.clone()),
            ports: seeds.iter().map(|endpoint| endpoint.port).collect(),
            named_endpoints: match settings.endpoints_origin == Origin::Flag
                || self.via == Via::Endpoints
            {
                true => endpoints::seeds(settings).unwrap_or_default(),
                false => Vec::new(),
            },
            skips_private_containers: false,
            has_failing_member: Default::default(),
            routes: settings.nodes.containers.clone(),
            helper: settings.helper.clone(),
            include_other_clusters: settings.include_other_clusters,
            silent_hosts: self.silent_hosts.clone(),
        }
    }

    /// Builds an `Access` without process or Kubernetes results, which the caller adds. `source` tells the
    /// user where the seeds came from. `cached` is the topology if the caller has already loaded it.
    pub(super) fn build_access(
        mut self,
        source: String,
        seeds: Vec<Endpoint>,
        mut tls: TlsMaterial,
        cached: Option<Topology>,
    ) -> Access {
        self.notes.extend(drop_unusable(&mut tls, &self.given_tls));
        let cache_keys = self.cache_keys(&seeds, &tls);
        let is_found_by_cache =
            self.named == NamedTargets::default() && (cached.is_some() || seeds.is_empty());
        let mut cached = cached.or_else(|| self.cached_topology(&cache_keys));
        // If no endpoint was found, use the cached ones, and report when they were saved.
        let seeds = match &cached {
            Some(topology) if seeds.is_empty() => topology.endpoints(),
            _ => seeds,
        };
        let from_cache = cached
            .as_ref()
            .filter(|_| is_found_by_cache)
            .map(|it| it.saved_at);
        let plain_http = endpoints::plain_http(&self.settings, self.via, &seeds);
        if let Some(topology) = &mut cached {
            plain_http.sort_client_urls(&mut topology.members);
        }
        let expected = ExpectedCluster {
            earlier: cached.clone(),
            members: match cached {
                Some(topology) if !cache_keys.may_match_another_site() => topology.members,
                _ => Vec::new(),
            },
            named: self.named,
        };
        Access {
            report: AccessReport {
                flags: match self.via {
                    Via::Endpoints | Via::Docker | Via::Local | Via::Ssh | Via::Talos => {
                        self.settings.flags.clone()
                    }
                    _ => self.settings.flags_with_context.clone(),
                },
                from_cache,
                notes: self.notes.clone(),
                ..AccessReport::new(self.via, source)
            },
            cache_keys,
            seeds,
            tls,
            plain_http,
            streams: Some(streams(&self.settings, self.via)),
            relay: None,
            manifest_folders: Vec::new(),
            login: self.settings.login.clone(),
            processes: receiver_with([]),
            kubernetes: None,
            expected,
            silent_hosts: self.silent_hosts,
            settings: self.settings,
        }
    }
}

fn streams(settings: &Settings, via: Via) -> Arc<dyn StreamFactory> {
    match (settings.disposable.clone(), via) {
        (Some(cluster), _) => Arc::new(PublishedPortStreams(cluster)),
        (None, Via::Ssh) => settings
            .nodes
            .containers
            .before(Arc::new(settings.nodes.clone())),
        (None, _) => settings.nodes.containers.before(Arc::new(etcd_api::Tcp)),
    }
}
