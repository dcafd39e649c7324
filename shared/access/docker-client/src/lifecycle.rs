// SPDX-License-Identifier: Apache-2.0
//! The calls that create, start, stop, change and remove containers.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};

use super::engine::{container_path, escape_segment, query};
use super::{Engine, EngineError};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedContainer {
    pub id: String,
    /// The engine's warnings, for example about a limit that the kernel does not support.
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExitState {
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
        self.post_action(container, "start", &[], self.call_timeout)
            .await
            .map(drop)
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
        let seconds = wait.as_secs().to_string();
        let option = grace.map(|_| ("t", seconds.as_str()));
        self.post_action(container, "stop", option.as_slice(), timeout)
            .await
            .map(drop)
    }

    /// Stops the container if it runs, and starts it. The engine finishes this even if the client disconnects.
    pub async fn restart_container(&self, container: &str) -> Result<(), EngineError> {
        self.post_action(container, "restart", &[], Duration::from_secs(3600))
            .await
            .map(drop)
    }

    pub async fn unpause_container(&self, container: &str) -> Result<(), EngineError> {
        self.post_action(container, "unpause", &[], self.call_timeout)
            .await
            .map(drop)
    }

    pub async fn rename_container(&self, container: &str, name: &str) -> Result<(), EngineError> {
        self.post_action(container, "rename", &[("name", name)], self.call_timeout)
            .await
            .map(drop)
    }

    /// Removes a container, with its anonymous volumes if `volumes` is set. `force` kills it first.
    pub async fn remove_container(
        &self,
        container: &str,
        volumes: bool,
        force: bool,
    ) -> Result<(), EngineError> {
        let container = escape_segment(container);
        let path = format!("/containers/{container}?v={volumes}&force={force}");
        self.http
            .json("remove", Method::DELETE, &path, None, self.call_timeout)
            .await
            .map(drop)
    }

    /// Waits until a container has stopped or, with `until_removed`, has been removed.
    pub async fn wait_container(
        &self,
        container: &str,
        until_removed: bool,
        timeout: Duration,
    ) -> Result<ExitState, EngineError> {
        let condition = if until_removed {
            "removed"
        } else {
            "not-running"
        };
        let reply = self
            .post_action(container, "wait", &[("condition", condition)], timeout)
            .await?;
        let Some(code) = reply["StatusCode"].as_i64() else {
            return Err(EngineError::invalid_response(
                "wait",
                "it has no StatusCode",
            ));
        };
        let error = reply["Error"]["Message"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        Ok(ExitState { code, error })
    }

    async fn post_action(
        &self,
        container: &str,
        action: &str,
        options: &[(&str, &str)],
        timeout: Duration,
    ) -> Result<Value, EngineError> {
        let path = container_path(container, action, options);
        let reply = self.http.json(action, Method::POST, &path, None, timeout);
        Ok(reply.await?.json)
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

    pub async fn disable_restarts(&self, container: &str) -> Result<(), EngineError> {
        self.set_restart_policy(container, "no", 0).await
    }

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
