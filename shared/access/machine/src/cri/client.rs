// SPDX-License-Identifier: Apache-2.0

//! Lists and stops containers with gRPC calls to a CRI runtime's Unix socket on a machine.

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
    ContainerFilter, ContainerStateValue, IdRequest, ImageMessage, ListContainersRequest,
    ListContainersResponse, RUNNING, StopContainerRequest,
};
use crate::{Machine, Socket};

/// Where runtimes listen: containerd, CRI-O, cri-dockerd (as crictl looks for them), and the containerd of k3s
/// and RKE2.
pub const SOCKETS: &[&str] = &[
    "/run/containerd/containerd.sock",
    "/run/crio/crio.sock",
    "/run/cri-dockerd.sock",
    "/run/k3s/containerd/containerd.sock",
];

/// The CRI API versions, newest first. Runtimes up to containerd 1.5 support only the older one.
const VERSIONS: [&str; 2] = ["v1", "v1alpha2"];
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);

/// Whether a container with these labels is running. Returns `None` if no CRI runtime answers on the
/// socket, which includes Docker's own containerd.
pub async fn is_running(
    machine: &dyn Machine,
    socket: &str,
    labels: &[(&str, &str)],
) -> Option<bool> {
    let query = async { list(&connect(machine, socket).await?, RUNNING, labels).await };
    Some(!timeout(TIMEOUT, query).await.ok()??.containers.is_empty())
}

/// Whether the first runtime that answers has an image.
pub async fn has_image(machine: &dyn Machine, name: &str) -> Option<bool> {
    for socket in SOCKETS {
        let image = Some(IdRequest {
            id: name.to_owned(),
        });
        let query = async {
            call(
                &connect(machine, socket).await?,
                "ImageStatus",
                ImageMessage { image },
            )
            .await
        };
        if let Ok(Some(ImageMessage { image })) = timeout(TIMEOUT, query).await {
            return Some(image.is_some());
        }
    }
    None
}

/// Stops the running containers with these labels, and kills them after `grace`. Returns `None` if
/// the runtime does not confirm that.
pub async fn stop(
    machine: &dyn Machine,
    socket: &str,
    labels: &[(&str, &str)],
    grace: Duration,
) -> Option<()> {
    let stop_all = async {
        let channel = connect(machine, socket).await?;
        for container in list(&channel, RUNNING, labels).await?.containers {
            let request = StopContainerRequest {
                container_id: container.id,
                timeout: grace.as_secs().try_into().ok()?,
            };
            call::<_, ()>(&channel, "StopContainer", request).await?;
        }
        Some(())
    };
    // Allow one timeout for listing the containers, and one for stopping them.
    timeout(grace + 2 * TIMEOUT, stop_all).await.ok()?
}

pub(super) async fn connect(machine: &dyn Machine, socket: &str) -> Option<Channel> {
    let stream = machine.connect(Socket::Unix(socket)).await.ok()?;
    // The connector hands tonic this one stream, so a reconnection fails and the URL is a placeholder.
    let mut stream = Some(TokioIo::new(stream));
    let connector = tower::service_fn(move |_: http::Uri| {
        let not_connected = io::Error::from(io::ErrorKind::NotConnected);
        std::future::ready(stream.take().ok_or(not_connected))
    });
    let target = Endpoint::from_static("http://localhost");
    target.connect_with_connector(connector).await.ok()
}

pub(super) async fn list(
    channel: &Channel,
    state: i32,
    labels: &[(&str, &str)],
) -> Option<ListContainersResponse> {
    let label = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let filter = Some(ContainerFilter {
        state: Some(ContainerStateValue { state }),
        label_selector: labels.iter().map(label).collect(),
    });
    call(channel, "ListContainers", ListContainersRequest { filter }).await
}

/// Calls `method` in the newest API version that the runtime has. Returns `None` on any error.
pub(super) async fn call<Req, Resp>(channel: &Channel, method: &str, request: Req) -> Option<Resp>
where
    Req: prost::Message + Clone + 'static,
    Resp: prost::Message + Default + 'static,
{
    let service = if method == "ImageStatus" {
        "Image"
    } else {
        "Runtime"
    };
    let mut grpc = Grpc::new(channel.clone());
    for version in VERSIONS {
        let path: PathAndQuery = format!("/runtime.{version}.{service}Service/{method}")
            .parse()
            .ok()?;
        grpc.ready().await.ok()?;
        let request = Request::new(request.clone());
        match grpc.unary(request, path, ProstCodec::default()).await {
            Err(status) if status.code() == Code::Unimplemented => {}
            answer => return answer.ok().map(tonic::Response::into_inner),
        }
    }
    None
}
