// SPDX-License-Identifier: Apache-2.0

//! Builds rustls client configurations from PEM certificates and keys.

use std::fmt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

use super::{TlsError, fingerprint};

/// A PEM text and where it came from. `Debug` shows only the origin: the text may be a private key.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    /// A file name, or another description for error texts.
    pub origin: String,
    pub text: Vec<u8>,
}

impl Pem {
    /// Reads the file at `path`; `role` (`CA`, `certificate`, `key`) is for the error's text.
    pub fn load(role: &'static str, path: &Path) -> Result<Self, TlsError> {
        let text = std::fs::read(path).map_err(|error| TlsError::Unreadable {
            role,
            path: path.display().to_string(),
            why: error.to_string(),
        })?;
        Ok(Self {
            origin: path.display().to_string(),
            text,
        })
    }
}

impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pem")
            .field("origin", &self.origin)
            .finish_non_exhaustive()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsMaterial {
    /// The CAs to trust. The default is the system's.
    pub ca: Option<Pem>,
    /// The client's certificate (with `key`).
    pub cert: Option<Pem>,
    pub key: Option<Pem>,
    /// Whether to accept any server certificate. Set it only at the user's request.
    pub insecure: bool,
}

impl TlsMaterial {
    /// Whether a server that trusts `ca` would accept `cert` now, and the key, if any, belongs to it.
    pub fn has_valid_certificate(&self) -> bool {
        let verify = || {
            let roots = Arc::new(root_store(self.ca.as_ref()?).ok()?);
            let provider = Arc::new(crate::crypto_provider());
            let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider)
                .build()
                .ok()?;
            let chain = parse_certificates("certificate", self.cert.as_ref()?).ok()?;
            let (leaf, issuers) = chain.split_first()?;
            verifier
                .verify_client_cert(leaf, issuers, UnixTime::now())
                .ok()
        };
        verify().is_some() && (self.key.is_none() || client_config(self).is_ok())
    }

    /// Identifies the trusted CAs. Returns `None` if none was given or verification is disabled.
    pub fn ca_fingerprint(&self) -> Option<String> {
        let ca = self.ca.as_ref().filter(|_| !self.insecure)?;
        let list = ca_certificates(ca).ok()?;
        let all: Vec<&[u8]> = list.iter().map(AsRef::as_ref).collect();
        Some(fingerprint(&all))
    }
}

/// Uses ring, with TLS 1.2 and 1.3.
pub fn client_config(material: &TlsMaterial) -> Result<ClientConfig, TlsError> {
    let provider = Arc::new(crate::crypto_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(unusable)?;
    // rustls calls every custom verifier dangerous. This one skips checks only with `insecure`.
    let verifier = server_verifier(material)?;
    let builder = builder
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    match (&material.cert, &material.key) {
        (None, None) => Ok(builder.with_no_client_auth()),
        (Some(cert), None) => Err(TlsError::Half {
            have: "certificate",
            origin: cert.origin.clone(),
            lacks: "key",
        }),
        (None, Some(key)) => Err(TlsError::Half {
            have: "key",
            origin: key.origin.clone(),
            lacks: "certificate",
        }),
        (Some(cert), Some(key)) => {
            let chain = parse_certificates("certificate", cert)?;
            builder
                .with_client_auth_cert(chain, parse_private_key(key)?)
                .map_err(|error| match error {
                    rustls::Error::InconsistentKeys(_) => TlsError::Mismatch {
                        cert: cert.origin.clone(),
                        key: key.origin.clone(),
                    },
                    other => unusable(other),
                })
        }
    }
}

pub fn server_verifier(material: &TlsMaterial) -> Result<Arc<dyn ServerCertVerifier>, TlsError> {
    let provider = Arc::new(crate::crypto_provider());
    Ok(match (&material.ca, material.insecure) {
        (_, true) => Arc::new(Verifier {
            provider,
            trust: Trust::AnyCertificate,
        }),
        (Some(ca), false) => {
            WebPkiServerVerifier::builder_with_provider(Arc::new(root_store(ca)?), provider)
                .build()
                .map_err(unusable)?
        }
        (None, false) => Arc::new(Verifier {
            provider,
            trust: Trust::SystemRoots(OnceLock::new()),
        }),
    })
}

fn unusable(error: impl fmt::Display) -> TlsError {
    TlsError::Unusable {
        why: error.to_string(),
    }
}

fn root_store(ca: &Pem) -> Result<RootCertStore, TlsError> {
    let mut store = RootCertStore::empty();
    for certificate in ca_certificates(ca)? {
        store.add(certificate).map_err(|error| TlsError::Invalid {
            role: "CA certificate",
            origin: ca.origin.clone(),
            why: error.to_string(),
        })?;
    }
    Ok(store)
}

/// Parses a CA file. Fails if it has no certificate or a malformed one.
pub fn ca_certificates(ca: &Pem) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    parse_certificates("CA certificate", ca)
}

