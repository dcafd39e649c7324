// SPDX-License-Identifier: Apache-2.0
//! The state that is collected while containers are converted to Compose services.

use serde_json::{Map, Value};

use crate::inspect::spec::Loss;

/// A Compose file under construction.
#[derive(Default)]
pub(super) struct ComposeFile {
    /// The service that is being built.
    pub(super) service: Map<String, Value>,
    pub(super) volumes: Map<String, Value>,
    pub(super) networks: Map<String, Value>,
    /// The settings that the file cannot reproduce.
    pub(super) losses: Vec<Loss>,
}

impl ComposeFile {
    /// Sets a key of the service, unless the value is empty.
    pub(super) fn set(&mut self, key: &str, value: Value) {
        let is_blank = matches!(&value, Value::Null)
            || value.as_str().is_some_and(str::is_empty)
            || value.as_array().is_some_and(Vec::is_empty)
            || value.as_object().is_some_and(Map::is_empty);
        if !is_blank {
            self.service.insert(key.to_owned(), value);
        }
    }

    pub(super) fn add_loss(&mut self, field: &str, why: impl Into<String>) {
        self.losses.push(Loss::new(field, why));
    }

    /// Records an omission that does not affect how the container runs.
    pub(super) fn add_harmless_loss(&mut self, field: &str, why: impl Into<String>) {
        self.losses.push(Loss::harmless(field, why));
    }
}
