// SPDX-License-Identifier: Apache-2.0

//! Selects the cryptography provider of rustls.

/// Makes ring the TLS provider of this process. Call it first thing in `main`; more calls do nothing.
///
/// Without this, rustls panics if a dependency enables a second provider.
pub fn install_crypto() {
    // The only failure is that one is installed already.
    let _ = rustls::crypto::ring::default_provider().install_default();
}
