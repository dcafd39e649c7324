// SPDX-License-Identifier: Apache-2.0

//! Identifies certificates and public keys by their digests.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use sha2::{Digest as _, Sha256};

pub(crate) fn digests(text: &str, label: &str) -> Vec<[u8; 32]> {
    let begin = format!("-----BEGIN {label}-----");
    let bodies = text
        .split(&begin)
        .skip(1)
        .filter_map(|rest| rest.split_once("-----"));
    let blocks = bodies.filter_map(|(body, _)| {
        STANDARD
            .decode(String::from_iter(body.split_whitespace()))
            .ok()
    });
    blocks.map(|der| Sha256::digest(der).into()).collect()
}

/// As `openssl x509 -fingerprint -sha256` prints them.
pub fn fingerprints(text: &str) -> Vec<String> {
    Vec::from_iter(
        digests(text, "CERTIFICATE")
            .iter()
            .map(|it| it.map(|byte| format!("{byte:02X}")).join(":")),
    )
}

/// The ids that an API server derives from its public keys, and writes into each token.
pub fn key_ids(text: &str) -> Vec<String> {
    Vec::from_iter(
        digests(text, "PUBLIC KEY")
            .iter()
            .map(|it| URL_SAFE_NO_PAD.encode(it)),
    )
}

pub(crate) fn key_id_of_token(token: &str) -> Option<String> {
    let header = URL_SAFE_NO_PAD.decode(token.split('.').next()?).ok()?;
    let header: serde_json::Value = serde_json::from_slice(&header).ok()?;
    header["kid"]
        .as_str()
        .filter(|id| !id.is_empty())
        .map(str::to_owned)
}
