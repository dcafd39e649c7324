// SPDX-License-Identifier: Apache-2.0

//! Stands between the tool and every member's client port, speaks TLS and HTTP/2 as etcd does, and alters what
//! members say, as networks and bugs do that no lab can be brought to.
//!
//! Packets of this machine to the lab's members are turned to it; it reaches etcd itself through a
//! unix socket whose other end is in the member's own network.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::stream;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::client::conn::http2::SendRequest;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use lab::{Lab, Node, eventually};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// What reaches the tool of an answer.
pub enum Altered {
    /// All of these bytes.
    Whole(Vec<u8>),
    /// These, and then the connection breaks.
    Cut(Vec<u8>),
    /// Nothing, although etcd has done the work.
    Lost,
}

/// Number of the node, name of the call, what etcd answered.
type Alter = dyn Fn(usize, &str, Vec<u8>) -> Altered + Send + Sync;

/// The proxy; it ends with this value.
pub struct EtcdProxy {
    alter: Arc<Alter>,
    rules: Vec<Vec<String>>,
    ways: Vec<Child>,
    /// Holds the sockets' folder.
    _folder: tempfile::TempDir,
    /// Ends the tasks with it.
    _runtime: tokio::runtime::Runtime,
}

impl EtcdProxy {
    /// Loses the first answer to this call. The flag is set once that has happened.
    pub fn losing_answer(lab: &Lab, call: &'static str) -> (Self, Arc<AtomicBool>) {
        let is_lost = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_lost);
        let proxy = Self::altering(lab, move |_, name, bytes| {
            match name == call && !flag.swap(true, Ordering::SeqCst) {
                true => Altered::Lost,
                false => Altered::Whole(bytes),
            }
        });
        (proxy, is_lost)
    }

    /// Every answer of every member goes through `alter`.
    pub fn altering(
        lab: &Lab,
        alter: impl Fn(usize, &str, Vec<u8>) -> Altered + Send + Sync + 'static,
    ) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let folder = tempfile::tempdir().unwrap();
        let mut proxy = Self {
            alter: Arc::new(alter),
            rules: Vec::new(),
            ways: Vec::new(),
            _folder: folder,
            _runtime: runtime,
        };
        for number in 0..lab.members().len() {
            proxy.serve(lab, number);
        }
        proxy
    }

    fn serve(&mut self, lab: &Lab, number: usize) {
        let node = lab.node(number);
        let socket = self._folder.path().join(&node.name);
        self.ways.push(way_into(node, &socket));
        let end = Arc::new(End::of(lab, number, socket));
        let listener = self
            ._runtime
            .block_on(TcpListener::bind((lab.network().host(), 0)))
            .unwrap();
        let to = listener.local_addr().unwrap();
        let alter = Arc::clone(&self.alter);
        self._runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (end, alter) = (Arc::clone(&end), Arc::clone(&alter));
                tokio::spawn(async move {
                    // A connection that breaks is the tool's to deal with.
                    let _ = end.carry(stream, alter).await;
                });
            }
        });
        let address = node.address.to_string();
        let to = to.to_string();
        let rule = [
            "OUTPUT",
            "-p",
            "tcp",
            "-d",
            &address,
            "--dport",
            "2379",
            "-j",
            "DNAT",
            "--to-destination",
            &to,
        ];
        let rule = rule.map(str::to_owned).to_vec();
        assert!(nat("-A", &rule));
        self.rules.push(rule);
    }
}

impl Drop for EtcdProxy {
    fn drop(&mut self) {
        for rule in &self.rules {
            nat("-D", rule);
        }
        for way in &mut self.ways {
            let _ = way.kill();
            let _ = way.wait();
        }
    }
}

fn nat(what: &str, rule: &[String]) -> bool {
    let iptables = Command::new("iptables")
        .args(["-w", "-t", "nat", what])
        .args(rule)
        .status();
    iptables.is_ok_and(|status| status.success())
}

/// A unix socket of this machine that leads to etcd from within the node's own network.
fn way_into(node: &Node, socket: &std::path::Path) -> Child {
    let pid = node.init_pid().unwrap().to_string();
    let child = Command::new("nsenter")
        .args(["-t", &pid, "-n", "--", "socat"])
        .arg(format!("UNIX-LISTEN:{},fork", socket.display()))
        .arg(format!("TCP:{}:2379", node.address))
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    eventually("the way into a node", || {
        if socket.exists() {
            Ok(())
        } else {
            Err("no socket".to_owned())
        }
    });
    child
}

