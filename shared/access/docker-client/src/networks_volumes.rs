// SPDX-License-Identifier: Apache-2.0
//! The calls that create, list and remove labelled networks and volumes.

use serde_json::{Value, json};

use super::engine::{escape_segment, query};
use super::{Engine, EngineError};

impl Engine {
    /// Creates a bridge network. `label` is a key and its value.
    pub async fn create_network(&self, name: &str, label: (&str, &str)) -> Result<(), EngineError> {
        let body = json!({
            "Name": name,
            "CheckDuplicate": true,
            "Driver": "bridge",
            "Labels": { label.0: label.1 },
        });
        self.post_json("/networks/create", &body).await.map(drop)
    }

    /// Removes a network if it exists.
    pub async fn remove_network(&self, network: &str) -> Result<(), EngineError> {
        let path = format!("/networks/{}", escape_segment(network));
        ignore_not_found(self.delete(&path).await)
    }

    /// Creates a volume with the local driver.
    pub async fn create_volume(&self, name: &str, label: (&str, &str)) -> Result<(), EngineError> {
        let body = json!({ "Name": name, "Driver": "local", "Labels": { label.0: label.1 } });
        self.post_json("/volumes/create", &body).await.map(drop)
    }

    /// Removes a volume if it exists.
    pub async fn remove_volume(&self, volume: &str) -> Result<(), EngineError> {
        let path = format!("/volumes/{}", escape_segment(volume));
        ignore_not_found(self.delete(&path).await)
    }

    /// Lists the networks that have a label, given as `key` or `key=value`.
    pub async fn networks_with_label(&self, label: &str) -> Result<Vec<Value>, EngineError> {
        let response = self.list_with_label("/networks", label).await?;
        Ok(response.as_array().cloned().unwrap_or_default())
    }

    /// Lists the volumes that have a label, given as `key` or `key=value`.
    pub async fn volumes_with_label(&self, label: &str) -> Result<Vec<Value>, EngineError> {
        let response = self.list_with_label("/volumes", label).await?;
        // An engine without volumes returns null.
        Ok(response["Volumes"].as_array().cloned().unwrap_or_default())
    }

    async fn list_with_label(&self, path: &str, label: &str) -> Result<Value, EngineError> {
        let filters = json!({ "label": [label] }).to_string();
        let path = format!("{path}{}", query([("filters", filters.as_str())]));
        self.get_json(&path).await
    }
}

fn ignore_not_found(result: Result<Value, EngineError>) -> Result<(), EngineError> {
    match result {
        Ok(_) | Err(EngineError::NotFound { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}
