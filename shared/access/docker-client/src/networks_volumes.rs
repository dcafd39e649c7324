// SPDX-License-Identifier: Apache-2.0
//! The calls that create, list and remove labelled networks and volumes.

use bollard::models::{NetworkCreateRequest, VolumeCreateRequest};
use bollard::query_parameters::{ListNetworksOptions, ListVolumesOptions, RemoveVolumeOptions};
use serde_json::{Value, json};

use super::{Engine, EngineError};

impl Engine {
    /// Creates a bridge network. `label` is a key and its value.
    pub async fn create_network(&self, name: &str, label: (&str, &str)) -> Result<(), EngineError> {
        let request = NetworkCreateRequest {
            name: name.into(),
            driver: Some("bridge".into()),
            labels: Some([(label.0.into(), label.1.into())].into()),
            ..Default::default()
        };
        self.run("network create", name, |docker| async move {
            docker.create_network(request).await.map(drop)
        })
        .await
    }

    /// Removes a network if it exists.
    pub async fn remove_network(&self, network: &str) -> Result<(), EngineError> {
        self.run("network remove", network, |docker| async move {
            docker.remove_network(network).await
        })
        .await
        .or_else(ignore_not_found)
    }

    /// Creates a volume with the local driver.
    pub async fn create_volume(&self, name: &str, label: (&str, &str)) -> Result<(), EngineError> {
        let request = VolumeCreateRequest {
            name: Some(name.into()),
            driver: Some("local".into()),
            labels: Some([(label.0.into(), label.1.into())].into()),
            ..Default::default()
        };
        self.run("volume create", name, |docker| async move {
            docker.create_volume(request).await.map(drop)
        })
        .await
    }

    /// Removes a volume if it exists.
    pub async fn remove_volume(&self, volume: &str) -> Result<(), EngineError> {
        self.run("volume remove", volume, |docker| async move {
            let options = None::<RemoveVolumeOptions>;
            docker.remove_volume(volume, options).await
        })
        .await
        .or_else(ignore_not_found)
    }

    /// Lists the networks that have a label, given as `key` or `key=value`.
    pub async fn networks_with_label(&self, label: &str) -> Result<Vec<Value>, EngineError> {
        let filters = Some([("label".into(), vec![label.into()])].into());
        let options = Some(ListNetworksOptions { filters });
        self.run("network list", label, |docker| async move {
            let networks = docker.list_networks(options).await?;
            Ok(networks.iter().map(|it| json!(it)).collect())
        })
        .await
    }

    /// Lists the volumes that have a label, given as `key` or `key=value`.
    pub async fn volumes_with_label(&self, label: &str) -> Result<Vec<Value>, EngineError> {
        let filters = Some([("label".into(), vec![label.into()])].into());
        let options = Some(ListVolumesOptions { filters });
        self.run("volume list", label, |docker| async move {
            let volumes = docker.list_volumes(options).await?.volumes;
            Ok(volumes.iter().flatten().map(|it| json!(it)).collect())
        })
        .await
    }
}

fn ignore_not_found(error: EngineError) -> Result<(), EngineError> {
    match error {
        EngineError::NotFound { .. } => Ok(()),
        other => Err(other),
    }
}
