// SPDX-License-Identifier: Apache-2.0
//! Serves a connection to a simulated etcd, with HTTP/2 for gRPC or HTTP/1 for the pages.

use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::simulation::etcd::{Call, Pid, Progress};
use crate::simulation::points::Change;
use crate::simulation::workstation::keeping_quorum;
use crate::simulation::world::{TICK, world};

/// Without it, a loop that ends at a deadline would never see time pass.
const LATENCY: Duration = Duration::from_millis(1);

const CHANGES: [&str; 7] = [
    "Compact",
    "Defragment",
    "MemberAdd",
    "MemberPromote",
    "MemberRemove",
    "MoveLeader",
    "Txn",
];

/// Whether the process exists, and its node can be reached.
fn is_reachable(pid: Pid) -> bool {
    let network = &world().network;
    let server = network.servers.get(&pid);
    server.is_some_and(|it| !network.disconnected.contains(&it.settings.node))
}

pub async fn serve(pid: Pid, stream: DuplexStream) -> Option<()> {
    let mut stream = BufReader::new(stream);
    if !stream.fill_buf().await.ok()?.starts_with(b"PRI") {
        return serve_pages(pid, stream).await;
    }
    let (mut connection, mut calls) = (h2::server::handshake(stream).await.ok()?, JoinSet::new());
    loop {
        tokio::select! {
            accepted = connection.accept() => {
                let (request, sender) = accepted?.ok()?;
                calls.spawn(serve_call(pid, request, sender));
            }
            Some(_) = calls.join_next() => is_reachable(pid).then_some(())?,
        }
    }
}

async fn serve_pages(pid: Pid, mut stream: BufReader<DuplexStream>) -> Option<()> {
    loop {
        let mut request = String::new();
        while !request.ends_with("\r\n\r\n") {
            stream
                .read_line(&mut request)
                .await
                .ok()
                .filter(|bytes| *bytes > 0)?;
        }
        let (status, body) = loop {
            is_reachable(pid).then_some(())?;
            if let Some(page) = world().network.page(pid, request.split(' ').nth(1)?) {
                break page;
            }
            sleep(TICK).await;
        };
        let response = format!(
            "HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(response.as_bytes()).await.ok()?;
    }
}

async fn serve_call(
    pid: Pid,
    mut request: http::Request<h2::RecvStream>,
    mut sender: h2::server::SendResponse<Bytes>,
) -> Option<()> {
    let mut body = Vec::new();
    // A gRPC message begins with five bytes: a compression flag and the length. The stream of a
    // lease's renewals stays open after its first message.
    while !matches!(&body[..], [_, a, b, c, d, rest @ ..] if rest.len() as u32 >= u32::from_be_bytes([*a, *b, *c, *d]))
    {
        body.extend(request.body_mut().data().await?.ok()?);
    }
    let method = request.uri().path().rsplit('/').next()?;
    let mut call = Call::new(pid, method, body.split_off(5));
    let change = CHANGES.contains(&method).then(|| Change::begin(method));
    sleep(LATENCY).await;
    let answer = loop {
        is_reachable(pid).then_some(())?;
        let progress = match ["MemberAdd", "MemberRemove", "MemberPromote"].contains(&method) {
            true => keeping_quorum(&mut world(), method, |it| it.network.poll(&mut call)),
            false => world().network.poll(&mut call),
        };
        match progress {
            Progress::Answered(answer) => break answer,
            Progress::Waiting | Progress::Closed => sleep(TICK).await,
        }
    };
    if let Some(change) = change {
        change.end();
    }
    let head = http::Response::builder().header("content-type", "application/grpc");
    let mut stream = sender.send_response(head.body(()).ok()?, false).ok()?;
    let mut trailers = http::HeaderMap::new();
    match answer {
        Ok(message) => {
            let length = u32::try_from(message.len()).ok()?.to_be_bytes();
            stream
                .send_data([&[0], &length[..], &message].concat().into(), false)
                .ok()?;
            trailers.insert("grpc-status", 0.into());
        }
        Err(message) => {
            // The statuses are UNAVAILABLE and FAILED_PRECONDITION.
            let is_passing = message.contains("timed out") || message.contains("unhealthy");
            trailers.insert("grpc-status", if is_passing { 14 } else { 9 }.into());
            trailers.insert("grpc-message", message.parse().ok()?);
        }
    }
    stream.send_trailers(trailers).ok()
}
