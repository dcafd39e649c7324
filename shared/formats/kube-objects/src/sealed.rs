// SPDX-License-Identifier: Apache-2.0

//! Reads the header that says how a value is encrypted.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sealing {
    pub provider: String,
    pub version: String,
    /// The name of the key, or of the KMS provider.
    pub name: String,
}

impl Sealing {
    /// Parses `k8s:enc:PROVIDER:VERSION:NAME:`. Returns `None` for a value that is not encrypted.
    pub fn of(value: &[u8]) -> Option<Self> {
        let mut parts = value
            .strip_prefix(b"k8s:enc:")?
            .splitn(4, |byte| *byte == b':');
        let mut next = || {
            parts
                .next()
                .map(|it| String::from_utf8_lossy(&it[..it.len().min(128)]).into_owned())
        };
        let (provider, version, mut name) = (next()?, next()?, next()?);
        name += &rest_of_time(&name, parts.next().unwrap_or_default());
        Some(Self {
            provider,
            version,
            name,
        })
    }
}

/// RKE2 and k3s name a rotated key after its time, as in `aescbckey-2026-01-31T10:20:30Z`. Returns the part from the
/// first colon on.
fn rest_of_time(name: &str, rest: &[u8]) -> String {
    let fits = |shape: &str| {
        rest.len() > shape.len()
            && rest[shape.len()] == b':'
            && shape
                .bytes()
                .zip(rest)
                .all(|(it, byte)| it == *byte || it == b'0' && byte.is_ascii_digit())
    };
    let shape = ["00:00Z", "00:00+00:00", "00:00-00:00"]
        .into_iter()
        .find(|it| fits(it));
    match (name.as_bytes(), shape) {
        ([.., b'T', b'0'..=b'2', b'0'..=b'9'], Some(shape)) => {
            format!(":{}", String::from_utf8_lossy(&rest[..shape.len()]))
        }
        _ => String::new(),
    }
}

impl fmt::Display for Sealing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.provider.as_str() {
            "kms" => write!(
                f,
                "the KMS {} provider {:?}",
                self.version.escape_debug(),
                self.name
            ),
            provider => write!(f, "the {} key {:?}", provider.escape_debug(), self.name),
        }
    }
}

#[test]
fn the_name_of_a_rotated_key_keeps_its_colons() {
    for name in [
        "key1",
        "keyT10",
        "aescbckey-2026-01-31T10:20:30Z",
        "aescbckey-2026-01-31T23:20:30-05:00",
    ] {
        let value = format!("k8s:enc:aescbc:v1:{name}:12:34:data");
        assert_eq!(Sealing::of(value.as_bytes()).unwrap().name, name);
    }
}
