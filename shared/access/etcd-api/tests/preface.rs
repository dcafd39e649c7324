// SPDX-License-Identifier: Apache-2.0

//! Go's server closes a connection whose settings arrive two seconds after the HTTP/2 preface.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use etcd_api::{Dialer, Endpoint, EtcdError, Stream, StreamFactory, async_trait};
use tokio::io::AsyncWrite;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const SETTINGS_FRAME: u8 = 4;

/// A tunnel that reports each write separately.
#[derive(Clone)]
struct Recorder(UnboundedSender<Vec<u8>>);

#[async_trait]
impl StreamFactory for Recorder {
    async fn open(&self, _: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        Ok(Box::new(tokio::io::join(tokio::io::empty(), self.clone())))
    }
}

impl AsyncWrite for Recorder {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let sent = self.0.send(bytes.to_vec());
        Poll::Ready(sent.map(|()| bytes.len()).map_err(io::Error::other))
    }
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[tokio::test]
async fn the_preface_and_the_settings_are_written_together() {
    let (sender, mut writes) = unbounded_channel();
    let material = net::TlsMaterial {
        insecure: true,
        ..Default::default()
    };
    let tls = Arc::new(net::client_config(&material).unwrap());
    let dialer = Dialer::new(tls, Duration::from_secs(60)).with_tunnel(Arc::new(Recorder(sender)));
    let endpoint = Endpoint::parse("http://127.0.0.1:2379", false).unwrap();
    let _connection = dialer.connect(&endpoint).await;
    let first = writes.recv().await.unwrap();
    // A frame's type follows the three bytes of its length.
    assert_eq!(
        first.strip_prefix(PREFACE).unwrap().get(3),
        Some(&SETTINGS_FRAME)
    );
}
