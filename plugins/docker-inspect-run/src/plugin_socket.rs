// SPDX-License-Identifier: Apache-2.0

//! Detects that the docker CLI wants its plugin to exit: it closes a socket (docker/cli
//! `cli-plugins/socket`, from 25.0). On a terminal, the plugin also receives the signal.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead as _, ReadBuf};
use tokio::net::UnixStream;

const SOCKET_VARIABLE: &str = "DOCKER_CLI_PLUGIN_SOCKET";

/// The connection to docker's client that runs this program.
pub struct PluginSocket(UnixStream);

/// Connects to the docker CLI that started this process, if there is one and it has the socket.
pub fn connect() -> Option<PluginSocket> {
    let address = std::env::var(SOCKET_VARIABLE)
        .ok()
        .filter(|value| !value.is_empty())?;
    let stream = open(&address).ok()?;
    stream.set_nonblocking(true).ok()?;
    UnixStream::from_std(stream).ok().map(PluginSocket)
}

fn open(address: &str) -> std::io::Result<std::os::unix::net::UnixStream> {
    use std::os::unix::net::{SocketAddr, UnixStream};
    // A leading `@` marks an abstract socket, which has no file.
    let address = match address.strip_prefix('@') {
        #[cfg(target_os = "linux")]
        Some(name) => {
            use std::os::linux::net::SocketAddrExt as _;
            SocketAddr::from_abstract_name(name)?
        }
        _ => SocketAddr::from_pathname(address)?,
    };
    UnixStream::connect_addr(&address)
}

impl PluginSocket {
    /// Ready once docker's client has closed its end.
    pub fn poll_ended(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut bytes = [0; 64];
        loop {
            let mut read = ReadBuf::new(&mut bytes);
            match Pin::new(&mut self.0).poll_read(context, &mut read) {
                Poll::Pending => return Poll::Pending,
                // Data is discarded. Only the end of the stream or an error ends the wait.
                Poll::Ready(Ok(())) if !read.filled().is_empty() => {}
                Poll::Ready(_) => return Poll::Ready(()),
            }
        }
    }
}
