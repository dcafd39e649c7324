// SPDX-License-Identifier: Apache-2.0

//! Connects to an API server from a node, with credentials that are on that node.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use etcd_api::{Dialer, Endpoint, EtcdError, HttpConnection, Stream, StreamFactory};
use machine::{Machine, Socket};
use net::{Pem, TlsMaterial};
use serde_json::Value;

const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

pub async fn connect_from_node(
    machine: &Arc<dyn Machine>,
    kubeconfig: &str,
    server: &Endpoint,
) -> Result<HttpConnection, String> {
    let tls = credentials(&**machine, kubeconfig)
        .await
        .ok_or_else(|| format!("cannot read the credentials in {kubeconfig}"))?;
    let config = net::client_config(&tls).map_err(|error| error.to_string())?;
    let (machine, overhead) = (Arc::clone(machine), Duration::ZERO);
    let dialer = Dialer::new(Arc::new(config), DIAL_TIMEOUT)
        .with_tunnel(Arc::new(MachineStreams { machine, overhead }));
    HttpConnection::open(&dialer, server)
        .await
        .map_err(|error| format!("its API server does not answer ({error})"))
}

/// Reads the CA, certificate and key in a kubeconfig. They are kept only in memory.
async fn credentials(machine: &dyn Machine, kubeconfig: &str) -> Option<TlsMaterial> {
    let text = machine.read_text(kubeconfig).await.ok()?;
    let config: Value = base::yaml::parse(&text).ok()?;
    let cluster = &config["clusters"][0]["cluster"];
    let user = &config["users"][0]["user"];
    // A kubeconfig has either base64 content in `FIELD-data` or a path in `FIELD`.
    let pem = async |entry: &Value, field: &str| {
        let text = match entry[format!("{field}-data")].as_str() {
            Some(data) => BASE64.decode(data).ok()?,
            None => {
                let path = entry[field].as_str()?;
                machine.read_text(path).await.ok()?.into_bytes()
            }
        };
        let origin = format!("{field} of {kubeconfig}");
        Some(Pem { origin, text })
    };
    Some(TlsMaterial {
        ca: Some(pem(cluster, "certificate-authority").await?),
        cert: Some(pem(user, "client-certificate").await?),
        key: Some(pem(user, "client-key").await?),
        insecure: false,
    })
}

/// Opens connections from the node instead of the workstation.
pub(crate) struct MachineStreams {
    pub machine: Arc<dyn Machine>,
    /// The extra time that a connection through the node may take.
    pub overhead: Duration,
}

#[async_trait]
impl StreamFactory for MachineStreams {
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let socket = Socket::Tcp(&endpoint.host, endpoint.port);
        let stream = self.machine.connect(socket).await;
        stream.map_err(|error| EtcdError::from_io(&endpoint.to_string(), &error))
    }

    fn overhead(&self) -> Duration {
        self.overhead
    }
}
