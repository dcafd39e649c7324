// SPDX-License-Identifier: Apache-2.0

//! Captures the environment variables that affect the access settings.

use std::collections::BTreeMap;

/// A copy of the environment variables that select a cluster. Tests build their own.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    variables: BTreeMap<String, String>,
}

impl Environment {
    /// Reads this process's environment. Empty variables count as unset.
    pub fn from_process() -> Self {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .filter(|(name, value)| {
                !value.is_empty()
                    && (name.starts_with("ETCDCTL_")
                        || name.starts_with("DOCKER_")
                        || name == "KUBECONFIG"
                        || name == "KUBERNETES_SERVICE_HOST")
            })
            .collect();
        Self { variables }
    }

    pub fn from_pairs<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let variables = pairs
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        Self { variables }
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str)
    }
}
