// SPDX-License-Identifier: Apache-2.0

//! TLS configuration for all network clients.

mod crypto;
mod error;
mod fingerprint;
mod tls;

pub use crypto::{crypto_provider, install_crypto};
pub use error::TlsError;
pub use fingerprint::fingerprint;
pub use tls::{
    Pem, TlsMaterial, ca_certificates, client_config, has_unknown_issuer, server_verifier,
};
