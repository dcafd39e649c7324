// SPDX-License-Identifier: Apache-2.0

//! Removes a rehearsal's disposable cluster from the Docker engine. `id` is the rehearsal's id.

use std::time::Duration;

use docker_client::{Engine, EngineError, ListFilter};
use serde_json::Value;

use super::names;
use member_manager::CONTAINER_LABEL;

/// Removal is repeated, because the engine may still complete an interrupted create call.
const MAX_PASSES: u32 = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Removed {
    pub containers: usize,
    pub networks: usize,
    pub volumes: usize,
}

impl Removed {
    pub fn count(self) -> usize {
        self.containers + self.networks + self.volumes
    }
}

impl std::fmt::Display for Removed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let counted = |count: usize, noun| base::human::pluralize(count as u64, noun);
        let containers = counted(self.containers, "container");
        let networks = counted(self.networks, "network");
        let volumes = counted(self.volumes, "volume");
        write!(f, "{containers}, {networks}, {volumes}")
    }
}

/// Disables the members' restart policies, so that an engine restart does not start them.
pub async fn disable_restarts(engine: &Engine, id: &str) -> Result<(), EngineError> {
    let all = ListFilter {
        all: true,
        filters: vec![("label".to_owned(), names::label(id))],
    };
    for container in engine.list_containers(&all).await? {
        let container = container["Id"].as_str().unwrap_or_default();
        engine
            .set_restart_policy(container, "no", /* maximum retries */ 0)
            .await?;
    }
    Ok(())
}

/// Removes the containers, networks and volumes of one rehearsal.
pub async fn remove(engine: &Engine, id: &str) -> Result<Removed, EngineError> {
    let mut removed = Removed::default();
    let mut last_error = None;
    let mut empty_passes = 0;
    for _ in 0..MAX_PASSES {
        match removal_pass(engine, id).await {
            Ok(in_this_pass) if in_this_pass.count() == 0 => empty_passes += 1,
            Ok(in_this_pass) => {
                empty_passes = 0;
                removed.containers += in_this_pass.containers;
                removed.networks += in_this_pass.networks;
                removed.volumes += in_this_pass.volumes;
            }
            // For example, a new container has just mounted a volume.
            Err(error) => {
                empty_passes = 0;
                last_error = Some(error);
            }
        }
        // A second empty pass confirms that no resource appeared late.
        if empty_passes == 2 {
            return Ok(removed);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(last_error.unwrap_or_else(|| EngineError::InvalidResponse {
        what: names::label(id),
        why: "some resources remain after repeated attempts".to_owned(),
    }))
}

/// Removes what exists now. Containers go first, because they use the networks and volumes.
async fn removal_pass(engine: &Engine, id: &str) -> Result<Removed, EngineError> {
    let mut removed = Removed::default();
    // This includes replaced containers, and the helpers that an operation starts to work on a member's files.
    let listed = engine.all_containers().await?;
    let matching = listed.iter().filter(|entry| belongs_to(entry, id));
    for container in matching.filter_map(|entry| entry["Id"].as_str()) {
        let (volumes, force) = (true, true);
        match engine.remove_container(container, volumes, force).await {
            Ok(()) | Err(EngineError::NotFound { .. }) => removed.containers += 1,
            Err(error) => return Err(error),
        }
    }
    let label = names::label(id);
    let name = |value: &Value| value["Name"].as_str().map(str::to_owned);
    let networks = engine.networks_with_label(&label).await?;
    for network in networks.iter().filter_map(name) {
        engine.remove_network(&network).await?;
        removed.networks += 1;
    }
    let volumes = engine.volumes_with_label(&label).await?;
    for volume in volumes.iter().filter_map(name) {
        engine.remove_volume(&volume).await?;
        removed.volumes += 1;
    }
    Ok(removed)
}

/// Whether a listed container belongs to the rehearsal. A helper container lacks the rehearsal's label. Its
/// `CONTAINER_LABEL` holds the id of the operation's run, and that id contains the member's name.
pub fn belongs_to(entry: &Value, id: &str) -> bool {
    let labels = &entry["Labels"];
    labels[names::LABEL].as_str() == Some(id)
        || labels[CONTAINER_LABEL]
            .as_str()
            .is_some_and(|run| run.contains(&format!("-{}", names::prefix(id))))
}

pub fn removal_commands(engine: &Engine, id: &str) -> Vec<String> {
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
    fn only_this_rehearsals_containers_match() {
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
            assert_eq!(belongs_to(&entry, "1125t100000p7"), want, "{entry}");
        }
    }
}
