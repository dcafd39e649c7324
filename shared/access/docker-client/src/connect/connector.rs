// SPDX-License-Identifier: Apache-2.0
//! Selects the transport for an engine's address, and opens connections for hyper's pool.

use std::path::PathBuf;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::stream::{Stream, TunnelStream, connect_error};
use super::tls::Tls;
use crate::{DockerHost, Endpoint, EngineError};

/// Opens byte streams to one engine. Clones share their state, including the ssh session.
#[derive(Clone)]
pub(crate) struct Connector(Arc<Inner>);

const DEFAULT_PORT: u16 = 2375;
const DEFAULT_TLS_PORT: u16 = 2376;

struct Inner {
    /// Identifies the engine in messages.
    name: String,
    transport: Transport,
    connect_timeout: Duration,
    /// The number of connection attempts in progress.
    pending: watch::Sender<usize>,
}

/// Counts a connection attempt as pending until it is dropped.
struct PendingConnection<'a>(&'a watch::Sender<usize>);

impl<'a> PendingConnection<'a> {
    fn begin(pending: &'a watch::Sender<usize>) -> Self {
        pending.send_modify(|count| *count += 1);
        Self(pending)
    }
}

impl Drop for PendingConnection<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

enum Transport {
    #[cfg(unix)]
    Unix(PathBuf),
    #[cfg(windows)]
    NamedPipe(PathBuf),
    Tcp(String, u16, Option<Tls>),
    #[cfg(unix)]
    Ssh(super::ssh::Ssh),
    /// An address that this system cannot use, with the reason.
    Unsupported(&'static str),
    Tunnel(Tunnel),
}

/// A function from the caller that opens one connection to the engine.
type Tunnel =
    Box<dyn Fn() -> BoxFuture<'static, std::io::Result<Box<dyn TunnelStream>>> + Send + Sync>;

impl Connector {
    /// Validates the endpoint without connecting to it.
    pub(crate) fn new(endpoint: &Endpoint, connect_timeout: Duration) -> Result<Self, EngineError> {
        let name = endpoint.host.to_string();
        let transport = match &endpoint.host {
            #[cfg(unix)]
            DockerHost::Unix { path } => Transport::Unix(path.clone()),
            #[cfg(not(unix))]
            DockerHost::Unix { .. } => {
                Transport::Unsupported("unix sockets are not supported here; use tcp")
            }
            #[cfg(windows)]
            DockerHost::NamedPipe { path } => Transport::NamedPipe(path.clone()),
            #[cfg(not(windows))]
            DockerHost::NamedPipe { .. } => {
                Transport::Unsupported("named pipes are available only on Windows")
            }
            DockerHost::Tcp { host, port, .. } => match &endpoint.tls {
                None => Transport::Tcp(host.clone(), port.unwrap_or(DEFAULT_PORT), None),
                Some(material) => {
                    let tls = Tls::new(&name, host, material)?;
                    Transport::Tcp(host.clone(), port.unwrap_or(DEFAULT_TLS_PORT), Some(tls))
                }
            },
            #[cfg(not(unix))]
            DockerHost::Ssh { .. } => {
                Transport::Unsupported("ssh connections require a Unix system; use tcp with TLS")
            }
            #[cfg(unix)]
            DockerHost::Ssh {
                user,
                host,
                port,
                path,
            } => Transport::Ssh(super::ssh::Ssh {
                user: user.clone(),
                host: host.clone(),
                port: *port,
                path: path.clone(),
                connect_timeout,
                session: None.into(),
            }),
        };
        Ok(Self::with_transport(name, transport, connect_timeout))
    }

    pub(crate) fn with_tunnel(name: String, tunnel: Tunnel, connect_timeout: Duration) -> Self {
        Self::with_transport(name, Transport::Tunnel(tunnel), connect_timeout)
    }

