// SPDX-License-Identifier: Apache-2.0

//! Takes the selected objects out of a snapshot or a data directory. On a node, only these are sent.

use std::collections::BTreeSet;
use std::error::Error;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etcd_files::contents::{Condition, Contents, Location};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{DEFAULT_PREFIX, ObjectKey, Selection};

/// It holds Secrets, so it has no `Debug`.
#[derive(Default, Serialize, Deserialize)]
pub struct Extract {
    pub objects: Vec<StoredValue>,
    /// Why objects may be missing or outdated.
    pub limits: Vec<String>,
    /// Whether these are a member's files, whose log can also have deleted objects.
    pub has_log: bool,
}

#[derive(Serialize, Deserialize)]
pub struct StoredValue {
    #[serde(flatten)]
    pub key: ObjectKey,
    /// `aesgcm` needs it to decrypt. It is empty for a value that an API server has sent.
    pub etcd_key: String,
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub value: Vec<u8>,
}

impl Extract {
    /// The objects are held in memory.
    pub const MAX_BYTES: usize = 512 << 20;

    pub fn too_large() -> String {
        format!(
            "the selected objects take more than {} MiB, so select one namespace or kind at a time",
            Self::MAX_BYTES >> 20
        )
    }

    pub fn read(
        location: &Location,
        selection: &Selection,
    ) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let contents = Contents::read(location)?;
        let (mut prefixes, mut candidates) = (Vec::new(), Vec::new());
        for name in contents.names() {
            prefixes.extend(ObjectKey::prefix_in(name));
            if selection.may_match(name) {
                candidates.push(name);
            }
        }
        let prefix = prefixes
            .into_iter()
            .min_by_key(|it| (*it != DEFAULT_PREFIX, it.len()))
            .unwrap_or(DEFAULT_PREFIX)
            .to_owned();
        let has_openshift = candidates
            .iter()
            .any(|it| it.starts_with(b"/openshift.io/"));
        let mut wanted = BTreeSet::new();
        for name in candidates {
            if let Some(key) = ObjectKey::parse(&prefix, name)
                && selection.matches(&key)
            {
                wanted.insert(name.to_vec());
                wanted.extend(key.containers().map(|it| it.container_in_etcd(&prefix)));
            }
        }
        let mut extract = Self {
            limits: contents
                .facts
                .limits()
                .into_iter()
                .map(str::to_owned)
                .collect(),
            has_log: contents.facts.log != Condition::Absent,
            ..Self::default()
        };
        if has_openshift {
            let limit = "OpenShift's own kinds, such as Routes, were not read";
            extract.limits.push(limit.to_owned());
        }
        let mut bytes = 0;
        let missing = contents.visit_values(
            location,
            &|name| wanted.contains(name),
            &mut |name, value| {
                bytes += value.len();
                if bytes <= Self::MAX_BYTES
                    && let Some(key) = ObjectKey::parse(&prefix, name)
                {
                    extract.objects.push(StoredValue {
                        key,
                        etcd_key: String::from_utf8_lossy(name).into_owned(),
                        value: value.to_vec(),
                    });
                }
            },
        )?;
        if bytes > Self::MAX_BYTES {
            return Err(Self::too_large().into());
        }
        if missing > 0 {
            extract.limits.push(format!(
                "the values of {missing} selected keys could not be read"
            ));
        }
        Ok(extract)
    }
}

pub(crate) fn to_base64<S: Serializer>(value: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&STANDARD.encode(value))
}

pub(crate) fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    STANDARD
        .decode(String::deserialize(deserializer)?)
        .map_err(serde::de::Error::custom)
}
