// SPDX-License-Identifier: Apache-2.0

//! Looks up whether objects exist in the cluster.

use std::collections::{BTreeMap, BTreeSet};

use base::error::ShownError;
use futures_util::future::try_join_all;
use kube_objects::ObjectKey;
use kubernetes::objects::{Kinds, ObjectApi, View};
use recreation::Owner;
use serde_json::Value;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    Absent,
    Exists {
        uid: String,
        /// Its metadata, if we have created it and still manage its fields.
        unfinished: Option<Box<Value>>,
    },
    Terminating,
    /// It cannot be read. A creation then shows whether it exists.
    Unknown,
}

pub(super) type Presences = BTreeMap<ObjectKey, Presence>;

pub(super) fn is_terminating(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

/// `None` if the server lacks the owner's kind.
pub(super) fn owner_key(kinds: &Kinds, owned: &ObjectKey, owner: &Owner) -> Option<ObjectKey> {
    let kind = kinds.of_reference(&owner.api_version, &owner.kind)?;
    Some(ObjectKey {
        resource: kind.resource.clone(),
        namespace: kind.collection(owned.namespace.as_deref(), None).namespace,
        name: owner.name.clone(),
    })
}

impl Presence {
    fn of(object: &Value) -> Self {
        let metadata = &object["metadata"];
        match metadata["uid"].as_str() {
            Some(uid) if !is_terminating(object) => Self::Exists {
                uid: uid.to_owned(),
                unfinished: recreation::is_unfinished(metadata).then(|| metadata.clone().into()),
            },
            _ => Self::Terminating,
        }
    }

    pub fn uid(&self) -> Option<&str> {
        match self {
            Self::Exists { uid, .. } => Some(uid),
            _ => None,
        }
    }

    async fn read(api: &ObjectApi, kinds: &Kinds, key: &ObjectKey) -> Result<Self, ShownError> {
        let Some(kind) = kinds.of(&key.resource) else {
            return Ok(Self::Absent);
        };
        let answer = api.object(key, &kind.api_version).await?;
        Ok(match answer.status {
            200 => Self::of(answer.body()),
            404 => Self::Absent,
            _ => Self::Unknown,
        })
    }

    /// Makes one list for each resource and namespace with several of the keys.
    pub async fn read_all(
        api: &ObjectApi,
        kinds: &Kinds,
        keys: BTreeSet<ObjectKey>,
    ) -> Result<Presences, ShownError> {
        let keys = Vec::from_iter(keys);
        let groups =
            keys.chunk_by(|a, b| (&a.resource, &a.namespace) == (&b.resource, &b.namespace));
        let reads = groups.map(async |keys| {
            if let [first, _, ..] = keys
                && let Some(kind) = kinds.of(&first.resource)
            {
                let collection = kind.collection(first.namespace.as_deref(), None);
                if let Ok(list) = api.list(&collection, None, View::Metadata).await? {
                    let mut found = BTreeMap::from_iter(
                        list.iter().map(|it| (collection.key_of(it), Self::of(it))),
                    );
                    return Ok(Vec::from_iter(
                        keys.iter()
                            .map(|it| found.remove(it).unwrap_or(Self::Absent)),
                    ));
                }
            }
            try_join_all(keys.iter().map(|it| Self::read(api, kinds, it))).await
        });
        let states = try_join_all(reads).await?.concat();
        Ok(keys.into_iter().zip(states).collect())
    }
}
