// SPDX-License-Identifier: Apache-2.0

//! Defines [`Access`], which `access::open` returns and `observe` consumes.

use std::sync::Arc;

use base::error::ShownError;
use etcd_api::{Dialer, Endpoint, PlainHttp, StreamFactory};
use model::{
    AccessReport, KubernetesObservation, ListedMember, ManifestFolder, ProcessObservation,
};
use net::{TlsMaterial, client_config};
use tokio::sync::mpsc;

use super::topology_cache::{CacheKeys, Topology};

use crate::access::{Login, NamedTargets, Settings, SilentHosts, SourceResult};

/// The endpoints, credentials and transport with which to observe a cluster.
///
/// Results that are still pending arrive through the channels, so a slow source delays nothing else.
pub struct Access {
    /// The access method and the notes about it, as the report shows them.
    pub report: AccessReport,
    /// The endpoints to probe first.
    pub seeds: Vec<Endpoint>,
    /// Certificates for etcd; keys stay in memory.
    pub tls: TlsMaterial,
    pub plain_http: PlainHttp,
    /// The tunnel to use instead of direct TCP connections, such as a port-forward.
    pub streams: Option<Arc<dyn StreamFactory>>,
    /// Set if another program queries the members.
    pub relay: Option<super::Relay>,
    pub login: Option<Login>,
    /// Processes that run etcd, as the engines and nodes report them.
    pub processes: mpsc::UnboundedReceiver<SourceResult<ProcessObservation>>,
    /// The result of the Kubernetes query, if one was started.
    pub kubernetes: Option<mpsc::UnboundedReceiver<SourceResult<KubernetesObservation>>>,
    /// The static pod directories that could be read.
    pub manifest_folders: Vec<ManifestFolder>,
    /// Members known from configuration or from the cache, for when no member answers.
    pub expected: ExpectedCluster,
    /// The keys under which the topology, meaning the members and their addresses, is cached.
    pub cache_keys: CacheKeys,
    /// Receives the unresponsive hosts, so that their Docker engines are not awaited.
    pub silent_hosts: SilentHosts,
    pub settings: Arc<Settings>,
}

/// The cluster as the settings and the topology cache describe it, before any member has answered.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ExpectedCluster {
    pub members: Vec<ListedMember>,
    /// What the last check saw.
    pub earlier: Option<Topology>,
    /// The endpoints and nodes that the user named.
    pub named: NamedTargets,
}

impl Access {
    /// Creates a dialer for the members. Fails if the certificates are unusable.
    pub fn dialer(&self) -> Result<Dialer, ShownError> {
        let tls = Arc::new(client_config(&self.tls)?);
        let dialer =
            Dialer::new(tls, self.settings.dial_timeout).with_plain_http(self.plain_http.clone());
        Ok(match &self.streams {
            Some(streams) => dialer.with_tunnel(Arc::clone(streams)),
            None => dialer,
        })
    }
}
