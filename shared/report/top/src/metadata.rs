// SPDX-License-Identifier: Apache-2.0

//! Reads the writer and the owner from a stored object. The field numbers are from `generated.proto` in
//! kubernetes/apimachinery. Both decoders skip all other fields without unbounded recursion.

use prost::Message;
use serde::{Deserialize, Deserializer};

const PROTOBUF_PREFIX: &[u8] = b"k8s\0";
const ENCRYPTED_PREFIX: &[u8] = b"k8s:enc:";
const CBOR_PREFIX: &[u8] = b"\xd9\xd9\xf7";
/// The API server's limit for the name of a field manager.
const MAX_NAME_CHARS: usize = 128;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Metadata {
    /// The field manager with the newest entry. Several are joined with "or".
    pub writer: Option<String>,
    /// A guess: the first field manager. The API server sorts them by operation, and then oldest first.
    pub creator: Option<String>,
    /// `Kind/name`.
    pub owner: Option<String>,
    pub is_encrypted: bool,
}

/// `runtime.Unknown`, which wraps every object that is stored as protobuf.
#[derive(Message)]
struct Envelope {
    #[prost(message, optional, tag = "2")]
    object: Option<StoredObject>,
}

#[derive(Message, Deserialize)]
struct StoredObject {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
}

#[derive(Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ObjectMeta {
    #[prost(message, repeated, tag = "13")]
    owner_references: Vec<Owner>,
    #[prost(message, repeated, tag = "17")]
    managed_fields: Vec<Manager>,
}

#[derive(Message, Deserialize)]
#[serde(default)]
struct Owner {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "3")]
    name: String,
}

#[derive(Message, Deserialize)]
#[serde(default)]
struct Manager {
    #[prost(string, tag = "1")]
    manager: String,
    #[prost(message, optional, tag = "4")]
    time: Option<Time>,
}

#[derive(Message, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Time {
    #[prost(int64, tag = "1")]
    seconds: i64,
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let seconds = jiff::Timestamp::deserialize(deserializer)?.as_second();
        Ok(Self { seconds })
    }
}

/// Whether a value begins like one that an API server wrote.
pub(crate) fn is_kubernetes_object(value: &[u8]) -> bool {
    let starts: [&[u8]; 5] = [
        PROTOBUF_PREFIX,
        ENCRYPTED_PREFIX,
        CBOR_PREFIX,
        b"{\"apiVersion\"",
        b"{\"kind\"",
    ];
    starts.iter().any(|start| value.starts_with(start))
}

impl Metadata {
    /// Decodes a stored value. One that cannot be decoded has no writer and no owner.
    pub fn from_stored_value(value: &[u8]) -> Self {
        let object = match value.strip_prefix(PROTOBUF_PREFIX) {
            Some(envelope) => Envelope::decode(envelope).ok().and_then(|it| it.object),
            // serde would also fill a struct from an array, whose elements are not metadata.
            None if value.starts_with(b"{") => serde_json::from_slice(value).ok(),
            None => None,
        };
        let meta = object.and_then(|it| it.metadata).unwrap_or_default();
        let managers = &meta.managed_fields;
        let newest = managers.iter().map(|it| it.time).max();
        // Times are whole seconds, so several managers can be the newest.
        let writers = managers.iter().filter(|it| Some(it.time) == newest);
        let mut names = Vec::from_iter(writers.map(|it| it.manager.as_str()));
        names.retain(|name| !name.is_empty());
        names.sort_unstable();
        names.dedup();
        let truncate = |name: String| name.chars().take(MAX_NAME_CHARS).collect::<String>();
        let owner = meta.owner_references.first();
        let creator = managers.first().filter(|it| !it.manager.is_empty());
        Self {
            writer: (!names.is_empty()).then(|| truncate(names.join(" or "))),
            owner: owner.map(|it| truncate(format!("{}/{}", it.kind, it.name))),
            creator: creator.map(|it| truncate(it.manager.clone())),
            is_encrypted: value.starts_with(ENCRYPTED_PREFIX),
        }
    }
}
