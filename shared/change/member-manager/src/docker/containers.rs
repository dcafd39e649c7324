// SPDX-License-Identifier: Apache-2.0

//! Finds the Docker containers that belong to one member: the current one, old ones that a
//! replacement set aside under another name, and the helper that holds the database lock.

use docker_client::{Engine, EngineError, if_exists};
use machine::container::names as helper_names;
use serde_json::Value;

use super::names;

const CONCURRENT_INSPECTS: usize = 8;

/// One member's containers. *Inspect data* is the JSON that `docker inspect` prints.
#[derive(Clone, Debug, Default)]
pub struct MemberContainers {
    /// Inspect data of the container that has the member's name.
    pub current: Option<Value>,
    /// Inspect data of the container that was set aside last.
    pub newest_set_aside: Option<Value>,
    pub newest_set_aside_name: Option<String>,
    pub set_aside_names: Vec<String>,
    /// The ID of the running container that holds the database lock.
    pub lock_holder: Option<String>,
    /// The ID of a lock holder that has exited.
    pub exited_lock_holder: Option<String>,
    /// Names of other containers that refer to the current one, and how.
    pub dependents: Vec<String>,
}

impl MemberContainers {
    /// The container to copy: the current one or, if it was renamed and not yet replaced, the newest old one.
    pub fn template(&self) -> Option<&Value> {
        self.current.as_ref().or(self.newest_set_aside.as_ref())
    }
}

/// Finds the member's containers. With `with_references`, it also inspects all others for references to
/// the current one.
pub async fn find(
    engine: &Engine,
    name: &str,
    with_references: bool,
) -> Result<MemberContainers, EngineError> {
    let all = engine.all_containers().await?;
    let mut containers = MemberContainers::default();
    let mut others = Vec::new();
    for listed in &all {
        let id = listed["Id"].as_str().unwrap_or_default().to_owned();
        let listed_names = strings(&listed["Names"])
            .map(|name| name.trim_start_matches('/'))
            // `/other/alias` is a link's name, not a container's.
            .filter(|name| !name.contains('/'));
        for listed_name in listed_names {
            if listed_name == name {
                containers.current = inspect(engine, &id).await?;
            } else if listed_name == helper_names::lock_holder_name(name) {
                if listed["State"].as_str() == Some("running") {
                    containers.lock_holder = Some(id.clone());
                } else {
                    containers.exited_lock_holder = Some(id.clone());
                }
            } else if names::is_set_aside_name(listed_name, name) {
                containers.set_aside_names.push(listed_name.to_owned());
            } else if listed["Labels"][helper_names::LABEL].is_null() {
                // Without the label, it is not one of this tool's helper containers.
                others.push((listed_name.to_owned(), id.clone()));
            }
        }
    }
    // The names contain a timestamp, so the greatest is the newest.
    if let Some(newest_name) = containers.set_aside_names.iter().max().cloned() {
        containers.newest_set_aside = inspect(engine, &newest_name).await?;
        containers.newest_set_aside_name = Some(newest_name);
    }
    if with_references && let Some(current) = &containers.current {
        let id = current["Id"].as_str().unwrap_or_default();
        // A Kubernetes node has dozens of containers, and each costs a round trip.
        for batch in others.chunks(CONCURRENT_INSPECTS) {
            let requests = batch.iter().map(|(_, other_id)| inspect(engine, other_id));
            let inspects = futures_util::future::try_join_all(requests).await?;
            for ((other, _), inspect) in batch.iter().zip(inspects) {
                let Some(inspect) = inspect else { continue };
                if let Some(usage) = reference_kind(&inspect, name, id) {
                    containers.dependents.push(format!("\"{other}\" ({usage})"));
                }
            }
        }
    }
    Ok(containers)
}

/// Iterates over the strings of a JSON array, which may be missing.
pub(super) fn strings(array: &Value) -> impl Iterator<Item = &str> {
    let items = array.as_array().into_iter().flatten();
    items.filter_map(Value::as_str)
}

/// Inspects a container. Returns `None` if it was removed after it was listed.
async fn inspect(engine: &Engine, id: &str) -> Result<Option<Value>, EngineError> {
    if_exists(engine.inspect_container(id).await)
}

/// How `other` refers to the container with this name or ID.
fn reference_kind(other: &Value, name: &str, id: &str) -> Option<&'static str> {
    let host = &other["HostConfig"];
    // A reference looks like `etcd`, `etcd:ro` or `/etcd:/web/db`.
    let is_target = |value: &str| {
        let before_colon = value.split(':').next().unwrap_or_default();
        let value = before_colon.trim_start_matches('/');
        // Docker's short IDs have 12 digits.
        value == name || (value.len() >= 12 && id.starts_with(value))
    };
    for (key, how) in [
        ("NetworkMode", "its network"),
        ("PidMode", "its processes"),
        ("IpcMode", "its shared memory"),
    ] {
        let mode = host[key].as_str().unwrap_or_default();
        if mode.strip_prefix("container:").is_some_and(is_target) {
            return Some(how);
        }
    }
    for (key, how) in [("VolumesFrom", "its volumes"), ("Links", "a link")] {
        if strings(&host[key]).any(is_target) {
            return Some(how);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn references_by_name_and_id_are_seen() {
        let id = "0123456789abcdef0123";
        let cases = [
            (
                json!({ "NetworkMode": format!("container:{id}") }),
                Some("its network"),
            ),
            (
                json!({ "PidMode": "container:etcd" }),
                Some("its processes"),
            ),
            (json!({ "VolumesFrom": ["etcd:ro"] }), Some("its volumes")),
            (json!({ "Links": ["/etcd:/web/db"] }), Some("a link")),
            (
                json!({ "NetworkMode": "host", "VolumesFrom": ["service-sidekick"] }),
                None,
            ),
        ];
        for (host, want) in cases {
            let other = json!({ "HostConfig": host });
            assert_eq!(reference_kind(&other, "etcd", id), want, "{other}");
        }
    }
}