    fn with_transport(name: String, transport: Transport, connect_timeout: Duration) -> Self {
        Self(Arc::new(Inner {
            name,
            transport,
            connect_timeout,
            pending: watch::Sender::new(0),
        }))
    }

    pub(crate) fn name(&self) -> &str {
        &self.0.name
    }

    /// Sleeps for `time`, not counting the time spent connecting, which has its own timeout. On a
    /// busy node, an ssh login takes longer than the timeout of most calls.
    pub(crate) async fn sleep_excluding_connects(&self, time: Duration) {
        let mut pending = self.0.pending.subscribe();
        let countdown = async {
            let mut remaining = time;
            loop {
                // The channel cannot close, because `self` holds the sender.
                drop(pending.wait_for(|count| *count == 0).await);
                let began = Instant::now();
                let next_attempt = pending.wait_for(|count| *count > 0);
                let has_time_run_out = timeout(remaining, next_attempt).await.is_err();
                if has_time_run_out {
                    return;
                }
                remaining = remaining.saturating_sub(began.elapsed());
            }
        };
        // Other calls' connection attempts also pause the clock, so limit the total.
        let _ = timeout(time + self.0.connect_timeout, countdown).await;
    }

    async fn connect(self) -> Result<Stream, EngineError> {
        let _pending = PendingConnection::begin(&self.0.pending);
        let name = self.name();
        let failed = |error| connect_error(name, &error);
        let work = async {
            match &self.0.transport {
                #[cfg(unix)]
                Transport::Unix(path) => {
                    let stream = tokio::net::UnixStream::connect(path).await;
                    stream.map(Stream::new).map_err(failed)
                }
                #[cfg(windows)]
                Transport::NamedPipe(path) => super::named_pipe::connect(path, name).await,
                Transport::Tcp(host, port, tls) => {
                    let connected = TcpStream::connect((host.as_str(), *port)).await;
                    let stream = connected.map_err(|error| match error.kind() {
                        // Here `NotFound` means that the host name did not resolve.
                        std::io::ErrorKind::NotFound => failed(std::io::Error::other(error)),
                        _ => failed(error),
                    })?;
                    // Requests are small and the caller waits for each, so do not buffer them.
                    let _ = stream.set_nodelay(true);
                    match tls {
                        Some(tls) => tls.wrap(stream).await,
                        None => Ok(Stream::new(stream)),
                    }
                }
                #[cfg(unix)]
                Transport::Ssh(ssh) => ssh.connect(name).await,
                Transport::Tunnel(open) => open().await.map(Stream::new).map_err(failed),
                Transport::Unsupported(why) => Err(EngineError::Unsupported {
                    host: name.to_owned(),
                    why,
                }),
            }
        };
        match timeout(self.0.connect_timeout, work).await {
            Ok(result) => result,
            Err(_) => Err(EngineError::TimedOut {
                host: name.to_owned(),
                what: "connecting".to_owned(),
                seconds: self.0.connect_timeout.as_secs(),
            }),
        }
    }
}

impl tower::Service<http::Uri> for Connector {
    type Response = Stream;
    type Error = EngineError;
    type Future = BoxFuture<'static, Result<Stream, EngineError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), EngineError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: http::Uri) -> Self::Future {
        Box::pin(self.clone().connect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_calls_timeout_excludes_the_time_spent_connecting() {
        let endpoint = Endpoint {
            host: DockerHost::default_local(),
            tls: None,
        };
        let connector = Connector::new(&endpoint, Duration::from_secs(60)).unwrap();
        let (login, call) = (Duration::from_millis(120), Duration::from_millis(40));
        let began = Instant::now();
        let work = async {
            let pending = PendingConnection::begin(&connector.0.pending);
            tokio::time::sleep(login).await;
            drop(pending);
            std::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = work => {}
            () = connector.sleep_excluding_connects(call) => {}
        }
        assert!(began.elapsed() >= login + call, "{:?}", began.elapsed());
    }
}
