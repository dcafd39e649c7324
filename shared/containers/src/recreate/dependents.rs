// SPDX-License-Identifier: Apache-2.0
//! Finds the containers whose references would break if a container were re-created.

use docker_client::{Engine, EngineError};
use serde_json::Value;

use crate::inspect::InspectSource;

/// Lists the containers that use this one's network, PID or IPC namespace or volumes, or that link
/// to it. Each entry names the kind of reference, as in `web (network)`.
pub async fn dependents(
    engine: &Engine,
    source: &InspectSource,
) -> Result<Vec<String>, EngineError> {
    let list = engine.all_containers().await?;
    let target_id = text(&source.container, "/Id");
    let target_name = text(&source.container, "/Name").trim_start_matches('/');
    let mut descriptions = Vec::new();
    for other in &list {
        let id = text(other, "/Id");
        if id == target_id {
            continue;
        }
        let other = match engine.inspect_container(id).await {
            Ok(other) => other,
            // The container was removed after it was listed.
            Err(EngineError::NotFound { .. }) => continue,
            Err(error) => return Err(error),
        };
        if let Some(kind) = reference_kind(&other, target_id, target_name) {
            descriptions.push(format!(
                "{} ({kind})",
                text(&other, "/Name").trim_start_matches('/')
            ));
        }
    }
    Ok(descriptions)
}

fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value
        .pointer(pointer)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

/// Returns the kind of reference that `other` has to the given container.
fn reference_kind(other: &Value, id: &str, name: &str) -> Option<&'static str> {
    let is_target = |word: &str| {
        let word = word.trim_start_matches('/');
        let is_short_or_full_id = word.len() >= 12 && id.starts_with(word);
        word == name || is_short_or_full_id
    };
    for (pointer, kind) in [
        ("/HostConfig/NetworkMode", "network"),
        ("/HostConfig/PidMode", "pid namespace"),
        ("/HostConfig/IpcMode", "ipc namespace"),
    ] {
        if text(other, pointer)
            .strip_prefix("container:")
            .is_some_and(is_target)
        {
            return Some(kind);
        }
    }
    let words = |value: Option<&Value>| -> Vec<String> {
        let list = value.and_then(Value::as_array).into_iter().flatten();
        list.filter_map(Value::as_str).map(str::to_owned).collect()
    };
    // The container comes before the colon, as in `web:ro` or `web:alias`.
    let names_target = |word: &String| word.split(':').next().is_some_and(is_target);
    if words(other.pointer("/HostConfig/VolumesFrom"))
        .iter()
        .any(names_target)
    {
        return Some("volumes");
    }
    let networks = other
        .pointer("/NetworkSettings/Networks")
        .and_then(Value::as_object);
    let mut links = networks
        .into_iter()
        .flatten()
        .flat_map(|(_, endpoint)| words(endpoint.get("Links")))
        .chain(words(other.pointer("/HostConfig/Links")));
    links.any(|link| names_target(&link)).then_some("link")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::reference_kind;

    #[test]
    fn every_kind_of_reference_is_detected() {
        let id = "0123456789abcdef";
        let host = |host| json!({ "HostConfig": host });
        for (other, kind) in [
            (
                host(json!({"NetworkMode": "container:0123456789abcdef"})),
                Some("network"),
            ),
            (
                host(json!({"PidMode": "container:web"})),
                Some("pid namespace"),
            ),
            (
                host(json!({"IpcMode": "container:0123456789ab"})),
                Some("ipc namespace"),
            ),
            (host(json!({"VolumesFrom": ["web:ro"]})), Some("volumes")),
            (host(json!({"Links": ["/web:/other/alias"]})), Some("link")),
            (
                json!({"NetworkSettings": {"Networks": {"n": {"Links": ["web:a"]}}}}),
                Some("link"),
            ),
            (
                host(json!({"NetworkMode": "container:webb", "Links": null})),
                None,
            ),
        ] {
            assert_eq!(reference_kind(&other, id, "web"), kind, "{other}");
        }
    }
}
