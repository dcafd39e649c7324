// SPDX-License-Identifier: Apache-2.0

use std::io;
use std::time::Duration;

use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request};
use tonic_prost::ProstCodec;

use super::wire::{
    ContainerFilter, ContainerStateValue, ListContainersRequest, ListContainersResponse, RUNNING,
};
use crate::machine::{Machine, Socket};

/// Where runtimes listen: containerd, CRI-O, cri-dockerd (as crictl looks for them), and the containerd of k3s
/// and RKE2.
pub const SOCKETS: &[&str] = &[
    "/run/containerd/containerd.sock",
    "/run/crio/crio.sock",
    "/run/cri-dockerd.sock",
    "/run/k3s/containerd/containerd.sock",
];

/// Runtimes up to containerd 1.5 speak the older version only.
const CALLS: &[&str] = &[
    "/runtime.v1.RuntimeService/ListContainers",
    "/runtime.v1alpha2.RuntimeService/ListContainers",
];

/// A runtime of this machine answers at once, or is not asked any longer.
const DEADLINE: Duration = Duration::from_secs(5);

/// Whether a container with these labels runs; `None` where nothing listens there, or none that speaks this
/// interface (Docker's own containerd has it switched off).
pub async fn runs(machine: &dyn Machine, socket: &str, labels: &[(&str, &str)]) -> Option<bool> {
    timeout(DEADLINE, ask(machine, socket, labels)).await.ok()?
}

async fn ask(machine: &dyn Machine, socket: &str, labels: &[(&str, &str)]) -> Option<bool> {
    let mut stream = Some(TokioIo::new(
        machine.connect(Socket::Unix(socket)).await.ok()?,
    ));
    let connector = tower::service_fn(move |_: http::Uri| {
        std::future::ready(
            stream
                .take()
                .ok_or(io::Error::from(io::ErrorKind::NotConnected)),
        )
    });
    let target = Endpoint::from_static("http://localhost");
    let channel = target.connect_with_connector(connector).await.ok()?;
    let label = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let filter = ContainerFilter {
        state: Some(ContainerStateValue { state: RUNNING }),
        label_selector: labels.iter().map(label).collect(),
    };
    for call in CALLS {
        match list(channel.clone(), call, filter.clone()).await {
            Ok(answer) => return Some(!answer.containers.is_empty()),
            Err(Code::Unimplemented) => {}
            Err(_) => return None,
        }
    }
    None
}

async fn list(
    channel: Channel,
    call: &'static str,
    filter: ContainerFilter,
) -> Result<ListContainersResponse, Code> {
    let mut grpc = Grpc::new(channel);
    grpc.ready().await.map_err(|_| Code::Unavailable)?;
    let filter = Some(filter);
    let request = Request::new(ListContainersRequest { filter });
    let codec = ProstCodec::default();
    let answer = grpc
        .unary(request, PathAndQuery::from_static(call), codec)
        .await;
    answer
        .map(tonic::Response::into_inner)
        .map_err(|status| status.code())
}
