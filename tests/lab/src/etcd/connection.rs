// SPDX-License-Identifier: Apache-2.0

//! A gRPC connection for tests that make many calls, where one etcdctl process for each would be too slow.

use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use std::{future, io, thread};

use etcd_client::{Channel, Client, Error};
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio_rustls::TlsConnector;
use tonic::transport::{Endpoint, Uri};

use crate::error::{LabError, Result};

/// Longer than etcd holds a write during an election, so that failures are reported by etcd and do not
/// depend on the speed of the machine.
const TIMEOUT: Duration = Duration::from_secs(20);

/// It has its own thread, because a connection must answer pings between calls.
static RUNTIME: LazyLock<Handle> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime can be created");
    let handle = runtime.handle().clone();
    thread::spawn(move || runtime.block_on(future::pending::<()>()));
    handle
});

/// Connects to one member when needed, and again after a failure. An error is etcd's message, if it sent one.
pub struct Connection(Client);

impl Connection {
    /// `tls` is the CA, a client certificate and its key.
    pub fn new(url: &str, tls: &[PathBuf; 3]) -> Result<Self> {
        let client = RUNTIME.block_on(lazy_client(url, tls));
        client
            .map(Self)
            .map_err(|error| LabError::value(format!("cannot make a client for {url}: {error}")))
    }

    pub fn put(&mut self, key: &str, value: &str) -> Result<(), String> {
        wait(self.0.put(key, value, None))
    }
}

fn wait<T>(call: impl Future<Output = Result<T, Error>>) -> Result<(), String> {
    match RUNTIME.block_on(async { tokio::time::timeout(TIMEOUT, call).await }) {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(Error::GRpcStatus(status))) => Err(status.message().to_owned()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(elapsed) => Err(elapsed.to_string()),
    }
}

/// tonic's own TLS is not used, because that feature would also change the plugins in a build of the workspace.
async fn lazy_client(
    url: &str,
    [ca, certificate, key]: &[PathBuf; 3],
) -> Result<Client, tower::BoxError> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca)?)?;
    let mut config = rustls::ClientConfig::builder_with_provider(net::crypto_provider().into())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(
            vec![CertificateDer::from_pem_file(certificate)?],
            PrivateKeyDer::from_pem_file(key)?,
        )?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    let tls = TlsConnector::from(Arc::new(config));
    let connector = tower::service_fn(move |uri: Uri| {
        let tls = tls.clone();
        async move {
            let host = uri.host().unwrap_or_default().to_owned();
            let stream = TcpStream::connect((&host[..], uri.port_u16().unwrap_or(2379))).await?;
            stream.set_nodelay(true)?;
            let name = ServerName::try_from(host).map_err(io::Error::other)?;
            tls.connect(name, stream).await.map(TokioIo::new)
        }
    });
    let channel = Endpoint::from_shared(url.to_owned())?.connect_with_connector_lazy(connector);
    Ok(Client::from_channel(Channel::Tonic(channel), None).await?)
}
