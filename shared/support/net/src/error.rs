// SPDX-License-Identifier: Apache-2.0

//! The errors of loading certificates and keys.

use base::error::{Explain, Kind};

/// Unusable TLS files. `role` is the kind of content, such as `private key`, and `origin` is the file
/// or other source of the text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    #[error("cannot read the {role} file \"{path}\": {why}")]
    Unreadable {
        role: &'static str,
        path: String,
        why: String,
    },
    #[error("\"{origin}\" contains no {role} in PEM format")]
    Empty { role: &'static str, origin: String },
    #[error("\"{origin}\" is not a valid {role}: {why}")]
    Invalid {
        role: &'static str,
        origin: String,
        /// What is wrong; never any of the key itself.
        why: String,
    },
    /// A certificate without its key, or the other way round.
    #[error("the client {have} \"{origin}\" was specified without its {lacks}")]
    Half {
        have: &'static str,
        origin: String,
        lacks: &'static str,
    },
    /// `cert` and `key` are their origins, not their contents.
    #[error("the client certificate \"{cert}\" and the key \"{key}\" do not belong together")]
    Mismatch { cert: String, key: String },
    /// Any other error from rustls.
    #[error("the TLS settings cannot be used: {why}")]
    Unusable { why: String },
}

impl Explain for TlsError {
    fn kind(&self) -> Kind {
        Kind::Usage
    }
}