/// Whether no CA of `verifier` has signed `chain`, which begins with the leaf.
pub fn has_unknown_issuer(verifier: &dyn ServerCertVerifier, chain: &[CertificateDer<'_>]) -> bool {
    use rustls::CertificateError::{
        BadSignature, UnknownIssuer, UnsupportedSignatureAlgorithmForPublicKeyContext,
    };
    // Any name will do, because rustls verifies the issuer first.
    let (Some((leaf, intermediates)), Ok(name)) =
        (chain.split_first(), ServerName::try_from("localhost"))
    else {
        return false;
    };
    matches!(
        verifier.verify_server_cert(leaf, intermediates, &name, &[], UnixTime::now()),
        Err(rustls::Error::InvalidCertificate(
            UnknownIssuer | BadSignature | UnsupportedSignatureAlgorithmForPublicKeyContext { .. }
        ))
    )
}

fn parse_certificates(
    role: &'static str,
    pem: &Pem,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let list = CertificateDer::pem_slice_iter(&pem.text)
        .collect::<Result<Vec<_>, _>>()
        // The parser's own text could quote a line, and the same file may contain a key.
        .map_err(|_| TlsError::Invalid {
            role,
            origin: pem.origin.clone(),
            why: "malformed PEM".to_owned(),
        })?;
    if list.is_empty() {
        return Err(TlsError::Empty {
            role,
            origin: pem.origin.clone(),
        });
    }
    Ok(list)
}

fn parse_private_key(pem: &Pem) -> Result<PrivateKeyDer<'static>, TlsError> {
    use rustls::pki_types::pem::Error;
    PrivateKeyDer::from_pem_slice(&pem.text).map_err(|error| match error {
        Error::NoItemsFound => TlsError::Empty {
            role: "private key",
            origin: pem.origin.clone(),
        },
        // The parser's own text could quote a line of the key.
        _ => TlsError::Invalid {
            role: "private key",
            origin: pem.origin.clone(),
            why: "malformed PEM".to_owned(),
        },
    })
}

/// Verifies a server without a CA file. It always checks that the server has its certificate's key.
#[derive(Debug)]
struct Verifier {
    provider: Arc<CryptoProvider>,
    trust: Trust,
}

#[derive(Debug)]
enum Trust {
    /// The system's CAs, loaded on first use. Many runs never need them, and a container may have none.
    SystemRoots(OnceLock<Result<rustls_platform_verifier::Verifier, rustls::Error>>),
    AnyCertificate,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let load = || rustls_platform_verifier::Verifier::new(Arc::clone(&self.provider));
        let verifier = match &self.trust {
            Trust::SystemRoots(cell) => cell.get_or_init(load).as_ref().map_err(Clone::clone)?,
            Trust::AnyCertificate => return Ok(ServerCertVerified::assertion()),
        };
        verifier.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, cert, dss, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, cert, dss, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_do_not_quote_a_malformed_file() {
        let pem = Pem {
            origin: "client.pem".to_owned(),
            text: b"-----BEGIN PRIVATE KEY-----\\nc2VjcmV0".to_vec(),
        };
        for error in [
            parse_certificates("certificate", &pem).unwrap_err(),
            parse_private_key(&pem).unwrap_err(),
        ] {
            let text = format!("{error} {error:?}");
            assert!(text.contains("client.pem"), "{text}");
            // The content must not appear as a list of bytes either, where 45 is `-`.
            assert!(
                text.contains("malformed PEM") && !text.contains("45, 45"),
                "{text}"
            );
        }
    }
}
