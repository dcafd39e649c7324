// SPDX-License-Identifier: Apache-2.0

//! The server token of RKE2 and k3s. They store their CAs and keys in etcd, encrypted with that token, under a key
//! that is derived from it (k3s `pkg/cluster/storage.go` and `pkg/clientaccess/token.go`).

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// The end of the key in etcd. It would help to guess a weak token, so it is never printed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapKey(String);

/// What can be compared of a token, which is `PASSWORD` or `K10CA_HASH::USER:PASSWORD`.
#[derive(Clone)]
pub struct ServerToken {
    keys: [BootstrapKey; 3],
    ca_hash: Option<String>,
}

impl BootstrapKey {
    pub const PREFIX: &str = "/bootstrap/";

    pub fn parse(etcd_key: &[u8]) -> Option<Self> {
        let digits = etcd_key.strip_prefix(Self::PREFIX.as_bytes())?;
        let is_digest = digits.len() == 12 && digits.iter().all(u8::is_ascii_hexdigit);
        is_digest.then(|| Self(String::from_utf8_lossy(digits).into_owned()))
    }

    fn of(passphrase: &str) -> Self {
        Self(hex(&Sha256::digest(passphrase)[..6]))
    }
}

impl ServerToken {
    pub fn parse(text: &str) -> Self {
        let (mut password, mut ca_hash) = (text, "");
        if let Some(rest) = text.strip_prefix("K10") {
            let login;
            (ca_hash, login) = rest.split_once("::").unwrap_or(("", rest));
            password = login.split_once(':').map_or(login, |it| it.1);
        }
        Self {
            // Old releases used the whole token or none, and a start converts their data.
            keys: [password, text, ""].map(BootstrapKey::of),
            ca_hash: (!ca_hash.is_empty()).then(|| ca_hash.to_owned()),
        }
    }

    pub fn opens(&self, stored: &[BootstrapKey]) -> bool {
        self.keys.iter().any(|it| stored.contains(it))
    }

    /// Whether it names a CA that is none of these. A server with such a token refuses to join.
    pub fn names_other_ca(&self, hashes: &[String]) -> bool {
        !hashes.is_empty() && self.ca_hash.as_ref().is_some_and(|it| !hashes.contains(it))
    }
}

/// A token names a single certificate by its file, and a chain by its root.
pub(crate) fn ca_hashes(file: &str) -> Vec<String> {
    let mut digests = crate::pem::digests(file, "CERTIFICATE");
    digests.extend((!digests.is_empty()).then(|| <[u8; 32]>::from(Sha256::digest(file))));
    digests.iter().map(|it| hex(it)).collect()
}

fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits
        .filter_map(|it| char::from_digit(it.into(), 16))
        .collect()
}

#[test]
fn every_form_of_a_token_opens_the_data_of_its_password() {
    // `printf a:b | sha256sum`
    let stored = [BootstrapKey::parse(b"/bootstrap/6783a31eabf6").unwrap()];
    for (text, opens, names_other_ca) in [
        ("a:b", true, false),
        ("K10::server:a:b", true, false),
        ("K10beef::server:a:b", true, false),
        ("K10f00d::server:a:b", true, true),
        ("K10beef::server:a", false, false),
        ("b", false, false),
    ] {
        let token = ServerToken::parse(text);
        assert_eq!(token.opens(&stored), opens, "{text}");
        assert_eq!(
            token.names_other_ca(&["beef".to_owned()]),
            names_other_ca,
            "{text}"
        );
    }
    assert_eq!(BootstrapKey::parse(b"/bootstrap/of-another-program"), None);
}
