// SPDX-License-Identifier: Apache-2.0

//! Selects the cryptography provider of rustls.

use rustls::crypto::CryptoProvider;

#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but aws-lc-rs is a much larger C library to build and to link"
)]
pub fn crypto_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Makes ring the TLS provider of this process. Call it first thing in `main`; more calls do nothing.
///
/// Without this, rustls panics if a dependency enables a second provider.
pub fn install_crypto() {
    // The only failure is that one is installed already.
    let _ = crypto_provider().install_default();
}
