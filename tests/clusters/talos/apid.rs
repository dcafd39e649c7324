// SPDX-License-Identifier: Apache-2.0

//! Stands in for Talos's apid, which checks the role, and passes each call on to the nodes that it names.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tonic::Status;

use super::calls::{self, Messages};
use super::node::Machine;
use super::wire::{Message, message};

const ROLES: [&str; 3] = ["os:reader", "os:operator", "os:admin"];
const FOR_OPERATORS: &str = "EtcdSnapshot EtcdDefragment EtcdAlarmDisarm Reboot";
const FOR_ADMINS: &str = "Read Copy EtcdRemoveMemberByID EtcdRecover Bootstrap Reset";
const STREAMS: &str = "Logs Dmesg List Read Copy EtcdSnapshot Events";

pub async fn serve(
    machine: Arc<Machine>,
    listener: std::net::TcpListener,
    [ca, cert, key]: [PathBuf; 3],
) {
    let provider = Arc::new(net::crypto_provider());
    let mut roots = rustls::RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_file(ca).unwrap())
        .unwrap();
    let clients =
        rustls::server::WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
    let chain = vec![CertificateDer::from_pem_file(cert).unwrap()];
    let config =
        rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config
        .unwrap()
        .with_client_cert_verifier(clients.build().unwrap());
    let mut config = config
        .with_single_cert(chain, PrivateKeyDer::from_pem_file(key).unwrap())
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    listener.set_nonblocking(true).unwrap();
    let listener = tokio::net::TcpListener::from_std(listener).unwrap();
    while let Ok((stream, _)) = listener.accept().await {
        let (acceptor, machine) = (acceptor.clone(), machine.clone());
        tokio::spawn(async move {
            stream.set_nodelay(true).ok()?;
            let stream = acceptor.accept(stream).await.ok()?;
            let client =
                etcd_api::certificate_facts(&stream.get_ref().1.peer_certificates()?[0]).ok()?;
            let role = ROLES.iter().position(|it| client.subject.contains(it));
            let service =
                hyper::service::service_fn(move |request| respond(machine.clone(), role, request));
            let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            server
                .serve_connection(TokioIo::new(stream), service)
                .await
                .ok()
        });
    }
}

type Body = StreamBody<stream::BoxStream<'static, Result<Frame<Bytes>, Infallible>>>;

async fn respond(
    machine: Arc<Machine>,
    role: Option<usize>,
    request: Request<Incoming>,
) -> Result<Response<Body>, hyper::Error> {
    let (head, body) = request.into_parts();
    let (body, mut requests) = (body.collect().await?.to_bytes(), Vec::new());
    let mut rest = &body[..];
    while let Some(prefix) = rest.split_off(..5) {
        let length = u32::from_be_bytes(prefix[1..].try_into().unwrap()) as usize;
        requests.push(Message(rest.split_off(..length).unwrap().to_vec()));
    }
    let (messages, status) = match route(machine, role, &head, requests).await {
        Ok(messages) => (messages, Status::ok("")),
        Err(status) => (stream::empty().boxed(), status),
    };
    let mut trailers = HeaderMap::new();
    status.add_header(&mut trailers).unwrap();
    let frame = |it: Message| {
        [&[0], &(it.0.len() as u32).to_be_bytes()[..], &it.0]
            .concat()
            .into()
    };
    let frames = messages
        .map(frame)
        .map(Frame::data)
        .chain(stream::iter([Frame::trailers(trailers)]));
    let response = Response::builder().header("content-type", "application/grpc");
    Ok(response
        .body(StreamBody::new(frames.map(Ok).boxed()))
        .unwrap())
}

async fn route(
    machine: Arc<Machine>,
    role: Option<usize>,
    head: &http::request::Parts,
    requests: Vec<Message>,
) -> Result<Messages, Status> {
    let path = head.uri.path();
    let method = path
        .trim_start_matches("/machine.MachineService/")
        .to_owned();
    let is_in = |list: &str| list.split(' ').any(|it| it == method);
    if role < Some(usize::from(is_in(FOR_OPERATORS)) + 2 * usize::from(is_in(FOR_ADMINS))) {
        return Err(Status::permission_denied("not authorized"));
    }
    let header = |name| {
        Vec::from_iter(
            head.headers
                .get_all(name)
                .iter()
                .map(|it| it.to_str().unwrap().to_owned()),
        )
    };
    let (one, mut many) = (header("node"), header("nodes"));
    let is_own = |it: &String| *it == machine.host.address.to_string();
    if machine.has("worker") && !one.iter().chain(&many).all(is_own) {
        return Err(Status::permission_denied("no request forwarding"));
    }
    // Like any error of a call to one node, that of a stream ends the call.
    let is_stream = is_in(STREAMS) || path.starts_with("/cosi");
    let wrap = move |it: Message| if is_stream { it } else { message().with(1, it) };
    let call = async |node: Option<&String>| {
        let target = match node {
            Some(node) => machine.peer(node),
            None => Some(machine.clone()),
        };
        let Some(target) = target.filter(|it| it.is_connected()) else {
            // The packets are dropped.
            tokio::time::sleep(Duration::from_secs(20)).await;
            return Err(Status::unavailable(
                "connection error: desc = \"transport: Error while dialing: i/o timeout\"",
            ));
        };
        let call = calls::call(target.clone(), method.clone(), requests.clone());
        target.runtime.get().unwrap().spawn(call).await.unwrap()
    };
    if !one.is_empty() || many.is_empty() {
        return Ok(call(one.first()).await?.map(wrap).boxed());
    }
    let answers = futures_util::future::join_all(many.iter().map(|it| call(Some(it)))).await;
    let mut all = Vec::new();
    for (node, answer) in many.drain(..).zip(answers) {
        let mut metadata = message().with(1, node);
        let messages = answer.unwrap_or_else(|status| {
            let text = format!(
                "rpc error: code = {:?} desc = {}",
                status.code(),
                status.message()
            );
            let status = message()
                .number(1, status.code() as i32)
                .with(2, status.message());
            metadata = metadata.clone().with(2, text).with(3, status);
            stream::iter([message()]).boxed()
        });
        all.push(messages.map(move |it| wrap(it.with(1, &metadata))));
    }
    let all = stream::iter(all).flatten();
    if is_stream {
        return Ok(all.boxed());
    }
    let whole = all.map(|it| it.0).concat().await;
    Ok(stream::iter([Message(whole)]).boxed())
}
