// SPDX-License-Identifier: Apache-2.0

use std::sync::Arc;

use base::error::ShownError;
use diagnosis::model::{
    AccessReport, KubernetesObservation, ListedMember, ManifestFolder, ProcessObservation,
};
use etcd_api::{Dialer, Endpoint, StreamFactory};
use net::{TlsMaterial, client_config};
use tokio::sync::mpsc;

use super::topology_cache::CacheKeys;
use crate::access::api::etcdctl::PodEtcdctl;
use crate::access::{Login, NamedTargets, Settings, SilentHosts, SourceResult};

/// A way into etcd, ready to be used: what the sources found.
///
/// Slow or dead parts of the discovery do not hold up the rest: what is still on its way comes
/// through the channels.
pub struct Access {
    /// How etcd is reached.
    pub report: AccessReport,
    /// Endpoints to ask first.
    pub seeds: Vec<Endpoint>,
    /// Certificates for etcd; keys stay in memory.
    pub tls: TlsMaterial,
    /// Streams to the members other than plain TCP, such as port-forwards.
    pub streams: Option<Arc<dyn StreamFactory>>,
    /// Where there are no connections at all: etcdctl in the members' pods.
    pub etcdctl: Option<PodEtcdctl>,
    /// etcd user.
    pub login: Option<Login>,
    /// Processes that run etcd, as the engines and nodes report them.
    pub processes: mpsc::UnboundedReceiver<SourceResult<ProcessObservation>>,
    /// The Kubernetes side, where it is asked.
    pub kubernetes: Option<mpsc::UnboundedReceiver<SourceResult<KubernetesObservation>>>,
    /// The kubelets' manifest folders that could be read.
    pub manifest_folders: Vec<ManifestFolder>,
    /// Members known from configuration or from the cache, for when no member answers.
    pub expected: ExpectedCluster,
    /// What the topology is remembered by.
    pub cache_keys: CacheKeys,
    /// Where to tell which hosts give no sign, so that nobody waits for their engines.
    pub silent: SilentHosts,
    /// The settings.
    pub settings: Arc<Settings>,
}

/// What configuration or an earlier run tell of the cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ExpectedCluster {
    /// Its members.
    pub members: Vec<ListedMember>,
    /// Its newest revision then; 0 where that is not known.
    pub revision: i64,
    /// The endpoints and nodes that the user named.
    pub named: NamedTargets,
}

impl Access {
    /// What opens connections to the members.
    ///
    /// # Errors
    /// The certificates cannot be used.
    pub fn dialer(&self) -> Result<Dialer, ShownError> {
        let tls = Arc::new(client_config(&self.tls)?);
        let dialer = Dialer::new(tls, self.settings.dial_timeout);
        Ok(match &self.streams {
            Some(streams) => dialer.over(Arc::clone(streams)),
            None => dialer,
        })
    }
}
