// SPDX-License-Identifier: Apache-2.0
//! The plan for re-creating a container, which is built before anything is changed.

use std::time::Duration;

use serde_json::json;

use super::RecreateError;
use super::operations::restart_policy;
use crate::inspect::json::{int, is_true, map_get, text};
use crate::inspect::{CreateRequest, InspectSource, one_line_command};

/// The data needed to restore a container with `--rm` after it has stopped.
#[derive(Debug, Clone, PartialEq)]
pub struct AutoRemoved {
    /// Refers to the container's volumes by name.
    pub request: CreateRequest,
    /// The equivalent command, which the user can run if the rollback fails.
    pub command: String,
}

/// The old container's state, the new container's settings and the user's options.
#[derive(Debug, Clone, PartialEq)]
pub struct Plan {
    pub old_id: String,
    /// The old container's name.
    pub name: String,
    /// The new container's settings, which refer to its volumes by name.
    pub request: CreateRequest,
    /// Set if the old container is running with `--rm`, so that stopping it removes it and its
    /// anonymous volumes.
    pub auto_removed: Option<AutoRemoved>,
    /// Whether the old container is running.
    pub was_running: bool,
    /// Whether to start the new container.
    pub start: bool,
    /// The old container's restart policy and `MaximumRetryCount`.
    pub old_policy: (String, i64),
    /// Whether the engine accepts several networks in one request (API 1.44).
    pub all_networks: bool,
    /// Whether the engine is Podman, which may be unable to change a restart policy.
    pub podman: bool,
    /// Whether the new container gets new anonymous volumes.
    pub fresh_volumes: bool,
    /// How long the new container may take to become healthy. Its health check sets the default.
    pub health_timeout: Option<Duration>,
    /// How long a container without a health check must stay up.
    pub min_uptime: Duration,
    /// Whether to remove the old container at the end, instead of keeping it stopped.
    pub remove_old: bool,
    /// Whether the user agrees that the new container lacks the files outside the old one's volumes.
    pub discard_files: bool,
    /// Eight hexadecimal digits that identify this machine in the containers' temporary names.
    pub machine_id: String,
}

impl Plan {
    /// Plans to replace `old` with a container created from `request`. Refuses a paused container.
    pub fn new(old: &InspectSource, request: CreateRequest) -> Result<Self, RecreateError> {
        let state = &old.container["State"];
        let name = text(&old.container["Name"])
            .trim_start_matches('/')
            .to_owned();
        if is_true(&state["Paused"]) {
            return Err(RecreateError::Refused {
                why: "it is paused".to_owned(),
                hint: format!("unpause it first with `docker unpause {name}`"),
                name,
            });
        }
        let (policy, retries) = restart_policy(&old.container);
        let was_running = is_true(&state["Running"]) || is_true(&state["Restarting"]);
        let has_auto_remove = is_true(&old.container["HostConfig"]["AutoRemove"]);
        let auto_removed = (has_auto_remove && was_running).then(|| {
            let mut request = CreateRequest::from_source(old);
            request.reuse_volumes();
            let command = one_line_command(&request, &old.engine);
            AutoRemoved { request, command }
        });
        Ok(Self {
            old_id: text(&old.container["Id"]).to_owned(),
            name,
            request,
            auto_removed,
            was_running,
            start: was_running,
            old_policy: (policy.to_owned(), retries),
            all_networks: old.engine.can_create_with_all_networks(),
            podman: old.engine.podman,
            fresh_volumes: false,
            health_timeout: None,
            min_uptime: Duration::from_secs(3),
            remove_old: false,
            discard_files: false,
            // This is a placeholder of the right length. The caller sets the real ID.
            machine_id: "00000000".to_owned(),
        })
    }

    /// The restart policy that the new container gets at the end.
    pub(super) fn new_policy(&self) -> (&str, i64) {
        let policy = map_get(&self.request.host_config, "RestartPolicy");
        (text(&policy["Name"]), int(&policy["MaximumRetryCount"]))
    }
}

/// Disables the restart policy, so that an engine restart cannot start the container too early.
pub(super) fn without_restart(request: &CreateRequest) -> CreateRequest {
    let mut request = request.clone();
    let policy = json!({ "Name": "no", "MaximumRetryCount": 0 });
    request
        .host_config
        .insert("RestartPolicy".to_owned(), policy);
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_running_container_with_rm_gets_a_restore_command() -> Result<(), RecreateError> {
        let volume = "a".repeat(64);
        let source_with = |auto_remove, running| {
            InspectSource::new(json!({
                "Id": "0123456789abcdef", "Name": "/web",
                "Config": { "Image": "i", "AttachStdout": true, "AttachStderr": true,
                    "Volumes": { "/data": {} } },
                "HostConfig": { "AutoRemove": auto_remove },
                "Mounts": [{ "Type": "volume", "Name": volume, "Destination": "/data", "RW": true }],
                "State": { "Running": running },
            }))
        };
        let plan = |source: &InspectSource| Plan::new(source, CreateRequest::from_source(source));
        let command = plan(&source_with(true, true))?
            .auto_removed
            .map(|saved| saved.command);
        let command = command.unwrap_or_default();
        // The command detaches even though the container ran in the foreground.
        assert!(
            command.starts_with("docker run --detach --name web --rm "),
            "{command}"
        );
        assert!(
            command.contains(&format!("--volume {volume}:/data ")),
            "{command}"
        );
        assert_eq!(plan(&source_with(true, false))?.auto_removed, None);
        assert_eq!(plan(&source_with(false, true))?.auto_removed, None);
        Ok(())
    }
}
