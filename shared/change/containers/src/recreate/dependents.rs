// SPDX-License-Identifier: Apache-2.0
//! Finds the containers whose references would break if a container were re-created.

use docker_client::{Engine, EngineError, if_exists};
use serde_json::Value;

use super::state::id_of;
use crate::inspect::InspectSource;
use crate::inspect::json::{pairs, text, texts};

/// Lists the containers that use this one's network, PID or IPC namespace or volumes, or that link
/// to it. Each entry names the kind of reference, as in `web (network)`.
pub async fn dependents(
    engine: &Engine,
    source: &InspectSource,
) -> Result<Vec<String>, EngineError> {
    let list = engine.all_containers().await?;
    let target_id = id_of(&source.container);
    let target_name = text(&source.container["Name"]).trim_start_matches('/');
    let mut descriptions = Vec::new();
    for id in list.iter().map(id_of) {
        // A container may have been removed after it was listed.
        if id != target_id
            && let Some(other) = if_exists(engine.inspect_container(id).await)?
            && let Some(kind) = reference_kind(&other, target_id, target_name)
        {
            let name = text(&other["Name"]).trim_start_matches('/');
            descriptions.push(format!("{name} ({kind})"));
        }
    }
    Ok(descriptions)
}

/// Returns the kind of reference that `other` has to the given container.
fn reference_kind(other: &Value, id: &str, name: &str) -> Option<&'static str> {
    let is_target = |word: &str| {
        let word = word.trim_start_matches('/');
        let is_short_or_full_id = word.len() >= 12 && id.starts_with(word);
        word == name || is_short_or_full_id
    };
    let host = &other["HostConfig"];
    for (key, kind) in [
        ("NetworkMode", "network"),
        ("PidMode", "pid namespace"),
        ("IpcMode", "ipc namespace"),
    ] {
        let owner = text(&host[key]).strip_prefix("container:");
        if owner.is_some_and(is_target) {
            return Some(kind);
        }
    }
    // The container comes before the colon, as in `web:ro` or `web:alias`.
    let names_target = |word: &str| word.split(':').next().is_some_and(is_target);
    if texts(&host["VolumesFrom"]).into_iter().any(names_target) {
        return Some("volumes");
    }
    let mut links = texts(&host["Links"]);
    for (_, endpoint) in pairs(&other["NetworkSettings"]["Networks"]) {
        links.extend(texts(&endpoint["Links"]));
    }
    links.into_iter().any(names_target).then_some("link")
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
