// SPDX-License-Identifier: Apache-2.0

//! Keeps the first read error of a stream, which the HTTP/2 layer would otherwise hide.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::EtcdError;

/// A connection's first error, which HTTP/2 would replace with "operation was canceled". With TLS 1.3,
/// a rejected client certificate appears only here, after the handshake.
pub type FirstError = Arc<OnceLock<EtcdError>>;

/// A stream that records its first read error.
pub struct ErrorRecorder<S> {
    inner: S,
    endpoint: String,
    first_error: FirstError,
}

impl<S> ErrorRecorder<S> {
    pub fn new(inner: S, endpoint: String, first_error: FirstError) -> Self {
        Self {
            inner,
            endpoint,
            first_error,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ErrorRecorder<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.inner).poll_read(cx, buf);
        if let Poll::Ready(Err(error)) = &result {
            self.first_error
                .get_or_init(|| EtcdError::from_stream(&self.endpoint, "the call", error));
        }
        result
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ErrorRecorder<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
