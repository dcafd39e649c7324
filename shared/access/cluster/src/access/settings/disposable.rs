// SPDX-License-Identifier: Apache-2.0

//! Access to the temporary cluster of a rehearsal.

use std::collections::BTreeMap;

use async_trait::async_trait;
use etcd_api::{Endpoint, EtcdError, Stream, StreamFactory};
use tokio::net::TcpStream;

/// A temporary cluster that this tool created in a local Docker engine.
///
/// Other containers, the kubeconfig and the cache describe other clusters, so they are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DisposableCluster {
    /// `key=value`: the label that all its containers have.
    pub label: String,
    /// Maps each member's advertised host to the port on 127.0.0.1 that publishes its client port.
    pub ports: BTreeMap<String, u16>,
}

/// Connects to the members' published ports on 127.0.0.1.
pub(crate) struct PublishedPortStreams(pub(crate) DisposableCluster);

#[async_trait]
impl StreamFactory for PublishedPortStreams {
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let failed = |error: &std::io::Error| EtcdError::from_io(&endpoint.to_string(), error);
        let Some(port) = self.0.ports.get(&endpoint.host) else {
            // Any other host could belong to another cluster.
            return Err(failed(&std::io::ErrorKind::AddrNotAvailable.into()));
        };
        let stream = TcpStream::connect(("127.0.0.1", *port))
            .await
            .map_err(|error| failed(&error))?;
        let _ = stream.set_nodelay(true);
        Ok(Box::new(stream))
    }
}
