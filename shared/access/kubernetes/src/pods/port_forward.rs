// SPDX-License-Identifier: Apache-2.0

//! Opens a stream to a pod's port through the API server.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::Portforwarder;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};

use crate::{KubeError, KubeTarget};

/// Opens a stream to a pod's port. Each stream has its own session, so that a failure affects no other.
/// If nothing listens on the port, the first read fails.
pub async fn port_forward(
    target: &KubeTarget,
    namespace: &str,
    pod: &str,
    port: u16,
) -> Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>, KubeError> {
    let what = format!("a port-forward to pod {namespace}/{pod}");
    let pods: Api<Pod> = Api::namespaced(target.streaming_client.clone(), namespace);
    let mut session = pods
        .portforward(pod, &[port])
        .await
        .map_err(|error| KubeError::from_request(&target.server, &what, &error))?;
    let error = session.take_error(port);
    let stream = session.take_stream(port);
    match (stream, error) {
        (Some(stream), Some(error)) => Ok(ForwardedStream {
            stream,
            error: Some(Box::pin(error)),
            session,
        }),
        _ => Err(KubeError::Other {
            server: target.server.clone(),
            what,
            why: "the session has no such port".to_owned(),
        }),
    }
}

/// A forwarded stream that returns the session's error from the first read that yields no data.
struct ForwardedStream {
    stream: DuplexStream,
    error: Option<Pin<Box<dyn Future<Output = Option<String>> + Send>>>,
    session: Portforwarder,
}

impl Drop for ForwardedStream {
    fn drop(&mut self) {
        self.session.abort();
    }
}

impl ForwardedStream {
    /// Returns the session's error once, as soon as it has arrived.
    fn poll_session_error(&mut self, cx: &mut Context<'_>) -> Option<io::Error> {
        let Poll::Ready(message) = self.error.as_mut()?.as_mut().poll(cx) else {
            return None;
        };
        self.error = None;
        message.map(|text| as_io_error(&text))
    }
}

/// Classifies an error message from socat (dockershim), containerd or CRI-O.
fn as_io_error(text: &str) -> io::Error {
    if text.to_ascii_lowercase().contains("connection refused") {
        return io::Error::new(io::ErrorKind::ConnectionRefused, text.trim().to_owned());
    }
    io::Error::other(text.trim().to_owned())
}

impl AsyncRead for ForwardedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let result = Pin::new(&mut self.stream).poll_read(cx, buf);
        let has_no_data = match &result {
            Poll::Ready(Ok(())) => buf.filled().len() == before,
            Poll::Ready(Err(_)) | Poll::Pending => true,
        };
        if has_no_data && let Some(error) = self.poll_session_error(cx) {
            return Poll::Ready(Err(error));
        }
        result
    }
}

impl AsyncWrite for ForwardedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
