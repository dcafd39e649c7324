// SPDX-License-Identifier: Apache-2.0
//! The calls that create, start, stop, change and remove containers.

use std::time::Duration;

use bollard::errors::Error;
use bollard::query_parameters::{
    RemoveContainerOptionsBuilder, RenameContainerOptions, StopContainerOptions,
    WaitContainerOptionsBuilder,
};
use futures_util::TryStreamExt as _;
use serde_json::{Value, json};

use super::engine::{escape_segment, query};
use super::{Engine, EngineError};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedContainer {
    pub id: String,
    /// The engine's warnings, for example about a limit that the kernel does not support.
    pub warnings: Vec<String>,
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
        self.run("start", container, |docker| async move {
            docker.start_container(container, None).await.map(drop)
        })
        .await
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
        let t = grace.map(|grace| grace.as_secs().try_into().unwrap_or(i32::MAX));
        let options = Some(StopContainerOptions { t, signal: None });
        let engine = self.clone().with_call_timeout(wait + self.call_timeout);
        let stop = engine.run("stop", container, |docker| async move {
            docker.stop_container(container, options).await.map(drop)
        });
        stop.await
    }

    /// Stops the container if it runs, and starts it. The engine finishes this even if the client disconnects.
    pub async fn restart_container(&self, container: &str) -> Result<(), EngineError> {
        let engine = self.clone().with_call_timeout(Duration::from_secs(3600));
        let restart = engine.run("restart", container, |docker| async move {
            docker.restart_container(container, None).await
        });
        restart.await
    }

    pub async fn unpause_container(&self, container: &str) -> Result<(), EngineError> {
        self.run("unpause", container, |docker| async move {
            docker.unpause_container(container).await
        })
        .await
    }

    pub async fn kill_container(&self, container: &str) -> Result<(), EngineError> {
        self.run("kill", container, |docker| async move {
            docker.kill_container(container, None).await
        })
        .await
    }

    pub async fn rename_container(&self, container: &str, name: &str) -> Result<(), EngineError> {
        let options = RenameContainerOptions { name: name.into() };
        self.run("rename", container, |docker| async move {
            docker.rename_container(container, options).await
        })
        .await
    }

    /// Removes a container, with its anonymous volumes if `volumes` is set. `force` kills it first.
    pub async fn remove_container(
        &self,
        container: &str,
        volumes: bool,
        force: bool,
    ) -> Result<(), EngineError> {
        let options = RemoveContainerOptionsBuilder::new();
        let options = Some(options.v(volumes).force(force).build());
        self.run("remove", container, |docker| async move {
            docker.remove_container(container, options).await
        })
        .await
    }

    /// Waits until a container has stopped or, with `until_removed`, has been removed. Returns its
    /// exit code.
    pub async fn wait_container(
        &self,
        container: &str,
        until_removed: bool,
        timeout: Duration,
    ) -> Result<i64, EngineError> {
        let condition = if until_removed {
            "removed"
        } else {
            "not-running"
        };
        let options = WaitContainerOptionsBuilder::new().condition(condition);
        let engine = self.clone().with_call_timeout(timeout);
        let wait = engine.run("wait", container, |docker| async move {
            let mut exits = docker.wait_container(container, Some(options.build()));
            match exits.try_next().await {
                Ok(Some(exit)) => Ok(exit.status_code),
                Ok(None) => Err(EngineError::invalid_response("wait", "it is empty").into()),
                Err(Error::DockerContainerWaitError { code, .. }) => Ok(code),
                Err(error) => Err(error),
            }
        });
        wait.await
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
        self.run("update", container, |docker| async move {
            let update = serde_json::from_value(body)?;
            docker.update_container(container, update).await
        })
        .await
    }

    pub async fn disable_restarts(&self, container: &str) -> Result<(), EngineError> {
        self.set_restart_policy(container, "no", 0).await
    }

    /// Adds a network that the engine cannot take at creation. `endpoint` is part of the create
    /// request, so it is also sent unchanged.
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
