// SPDX-License-Identifier: Apache-2.0
//! The stream type and the connection errors that all transports share.

use std::pin::Pin;
use std::task::{Context, Poll};

use hyper::rt::ReadBufCursor;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::EngineError;

/// The byte stream that every transport provides.
pub trait TunnelStream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> TunnelStream for T {}

/// Adapts a transport's stream to hyper's I/O traits.
pub(crate) struct Stream {
    io: TokioIo<Box<dyn TunnelStream>>,
    _owner: Box<dyn Send>,
}

impl Stream {
    pub(super) fn new(bytes: impl TunnelStream + 'static) -> Self {
        Self::with_owner(bytes, ())
    }

    /// Keeps `owner`, such as the process behind a pipe, until the stream is dropped.
    pub(super) fn with_owner(
        bytes: impl TunnelStream + 'static,
        owner: impl Send + 'static,
    ) -> Self {
        Self {
            io: TokioIo::new(Box::new(bytes)),
            _owner: Box::new(owner),
        }
    }
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl hyper::rt::Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: ReadBufCursor<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl hyper::rt::Write for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

/// Classifies an I/O error from a connection attempt.
pub(super) fn connect_error(engine_name: &str, error: &std::io::Error) -> EngineError {
    use std::io::ErrorKind;
    let host = engine_name.to_owned();
    match error.kind() {
        ErrorKind::NotFound => EngineError::SocketMissing { host },
        ErrorKind::PermissionDenied => EngineError::PermissionDenied { host },
        ErrorKind::ConnectionRefused => EngineError::Refused { host },
        _ => EngineError::Connection {
            host,
            why: error.to_string(),
        },
    }
}
