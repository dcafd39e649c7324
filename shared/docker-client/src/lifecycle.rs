// SPDX-License-Identifier: Apache-2.0
//! The calls that create, start, stop, change and remove containers.

use std::time::Duration;

use bollard::query_parameters::{
    RemoveContainerOptionsBuilder, RenameContainerOptionsBuilder, StopContainerOptionsBuilder,
    WaitContainerOptionsBuilder,
};
use futures_util::StreamExt as _;
use serde_json::{Value, json};

use super::engine::{escape_segment, query};
use super::{Engine, EngineError};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedContainer {
    pub id: String,
    /// The engine's warnings, for example about a limit that the kernel does not support.
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExitState {
    /// The exit code of the container's main process.
    pub code: i64,
    /// The engine's error message, or an empty string.
    pub error: String,
}

impl Engine {
    /// Creates a container from `request`, which is sent unchanged, including its nulls.
    pub async fn create_container(
        &self,
        name: Option<&str>,
        request: &Value,
    ) -> Result<CreatedContainer, EngineError> {
        self.create_container_for_platform(None, name, request)
            .await
    }

    /// Creates a container for a platform, such as `linux/arm64`, that need not be the engine's.
    pub async fn create_container_for_platform(
        &self,
        platform: Option<&str>,
        name: Option<&str>,
        request: &Value,
    ) -> Result<CreatedContainer, EngineError> {
        let name = name.map(|name| ("name", name));
        let platform = platform.map(|platform| ("platform", platform));
        let query = query(name.into_iter().chain(platform));
        let path = format!("/containers/create{query}");
        let reply = self.post_json(&path, request).await?;
        let Some(id) = reply.get("Id").and_then(Value::as_str) else {
            return Err(EngineError::invalid_response(&path, "it has no Id"));
        };
        let warnings = reply.get("Warnings").and_then(Value::as_array);
        let warnings = warnings.into_iter().flatten().filter_map(Value::as_str);
        Ok(CreatedContainer {
            id: id.to_owned(),
            warnings: warnings.map(str::to_owned).collect(),
        })
    }

    /// Starts a container unless it is already running.
    pub async fn start_container(&self, container: &str) -> Result<(), EngineError> {
        let docker = self.bollard(self.call_timeout).await?;
        let result = docker
            .start_container(&escape_segment(container), None)
            .await;
        result.map_err(|error| self.bollard_error("start", error))
    }

    /// Sends a running container its stop signal, and kills it after `grace`. The default is the
    /// container's stop timeout, or else the engine's.
    pub async fn stop_container(
        &self,
        container: &str,
        grace: Option<Duration>,
    ) -> Result<(), EngineError> {
        // The engine responds only after the container has stopped. Its default grace is not known
        // here, so allow an hour.
        let wait = grace.unwrap_or(Duration::from_secs(3600));
        let timeout = wait + self.call_timeout;
        let docker = self.bollard(timeout).await?;
        let mut options = StopContainerOptionsBuilder::default();
        if let Some(grace) = grace {
            options = options.t(i32::try_from(grace.as_secs()).unwrap_or(i32::MAX));
        }
        let result = docker
            .stop_container(&escape_segment(container), Some(options.build()))
            .await;
        // A timeout error names the client's call timeout, so that must include the grace period.
        let engine = self.clone().with_call_timeout(timeout);
        result.map_err(|error| engine.bollard_error("stop", error))
    }

    pub async fn rename_container(&self, container: &str, name: &str) -> Result<(), EngineError> {
        let docker = self.bollard(self.call_timeout).await?;
        let options = RenameContainerOptionsBuilder::default().name(name).build();
        let result = docker
            .rename_container(&escape_segment(container), options)
            .await;
        result.map_err(|error| self.bollard_error("rename", error))
    }

    /// Removes a container, with its anonymous volumes if `volumes` is set. `force` kills it first.
    pub async fn remove_container(
        &self,
        container: &str,
        volumes: bool,
        force: bool,
    ) -> Result<(), EngineError> {
        let docker = self.bollard(self.call_timeout).await?;
        let options = RemoveContainerOptionsBuilder::default()
            .v(volumes)
            .force(force)
            .build();
        let result = docker
            .remove_container(&escape_segment(container), Some(options))
            .await;
        result.map_err(|error| self.bollard_error("remove", error))
    }

    /// Waits until a container has stopped or, with `until_removed`, has been removed.
    pub async fn wait_container(
        &self,
        container: &str,
        until_removed: bool,
        timeout: Duration,
    ) -> Result<ExitState, EngineError> {
        let docker = self.bollard(timeout).await?;
        let condition = if until_removed {
            "removed"
        } else {
            "not-running"
        };
        let options = WaitContainerOptionsBuilder::default()
            .condition(condition)
            .build();
        let work = async {
            let container = escape_segment(container);
            let mut responses = docker.wait_container(&container, Some(options));
            match responses.next().await {
                Some(Ok(response)) => {
                    let error = response.error.and_then(|error| error.message);
                    Ok(ExitState {
                        code: response.status_code,
                        error: error.unwrap_or_default(),
                    })
                }
                // bollard reports every non-zero exit code as an error.
                Some(Err(bollard::errors::Error::DockerContainerWaitError { error, code })) => {
                    Ok(ExitState { code, error })
                }
                Some(Err(error)) => Err(self.bollard_error("wait", error)),
                None => Err(EngineError::invalid_response("wait", "it is empty")),
            }
        };
        self.http.with_timeout("wait", timeout, work).await
    }

    /// Sets only the restart policy: `no`, `always`, `unless-stopped` or `on-failure`.
    pub async fn set_restart_policy(
        &self,
        container: &str,
        name: &str,
        maximum_retry_count: i64,
    ) -> Result<(), EngineError> {
        let body = json!({
            "RestartPolicy": { "Name": name, "MaximumRetryCount": maximum_retry_count }
        });
        let path = format!("/containers/{}/update", escape_segment(container));
        self.post_json(&path, &body).await.map(drop)
    }

    /// Connects a container to a network with the given endpoint settings.
    pub async fn connect_network(
        &self,
        network: &str,
        container: &str,
        endpoint: &Value,
    ) -> Result<(), EngineError> {
        let body = json!({ "Container": container, "EndpointConfig": endpoint });
        let path = format!("/networks/{}/connect", escape_segment(network));
        self.post_json(&path, &body).await.map(drop)
    }
}
