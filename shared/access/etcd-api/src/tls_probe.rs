// SPDX-License-Identifier: Apache-2.0

//! Records the certificate chain that a server presents, even if it fails verification.

use std::sync::{Arc, Mutex};

use model::TlsObservation;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};

use super::abandon::{ABANDONED, without_certificate};
use super::certificate::certificate_facts;
use super::dial::{Dialer, Stream};
use super::{Endpoint, EtcdError};

/// Whether a handshake continues after the server's certificate fails verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust {
    /// Continue, so that an expired or foreign certificate can be described.
    AnyCertificate,
    /// Abort, as a connection that carries requests normally must.
    Verified,
}

pub struct TlsProbe {
    /// The chain that the server presented, and whether it is valid.
    pub facts: Result<TlsObservation, EtcdError>,
    pub stream: Result<Box<dyn Stream>, EtcdError>,
}

impl TlsProbe {
    /// Reads the chain of a port that may not accept our client certificate, such as a peer port.
    pub async fn read_chain(
        dialer: &Dialer,
        verifier: Arc<dyn ServerCertVerifier>,
        endpoint: &Endpoint,
    ) -> Result<TlsObservation, EtcdError> {
        Self::handshake(
            &without_certificate(dialer),
            verifier,
            Trust::AnyCertificate,
            endpoint,
        )
        .await
        .facts
    }

    /// Whether something listens on a peer port, with a trusted certificate if it uses TLS.
    pub async fn is_listening(dialer: &Dialer, endpoint: &Endpoint) -> bool {
        let error = without_certificate(dialer)
            .open_stream(endpoint, /* h2 */ false)
            .await
            .err();
        error.is_none_or(|it| it.to_string().contains(ABANDONED))
    }

    /// Performs a handshake and sends no data. `verifier` must really check certificates, because its verdict
    /// is recorded. `trust` decides whether a rejection aborts the handshake.
    pub async fn handshake(
        dialer: &Dialer,
        verifier: Arc<dyn ServerCertVerifier>,
        trust: Trust,
        endpoint: &Endpoint,
    ) -> Self {
        let recorder = Arc::new(RecordingVerifier {
            verifier,
            trust,
            recorded: Mutex::default(),
        });
        let mut config = ClientConfig::clone(dialer.tls());
        config
            .dangerous()
            .set_certificate_verifier(Arc::clone(&recorder) as Arc<dyn ServerCertVerifier>);
        let stream = dialer
            .with_tls(Arc::new(config))
            .open_stream(endpoint, /* h2 */ false)
            .await;
        let slot = &recorder.recorded;
        let recorded = slot.lock().ok().and_then(|mut guard| guard.take());
        let facts = match (recorded, &stream) {
            (Some(observation), _) => Ok(observation),
            (None, Err(error)) => Err(error.clone()),
            (None, Ok(_)) => Err(EtcdError::Tls {
                endpoint: endpoint.to_string(),
                why: "the server presented no certificate".to_owned(),
            }),
        };
        Self { facts, stream }
    }
}

#[derive(Debug)]
struct RecordingVerifier {
    verifier: Arc<dyn ServerCertVerifier>,
    trust: Trust,
    recorded: Mutex<Option<TlsObservation>>,
}

impl ServerCertVerifier for RecordingVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verdict = self.verifier.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        );
        // Only the reason is kept, so the error needs no endpoint.
        let reason = |error: &rustls::Error| match EtcdError::from_tls("", error) {
            EtcdError::ServerCertificate { why, .. } => why,
            _ => error.to_string(),
        };
        let verified = Some(verdict.as_ref().map(|_| ()).map_err(reason));
        let chain = std::iter::once(end_entity).chain(intermediates);
        let chain = Vec::from_iter(chain.filter_map(|der| certificate_facts(der).ok()));
        if let Ok(mut slot) = self.recorded.lock() {
            *slot = Some(TlsObservation { chain, verified });
        }
        match self.trust {
            Trust::AnyCertificate => Ok(ServerCertVerified::assertion()),
            Trust::Verified => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
