// SPDX-License-Identifier: Apache-2.0

//! Opens TCP, TLS and gRPC connections to a member, directly or through a tunnel.

use std::io::ErrorKind;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tonic::transport::Channel;

use super::error_recorder::{ErrorRecorder, FirstError};
use super::{Endpoint, EtcdError, PlainHttp};
use crate::silent_ports::SilentPorts;

pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Makes byte streams to endpoints: plain TCP, or a tunnel such as the Kubernetes port-forward.
#[async_trait]
pub trait StreamFactory: Send + Sync {
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError>;

    /// Returns the time needed to set up the tunnel, which is added to the dial timeout.
    fn overhead(&self) -> Duration {
        Duration::ZERO
    }
}

/// Connects directly.
pub struct Tcp;

#[async_trait]
impl StreamFactory for Tcp {
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let stream = TcpStream::connect((endpoint.host.as_str(), endpoint.port))
            .await
            .map_err(|error| EtcdError::from_io(&endpoint.to_string(), &error))?;
        // Requests are small, so Nagle's algorithm would only delay them.
        let _ = stream.set_nodelay(true);
        Ok(Box::new(stream))
    }
}

/// Connects to individual members. One timeout covers the DNS lookup, TCP and TLS.
#[derive(Clone)]
pub struct Dialer {
    tls: Arc<ClientConfig>,
    plain_http: Arc<PlainHttp>,
    factory: Arc<dyn StreamFactory>,
    dial_timeout: Duration,
    /// The time of the first connection to any member. Members are dialled together, so it is the shortest.
    link_time: Arc<OnceLock<Duration>>,
    stream_window_bytes: u32,
    silent_ports: Option<SilentPorts>,
    frozen: tokio::sync::watch::Sender<Vec<Endpoint>>,
}

impl Dialer {
    /// Creates a dialer that uses direct TCP connections.
    pub fn new(tls: Arc<ClientConfig>, dial_timeout: Duration) -> Self {
        Self {
            tls,
            plain_http: Arc::default(),
            factory: Arc::new(Tcp),
            link_time: Arc::default(),
            silent_ports: None,
            frozen: Default::default(),
            // HTTP/2's default window of 64 kB would slow down snapshots.
            stream_window_bytes: 4 << 20,
            dial_timeout,
        }
    }

    /// Uses a tunnel. TLS still runs end to end and verifies the endpoint's host.
    #[must_use]
    pub fn with_tunnel(mut self, factory: Arc<dyn StreamFactory>) -> Self {
        self.factory = factory;
        self
    }

    /// Restricts gRPC. The health and metrics pages take no login and show no value, so they stay readable.
    #[must_use]
    pub fn with_plain_http(mut self, plain_http: PlainHttp) -> Self {
        self.plain_http = Arc::new(plain_http);
        self
    }

    /// Waits only briefly for the ports in `silent_ports`, and adds those that time out.
    #[must_use]
    pub fn with_silent_ports(self, silent_ports: Option<SilentPorts>) -> Self {
        Self {
            silent_ports,
            ..self
        }
    }

    /// Tells all clones whose processes were just seen to be paused. They wait only briefly for such a handshake.
    pub fn set_frozen(&self, endpoints: Vec<Endpoint>) {
        self.frozen.send_replace(endpoints);
    }

    pub fn is_frozen(&self, endpoint: &Endpoint) -> bool {
        self.frozen.borrow().contains(endpoint)
    }

    #[must_use]
    pub fn with_tls(&self, tls: Arc<ClientConfig>) -> Self {
        Self {
            tls,
            ..self.clone()
        }
    }

    /// Returns the connection timeout, including the overhead of a tunnel.
    pub fn dial_timeout(&self) -> Duration {
        self.dial_timeout + self.factory.overhead() + self.link_allowance()
    }

