// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use containers::docker::{Engine, EngineError, ListFilter};
use serde_json::Value;

use super::names;
use node::CONTAINER_LABEL;

/// How often it is looked again whether anything came meanwhile: a call that was cut off may still
/// be carried out by the engine.
const PASSES: u32 = 20;
const PAUSE: Duration = Duration::from_millis(300);

/// How much was removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Removed {
    /// Containers.
    pub containers: usize,
    /// Networks.
    pub networks: usize,
    /// Volumes.
    pub volumes: usize,
}

impl Removed {
    /// All together.
    pub fn count(self) -> usize {
        self.containers + self.networks + self.volumes
    }
}

impl std::fmt::Display for Removed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let many = |count: usize, what: &str| {
            let s = if count == 1 { "" } else { "s" };
            format!("{count} {what}{s}")
        };
        write!(
            f,
            "{}, {}, {}",
            many(self.containers, "container"),
            many(self.networks, "network"),
            many(self.volumes, "volume")
        )
    }
}

/// Keeps the members of a rehearsal from coming back when the engine starts again.
///
/// # Errors
/// The engine does not do it.
pub async fn stay_down(engine: &Engine, id: &str) -> Result<(), EngineError> {
    let all = ListFilter {
        all: true,
        filters: vec![("label".to_owned(), names::label(id))],
    };
    for container in engine.list_containers(&all).await? {
        let container = container["Id"].as_str().unwrap_or_default();
        engine.set_restart_policy(container, "no", 0).await?;
    }
    Ok(())
}

/// Removes everything of one rehearsal from the engine, and nothing else.
///
/// # Errors
/// Something could not be removed.
pub async fn remove(engine: &Engine, id: &str) -> Result<Removed, EngineError> {
    let mut removed = Removed::default();
    let mut last = None;
    let mut empty = 0;
    for _ in 0..PASSES {
        match pass(engine, id).await {
            Ok(Removed {
                containers: 0,
                networks: 0,
                volumes: 0,
            }) => empty += 1,
            Ok(more) => {
                empty = 0;
                removed.containers += more.containers;
                removed.networks += more.networks;
                removed.volumes += more.volumes;
            }
            // Such as a volume that a container just begins to use.
            Err(error) => {
                empty = 0;
                last = Some(error);
            }
        }
        if empty == 2 {
            return Ok(removed);
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(last.unwrap_or_else(|| EngineError::BadAnswer {
        what: names::label(id),
        why: "some resources remain after repeated attempts".to_owned(),
    }))
}

async fn pass(engine: &Engine, id: &str) -> Result<Removed, EngineError> {
    let mut removed = Removed::default();
    for container in containers(engine, id).await? {
        match engine.remove_container(&container, true, true).await {
            Ok(()) | Err(EngineError::NotFound { .. }) => removed.containers += 1,
            Err(error) => return Err(error),
        }
    }
    let label = names::label(id);
    let name = |value: &Value| value["Name"].as_str().map(str::to_owned);
    for network in engine.networks_with(&label).await?.iter().filter_map(name) {
        engine.remove_network(&network).await?;
        removed.networks += 1;
    }
    for volume in engine.volumes_with(&label).await?.iter().filter_map(name) {
        engine.remove_volume(&volume).await?;
        removed.volumes += 1;
    }
    Ok(removed)
}

/// Ids of the members' containers, of those that the replacement set aside, and of its helpers.
async fn containers(engine: &Engine, id: &str) -> Result<Vec<String>, EngineError> {
    let all = ListFilter {
        all: true,
        filters: Vec::new(),
    };
    let listed = engine.list_containers(&all).await?;
    let ours = listed.iter().filter(|entry| is_of(entry, id));
    Ok(ours
        .filter_map(|entry| entry["Id"].as_str().map(str::to_owned))
        .collect())
}

/// Whether an entry of `GET /containers/json` is one of the rehearsal: by its label, or a helper by
/// the id of its replacement's run, in which the member's name is.
pub fn is_of(entry: &Value, id: &str) -> bool {
    let labels = &entry["Labels"];
    labels[names::LABEL].as_str() == Some(id)
        || labels[CONTAINER_LABEL]
            .as_str()
            .is_some_and(|run| run.contains(&format!("-{}", names::prefix(id))))
}

/// What a person types to do the same.
pub fn remove_by_hand(engine: &Engine, id: &str) -> Vec<String> {
    let docker = format!("docker -H {}", engine.host());
    let filter = format!("--filter label={}", names::label(id));
    vec![
        format!("{docker} rm -f -v $({docker} ps -aq {filter})"),
        format!("{docker} network rm $({docker} network ls -q {filter})"),
        format!("{docker} volume rm $({docker} volume ls -q {filter})"),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_what_is_of_this_rehearsal_is_taken() {
        let entry = |key: &str, value: &str| json!({ "Labels": { key: value } });
        for (entry, want) in [
            (entry(names::LABEL, "1125t100000p7"), true),
            (entry(names::LABEL, "1125t100000p77"), false),
            (
                entry(
                    CONTAINER_LABEL,
                    "20261125T100000Z-rehearsal-1125t100000p7-2-7",
                ),
                true,
            ),
            (entry(CONTAINER_LABEL, "20261125T100000Z-node-1-7"), false),
            (
                entry(
                    CONTAINER_LABEL,
                    "20261125T100000Z-rehearsal-1125t100000p77-2-7",
                ),
                false,
            ),
            (json!({ "Labels": null }), false),
        ] {
            assert_eq!(is_of(&entry, "1125t100000p7"), want, "{entry}");
        }
    }
}
