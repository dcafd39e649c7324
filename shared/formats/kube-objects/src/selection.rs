// SPDX-License-Identifier: Apache-2.0

//! The objects that a user has asked for.

use serde::{Deserialize, Serialize};

use crate::{ObjectKey, ResourceName};

/// A field that is `None` matches anything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pattern {
    pub resource: Option<ResourceName>,
    pub namespace: Option<String>,
    pub name: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection(pub Vec<Pattern>);

impl Pattern {
    pub fn matches(&self, key: &ObjectKey) -> bool {
        self.resource
            .as_ref()
            .map_or(!key.resource.is_transient(), |it| *it == key.resource)
            && (self.namespace.is_none() || self.namespace == key.namespace)
            && self.name.as_ref().is_none_or(|it| *it == key.name)
    }

    /// The one object that it names.
    pub fn key(&self) -> Option<ObjectKey> {
        Some(ObjectKey {
            resource: self.resource.clone()?,
            namespace: self.namespace.clone(),
            name: self.name.clone()?,
        })
    }

    /// What is deleted together with a namespace or a custom resource definition.
    pub fn contents_of(key: &ObjectKey) -> Option<Self> {
        match key.resource.as_str() {
            ResourceName::NAMESPACES => Some(Self {
                namespace: Some(key.name.clone()),
                ..Self::default()
            }),
            ResourceName::DEFINITIONS => Some(Self {
                resource: Some(ResourceName::new(&key.name, "")),
                ..Self::default()
            }),
            _ => None,
        }
    }
}

impl From<ObjectKey> for Pattern {
    fn from(key: ObjectKey) -> Self {
        Self {
            resource: Some(key.resource),
            namespace: key.namespace,
            name: Some(key.name),
        }
    }
}

impl ObjectKey {
    /// The namespace and the definition without which the object cannot exist. A built-in kind has no such definition.
    pub fn containers(&self) -> impl Iterator<Item = Self> {
        let namespace = self
            .namespace
            .as_ref()
            .map(|it| Self::cluster_wide(ResourceName::NAMESPACES, it));
        let is_custom = self.resource.group().contains('.');
        namespace.into_iter().chain(
            is_custom
                .then(|| Self::cluster_wide(ResourceName::DEFINITIONS, self.resource.as_str())),
        )
    }
}

impl Selection {
    pub fn matches(&self, key: &ObjectKey) -> bool {
        let is_direct = |key: &ObjectKey| self.0.iter().any(|it| it.matches(key));
        is_direct(key) || !key.resource.is_transient() && key.containers().any(|it| is_direct(&it))
    }

    pub fn named(&self) -> impl Iterator<Item = ObjectKey> {
        self.0.iter().filter_map(Pattern::key)
    }

    /// A quick test of a key in etcd, which rules most others out without parsing them.
    pub(crate) fn may_match(&self, key: &[u8]) -> bool {
        self.0.iter().any(|pattern| {
            let is_namespace = pattern
                .resource
                .as_ref()
                .is_some_and(|it| it.as_str() == ResourceName::NAMESPACES);
            let namespace = if is_namespace {
                &pattern.name
            } else {
                &pattern.namespace
            };
            namespace.as_ref().is_none_or(|it| {
                key.split(|byte| *byte == b'/')
                    .any(|part| part == it.as_bytes())
            })
        })
    }
}