    /// The time that is added to each timeout for the link to the members. It is zero on a local network.
    pub fn link_allowance(&self) -> Duration {
        let tenths = self
            .link_time
            .get()
            .map_or(0, |time| time.as_millis() as u64 / 100);
        Duration::from_millis(200 * tenths)
    }

    /// Makes the server wait after this many bytes of each response, until they have been read.
    #[must_use]
    pub fn with_stream_window(&self, bytes: u32) -> Self {
        Self {
            stream_window_bytes: bytes,
            ..self.clone()
        }
    }

    pub(crate) fn factory(&self) -> Arc<dyn StreamFactory> {
        Arc::clone(&self.factory)
    }

    pub fn tls(&self) -> &Arc<ClientConfig> {
        &self.tls
    }

    /// Opens a stream, with TLS if the endpoint uses it. `h2` requests HTTP/2 by ALPN, as gRPC needs.
    pub async fn open_stream(
        &self,
        endpoint: &Endpoint,
        h2: bool,
    ) -> Result<Box<dyn Stream>, EtcdError> {
        let result = self.dial(endpoint, h2).await;
        let is_silent =
            |result: &Result<_, _>| matches!(result, Err(EtcdError::DialTimeout { .. }));
        match &self.silent_ports {
            Some(ports) if is_silent(&result) => {
                let target = (self.clone().with_silent_ports(None), endpoint.clone());
                ports.watch(endpoint, self.dial_timeout, move || {
                    let (dialer, endpoint) = target.clone();
                    async move { is_silent(&dialer.dial(&endpoint, h2).await) }
                });
            }
            Some(ports) => ports.forget(endpoint),
            None => {}
        }
        result
    }

    async fn serves_plain_http(&self, endpoint: &Endpoint) -> bool {
        let request = async {
            let (mut stream, mut status) = (self.factory.open(endpoint).await.ok()?, [0; 12]);
            stream
                .write_all(b"GET /version HTTP/1.0\r\n\r\n")
                .await
                .ok()?;
            stream.read_exact(&mut status).await.ok()?;
            Some(status)
        };
        matches!(timeout(self.dial_timeout() / 4, request).await, Ok(Some(status)) if &status == b"HTTP/1.0 200")
    }

    async fn dial(&self, endpoint: &Endpoint, h2: bool) -> Result<Box<dyn Stream>, EtcdError> {
        let name = endpoint.to_string();
        let is_connected = AtomicBool::new(false);
        let open = async {
            let raw = self.factory.open(endpoint).await?;
            is_connected.store(true, Ordering::Relaxed);
            if !endpoint.tls {
                return Ok(raw);
            }
            let mut config = ClientConfig::clone(&self.tls);
            config.alpn_protocols = if h2 { vec![b"h2".to_vec()] } else { Vec::new() };
            let server_name = ServerName::try_from(endpoint.host.clone()).map_err(|_| {
                EtcdError::BadEndpoint {
                    text: name.clone(),
                    why: "its host is not a valid TLS server name".to_owned(),
                }
            })?;
            match TlsConnector::from(Arc::new(config))
                .connect(server_name, raw)
                .await
            {
                Ok(stream) => Ok(Box::new(stream) as Box<dyn Stream>),
                // etcd's plain port closes the connection without a reply, and so does an etcd that exits.
                Err(error)
                    if error.kind() == ErrorKind::UnexpectedEof
                        && self.serves_plain_http(endpoint).await =>
                {
                    Err(EtcdError::Scheme {
                        endpoint: name.clone(),
                        server_is_plain: true,
                    })
                }
                Err(error) => Err(EtcdError::from_stream(&name, "the TLS handshake", &error)),
            }
        };
        let open = base::log::timed(format!("connect to {name}"), open);
        let (mut open, began) = (std::pin::pin!(open), tokio::time::Instant::now());
        // The limit is computed again after each wait, because another connection may show that the link is slow.
        let mut limit = self.dial_timeout() / 10 + self.link_allowance();
        loop {
            if let Ok(result) = tokio::time::timeout_at(began + limit, &mut open).await {
                if result.is_ok() {
                    let _ = self.link_time.set(began.elapsed().min(self.dial_timeout));
                }
                return result;
            }
            let timeout = self.dial_timeout();
            if is_connected.load(Ordering::Relaxed) {
                if limit >= timeout || self.is_frozen(endpoint) {
                    return Err(EtcdError::HandshakeTimeout {
                        endpoint: name.clone(),
                        timeout: limit,
                    });
                }
            } else if limit >= timeout
                || self
                    .silent_ports
                    .iter()
                    .any(|it| it.has(endpoint, self.dial_timeout))
            {
                return Err(EtcdError::DialTimeout {
                    endpoint: name.clone(),
                    timeout,
                });
            }
            limit = timeout;
        }
    }

