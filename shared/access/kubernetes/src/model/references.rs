// SPDX-License-Identifier: Apache-2.0

//! The ConfigMaps and Secrets that a pod's definition names.

use std::collections::BTreeMap;
use std::fmt;

use derive_more::Display;
use k8s_openapi::api::core::v1::{Container, EnvFromSource, EnvVarSource, KeyToPath, Volume};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Display)]
pub(crate) enum Source {
    #[display("ConfigMap {_0}")]
    ConfigMap(String),
    #[display("Secret {_0}")]
    Secret(String),
}

/// The keys and values of the objects that could be read. An object that does not exist has no keys.
#[derive(Clone, Default)]
pub struct References(pub(crate) BTreeMap<Source, BTreeMap<String, String>>);

impl fmt::Debug for References {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

impl Source {
    pub fn of_variable(from: &EnvVarSource) -> Option<(Self, String)> {
        let secret = from
            .secret_key_ref
            .as_ref()
            .map(|it| (Self::Secret(it.name.clone()), it.key.clone()));
        secret.or_else(|| {
            from.config_map_key_ref
                .as_ref()
                .map(|it| (Self::ConfigMap(it.name.clone()), it.key.clone()))
        })
    }

    pub fn of_variables(from: &EnvFromSource) -> Option<Self> {
        let secret = from
            .secret_ref
            .as_ref()
            .map(|it| Self::Secret(it.name.clone()));
        secret.or_else(|| Some(Self::ConfigMap(from.config_map_ref.as_ref()?.name.clone())))
    }

    pub fn of_environment(container: &Container) -> impl Iterator<Item = Self> {
        let single = container
            .env
            .iter()
            .flatten()
            .filter_map(|it| Some(Self::of_variable(it.value_from.as_ref()?)?.0));
        single.chain(
            container
                .env_from
                .iter()
                .flatten()
                .filter_map(Self::of_variables),
        )
    }

    /// The objects and keys that may provide the file `path` of a volume.
    pub fn of_file(volume: &Volume, path: &str) -> Vec<(Self, String)> {
        let mut found = Vec::new();
        let mut add = |source, items: &Option<Vec<KeyToPath>>| {
            let key = items.as_ref().map_or(Some(path), |items| {
                Some(&items.iter().find(|it| it.path == path)?.key)
            });
            found.extend(key.map(|key| (source, key.to_owned())));
        };
        if let Some(it) = &volume.secret {
            add(
                Self::Secret(it.secret_name.clone().unwrap_or_default()),
                &it.items,
            );
        }
        if let Some(it) = &volume.config_map {
            add(Self::ConfigMap(it.name.clone()), &it.items);
        }
        for part in volume
            .projected
            .iter()
            .flat_map(|it| it.sources.iter().flatten())
        {
            if let Some(it) = &part.secret {
                add(Self::Secret(it.name.clone()), &it.items);
            }
            if let Some(it) = &part.config_map {
                add(Self::ConfigMap(it.name.clone()), &it.items);
            }
        }
        found
    }
}
