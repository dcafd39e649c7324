// SPDX-License-Identifier: Apache-2.0

//! Creates, connects and removes containers, and reads and sets restart policies, for `docker-inspect-run`
//! and `kubectl etcd-replace`.

use docker_client::{CreatedContainer, Engine, EngineError};
use serde_json::Value;

use crate::inspect::{CreateRequest, Endpoint};

/// A container's restart policy and its maximum retry count. An empty policy means `no`.
pub fn restart_policy(container: &Value) -> (&str, i64) {
    let policy = &container["HostConfig"]["RestartPolicy"];
    let name = policy["Name"].as_str().filter(|name| is_auto_restart(name));
    let retries = policy["MaximumRetryCount"].as_i64().unwrap_or(0);
    (name.unwrap_or("no"), retries)
}

/// Whether the engine may start a container with this policy by itself.
pub fn is_auto_restart(policy: &str) -> bool {
    !matches!(policy, "" | "no")
}

/// Sets the restart policy only if it differs, because podman 4 cannot set it at all.
pub async fn ensure_restart_policy(
    engine: &Engine,
    container: &Value,
    (policy, retries): (&str, i64),
) -> Result<(), EngineError> {
    let (current_policy, current_retries) = restart_policy(container);
    let neither_restarts = !is_auto_restart(policy) && !is_auto_restart(current_policy);
    if (current_policy, current_retries) == (policy, retries) || neither_restarts {
        return Ok(());
    }
    let policy = if policy.is_empty() { "no" } else { policy };
    let id = container["Id"].as_str().unwrap_or_default();
    engine.set_restart_policy(id, policy, retries).await
}

/// Removes a container and keeps its volumes. The engine refuses if the container is running.
pub(super) async fn remove_stopped(engine: &Engine, container: &str) -> Result<(), EngineError> {
    let (volumes, force) = (false, false);
    engine.remove_container(container, volumes, force).await
}

/// Creates a container with all its networks. `all_networks` says whether the engine accepts them
/// in one request. If not, all but the first are connected afterwards.
pub async fn create(
    engine: &Engine,
    name: &str,
    request: &CreateRequest,
    all_networks: bool,
) -> Result<CreatedContainer, EngineError> {
    let (platform, body) = (request.platform.as_deref(), request.body(all_networks));
    let created = engine
        .create_container_for_platform(platform, Some(name), &body)
        .await?;
    if !all_networks {
        connect_missing_networks(engine, &created.id, request).await?;
    }
    Ok(created)
}

/// Connects a container to the requested networks that it has not joined. Before API 1.44, a container is
/// created with only one network, and the tool can be interrupted before it connects the others.
pub async fn connect_missing_networks(
    engine: &Engine,
    container: &str,
    request: &CreateRequest,
) -> Result<(), EngineError> {
    if request.endpoints.len() < 2 {
        return Ok(());
    }
    let inspected = engine.inspect_container(container).await?;
    for endpoint in missing_endpoints(request, &inspected) {
        let settings = Value::Object(endpoint.settings.clone());
        engine
            .connect_network(&endpoint.network, container, &settings)
            .await?;
    }
    Ok(())
}

/// Returns the requested networks, apart from the first, that the inspect data `current` does not list.
fn missing_endpoints<'a>(request: &'a CreateRequest, current: &Value) -> Vec<&'a Endpoint> {
    let is_joined = |endpoint: &Endpoint| {
        let networks = current["NetworkSettings"]["Networks"].as_object();
        networks.into_iter().flatten().any(|(name, settings)| {
            *name == endpoint.network
                || (!endpoint.network_id.is_empty()
                    && settings["NetworkID"].as_str() == Some(endpoint.network_id.as_str()))
        })
    };
    let additional = request.endpoints.iter().skip(1);
    additional.filter(|endpoint| !is_joined(endpoint)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::inspect::InspectSource;

    #[test]
    fn only_unconnected_additional_networks_are_missing() {
        let old = InspectSource::new(json!({
            "Id": "0123456789abcdef", "Config": {}, "HostConfig": { "NetworkMode": "a" },
            "NetworkSettings": { "Networks": {
                "b": { "NetworkID": "2", "IPAMConfig": { "IPv4Address": "10.0.0.2" } },
                "a": { "NetworkID": "1" },
                "c": { "NetworkID": "3" },
            } }
        }));
        let old = CreateRequest::from_source(&old);
        let connected_to = |networks: Value| json!({ "NetworkSettings": { "Networks": networks } });
        let names = |current: &Value| -> Vec<String> {
            let list = missing_endpoints(&old, current);
            list.iter()
                .map(|endpoint| endpoint.network.clone())
                .collect()
        };
        assert_eq!(names(&connected_to(json!({ "a": {} }))), ["b", "c"]);
        assert_eq!(names(&connected_to(json!({ "a": {}, "c": {} }))), ["b"]);
        // The network mode selects the first network, so that one is never connected here.
        assert_eq!(names(&connected_to(json!({ "b": {}, "c": {} }))), [""; 0]);
        assert_eq!(
            names(&connected_to(json!({ "x": { "NetworkID": "2" }, "c": {} }))),
            [""; 0]
        );
    }
}