/// Both ends of the way to one member.
struct End {
    number: usize,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    name: ServerName<'static>,
    socket: PathBuf,
}

type Failure = Box<dyn std::error::Error + Send + Sync>;

impl End {
    fn of(lab: &Lab, number: usize, socket: PathBuf) -> Self {
        let node = lab.node(number);
        let provider = Arc::new(net::crypto_provider());
        let chain = |path: PathBuf| vec![CertificateDer::from_pem_file(path).unwrap()];
        let key = |path: PathBuf| PrivateKeyDer::from_pem_file(path).unwrap();
        let protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        // To the tool it is the member, with the member's own certificate.
        let mut server = rustls::ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                chain(node.host_path(&node.certificate(""))),
                key(node.host_path(&node.certificate("-key"))),
            )
            .unwrap();
        server.alpn_protocols.clone_from(&protocols);
        let mut roots = rustls::RootCertStore::empty();
        roots
            .add(CertificateDer::from_pem_file(lab.ca()).unwrap())
            .unwrap();
        let client = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_client_auth_cert(chain(lab.client_cert()), key(lab.client_key()))
            .unwrap();
        Self {
            number,
            acceptor: TlsAcceptor::from(Arc::new(server)),
            connector: TlsConnector::from(Arc::new(client)),
            name: ServerName::try_from(node.address.to_string()).unwrap(),
            socket,
        }
    }

    async fn carry(&self, stream: TcpStream, alter: Arc<Alter>) -> Result<(), Failure> {
        let mut near = self.acceptor.accept(stream).await?;
        let is_http2 = near.get_ref().1.alpn_protocol() == Some(b"h2");
        let mut config = rustls::ClientConfig::clone(self.connector.config());
        config.alpn_protocols = vec![if is_http2 { &b"h2"[..] } else { b"http/1.1" }.to_vec()];
        let connector = TlsConnector::from(Arc::new(config));
        let far = UnixStream::connect(&self.socket).await?;
        let mut far = connector.connect(self.name.clone(), far).await?;
        if !is_http2 {
            tokio::io::copy_bidirectional(&mut near, &mut far).await?;
            return Ok(());
        }
        let (sender, connection) =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(far)).await?;
        tokio::spawn(connection);
        let number = self.number;
        let service =
            service_fn(move |request| forward(number, request, sender.clone(), Arc::clone(&alter)));
        hyper::server::conn::http2::Builder::new(TokioExecutor::new())
            .serve_connection(TokioIo::new(near), service)
            .await?;
        Ok(())
    }
}

async fn forward(
    node: usize,
    request: Request<Incoming>,
    mut sender: SendRequest<Incoming>,
    alter: Arc<Alter>,
) -> Result<Response<BoxBody<Bytes, Failure>>, Failure> {
    let name = request.uri().path().rsplit('/').next().unwrap_or_default();
    let name = name.to_owned();
    let response = sender.send_request(request).await?;
    // A stream that never ends is nothing to wait for.
    if name == "LeaseKeepAlive" {
        return Ok(response.map(|body| body.map_err(Failure::from).boxed()));
    }
    // The whole answer, trailers too: then etcd has done it.
    let (head, body) = response.into_parts();
    let body = body.collect().await?;
    let trailers = body.trailers().cloned();
    let bytes = body.to_bytes().to_vec();
    let body = match alter(node, &name, bytes) {
        Altered::Lost => std::future::pending().await,
        Altered::Whole(bytes) => {
            let trailers = std::future::ready(trailers.map(Ok));
            let body = Full::new(Bytes::from(bytes)).with_trailers(trailers);
            body.map_err(|never| match never {}).boxed()
        }
        Altered::Cut(bytes) => {
            let parts = [Ok(Frame::data(Bytes::from(bytes))), Err("cut off".into())];
            BodyExt::boxed(StreamBody::new(stream::iter(parts)))
        }
    };
    Ok(Response::from_parts(head, body))
}
