// SPDX-License-Identifier: Apache-2.0

//! Ends a TLS handshake in a way that the server does not log as a certificate error.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use async_trait::async_trait;
use rustls::client::ResolvesClientCert;
use rustls::sign::{CertifiedKey, Signer, SigningKey};
use rustls::{ClientConfig, SignatureScheme};
use tokio::io::AsyncWrite;

use super::dial::{Dialer, Stream, StreamFactory};
use super::{Endpoint, EtcdError};

/// Returns a dialer that abandons the handshake if the server asks for a certificate. A peer port checks the
/// issuer, the name and the address in it, and would log our failure as it logs a real peer's.
pub fn without_certificate(dialer: &Dialer) -> Dialer {
    let mut config = ClientConfig::clone(dialer.tls());
    let abandon = Abandon::default();
    config.client_auth_cert_resolver = Arc::new(abandon.clone());
    let inner = dialer.factory();
    dialer
        .with_tls(Arc::new(config))
        .with_tunnel(Arc::new(Muted { inner, abandon }))
}

pub const ABANDONED: &str = "the port asks for a peer's certificate";

/// A key that fails to sign, which makes rustls close the connection without an alert.
#[derive(Clone, Debug, Default)]
struct Abandon {
    was_asked: Arc<AtomicBool>,
}

impl ResolvesClientCert for Abandon {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_asked.store(true, Ordering::Relaxed);
        Some(Arc::new(CertifiedKey::new(
            Vec::new(),
            Arc::new(self.clone()),
        )))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl SigningKey for Abandon {
    fn choose_scheme(&self, _: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        Some(Box::new(self.clone()))
    }

    fn algorithm(&self) -> rustls::SignatureAlgorithm {
        rustls::SignatureAlgorithm::ECDSA
    }
}

impl Signer for Abandon {
    fn sign(&self, _: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        Err(rustls::Error::General(ABANDONED.to_owned()))
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP256_SHA256
    }
}

/// Sends nothing once a certificate was asked for. With TLS 1.2, rustls would send the empty certificate
/// before it fails to sign.
struct Muted<T> {
    inner: T,
    abandon: Abandon,
}

#[async_trait]
impl StreamFactory for Muted<Arc<dyn StreamFactory>> {
    async fn open(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, EtcdError> {
        let (reader, inner) = tokio::io::split(self.inner.open(endpoint).await?);
        let abandon = self.abandon.clone();
        Ok(Box::new(tokio::io::join(reader, Muted { inner, abandon })))
    }

    fn overhead(&self) -> std::time::Duration {
        self.inner.overhead()
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Muted<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.abandon.was_asked.load(Ordering::Relaxed) {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.inner).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}
