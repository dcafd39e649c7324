// SPDX-License-Identifier: Apache-2.0

use std::collections::BTreeMap;

use async_trait::async_trait;
use etcd_api::{Endpoint, EtcdError, Stream, StreamFactory};
use tokio::net::TcpStream;

/// A cluster of our own making on an engine of this machine: which of the engine's containers are
/// its, and where on this machine its members' addresses are reached.
///
/// What the engine, the kubeconfig and the cache know of other clusters is none of its business.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DisposableCluster {
    /// `key=value`: the label that all its containers have.
    pub label: String,
    /// Member's host, as it advertises it, and the port on 127.0.0.1 that leads to its client port.
    pub ports: BTreeMap<String, u16>,
}

/// Streams to the ports on 127.0.0.1.
pub(crate) struct Loopback(pub(crate) DisposableCluster);

#[async_trait]
impl StreamFactory for Loopback {
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let failed = |error: &std::io::Error| EtcdError::from_io(&endpoint.to_string(), error);
        let Some(port) = self.0.ports.get(&endpoint.host) else {
            // Nothing else belongs to it: another cluster must not be reached by mistake.
            return Err(failed(&std::io::ErrorKind::AddrNotAvailable.into()));
        };
        let stream = TcpStream::connect(("127.0.0.1", *port))
            .await
            .map_err(|error| failed(&error))?;
        let _ = stream.set_nodelay(true);
        Ok(Box::new(stream))
    }
}
