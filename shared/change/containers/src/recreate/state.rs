// SPDX-License-Identifier: Apache-2.0
//! Reads a container's state from its inspect data.

use serde_json::Value;

use super::operations::restart_policy;
use crate::inspect::json::{is_true, text};

/// Whether a container has run, according to its inspect data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RunState {
    /// The container never ran or is being removed, so removing it loses nothing.
    Unused,
    /// The container is running, paused or restarting.
    Running,
    /// The container has stopped, or its state is unknown.
    Exited,
}

pub(super) fn run_state(container: &Value) -> RunState {
    let state = &container["State"];
    if is_true(&state["Running"]) || is_true(&state["Paused"]) || is_true(&state["Restarting"]) {
        return RunState::Running;
    }
    match state["Status"].as_str() {
        // "configured" and "initialized" are Podman's states.
        Some("created" | "configured" | "initialized" | "removing" | "dead") => RunState::Unused,
        _ => RunState::Exited,
    }
}

pub(super) fn id_of(container: &Value) -> &str {
    text(&container["Id"])
}

/// Whether a container has this restart policy. An empty policy counts as `no`.
pub(super) fn has_policy(container: &Value, policy: &str, retries: i64) -> bool {
    restart_policy(container) == (policy, retries)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn inspect_states_are_classified() {
        let state = |state| run_state(&json!({ "State": state }));
        assert_eq!(state(json!({"Status": "created"})), RunState::Unused);
        assert_eq!(state(json!({"Status": "dead"})), RunState::Unused);
        for up in ["Running", "Paused", "Restarting"] {
            assert_eq!(state(json!({ up: true, "Status": "x" })), RunState::Running);
        }
        assert_eq!(state(json!({"Status": "exited"})), RunState::Exited);
        // An unknown state must not count as unused.
        assert_eq!(state(json!(null)), RunState::Exited);
    }

    #[test]
    fn policies_are_compared_by_name_and_retry_count() {
        let container_with = |policy| json!({ "HostConfig": { "RestartPolicy": policy } });
        let always = container_with(json!({ "Name": "always", "MaximumRetryCount": 0 }));
        assert!(has_policy(&always, "always", 0) && !has_policy(&always, "no", 0));
        let none = container_with(json!({ "Name": "", "MaximumRetryCount": 0 }));
        assert!(has_policy(&none, "no", 0) && has_policy(&json!({}), "no", 0));
        let some = container_with(json!({ "Name": "on-failure", "MaximumRetryCount": 3 }));
        assert!(has_policy(&some, "on-failure", 3) && !has_policy(&some, "on-failure", 5));
    }
}