    pub async fn connect(&self, endpoint: &Endpoint) -> Result<Connection, EtcdError> {
        let name = endpoint.to_string();
        if !self.plain_http.allows(endpoint) {
            return Err(EtcdError::TlsRequired { endpoint: name });
        }
        let first_error = FirstError::default();
        let stream = self.open_stream(endpoint, /* h2 */ true).await?;
        let stream = ErrorRecorder::new(stream, name.clone(), Arc::clone(&first_error));
        // h2 writes its preface at once and its settings from another task, and Go's server closes a connection
        // if two seconds pass between them. The buffer sends both together, however busy this machine is.
        let stream = tokio::io::BufWriter::new(stream);
        // tonic calls the connector whenever it needs a connection. Only the first call gets the stream.
        let unused_stream = Arc::new(Mutex::new(Some(TokioIo::new(stream))));
        let connector = tower::service_fn(move |_: http::Uri| {
            let taken = unused_stream.lock().ok().and_then(|mut slot| slot.take());
            // Never reconnect, because a second attempt could silently reach another server.
            async move { taken.ok_or_else(|| std::io::Error::other("the connection was closed")) }
        });
        let target = tonic::transport::Endpoint::from_shared(name.clone())
            .map_err(|error| EtcdError::BadEndpoint {
                text: name.clone(),
                why: error.to_string(),
            })?
            .initial_stream_window_size(Some(self.stream_window_bytes))
            .initial_connection_window_size(Some(8 * 1024 * 1024))
            // The number of requests that can be queued.
            .buffer_size(Some(64));
        let time_limit = self.dial_timeout();
        let channel = timeout(time_limit, target.connect_with_connector(connector))
            .await
            .map_err(|_| EtcdError::DialTimeout {
                endpoint: name.clone(),
                timeout: time_limit,
            })?
            .map_err(|_| {
                let recorded_error = first_error.get().cloned();
                recorded_error.unwrap_or_else(|| EtcdError::NotEtcd {
                    endpoint: name.clone(),
                    why: "it does not support HTTP/2".to_owned(),
                })
            })?;
        Ok(Connection {
            endpoint: endpoint.clone(),
            channel,
            first_error,
            plain_http: Arc::clone(&self.plain_http),
        })
    }
}

/// One open gRPC connection to one member.
#[derive(Clone)]
pub struct Connection {
    pub(super) endpoint: Endpoint,
    pub(super) channel: Channel,
    pub(super) first_error: FirstError,
    pub(super) plain_http: Arc<PlainHttp>,
}

impl Connection {
    /// Returns the first read error on the underlying stream.
    pub(super) fn first_error(&self) -> Option<EtcdError> {
        self.first_error.get().cloned()
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_server_that_ends_during_the_dial_is_not_unreachable() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let endpoint = Endpoint::parse(&url, false).unwrap();
        let (result, ()) = tokio::join!(Tcp.open(&endpoint), async { drop(listener) });
        let error = result.err().unwrap();
        // A busy kernel may handle the first packet only after the port has closed.
        assert!(
            matches!(error, EtcdError::Broken { .. } | EtcdError::Refused { .. }),
            "{error}"
        );
    }
}
