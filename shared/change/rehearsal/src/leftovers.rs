// SPDX-License-Identifier: Apache-2.0
//! Finds the rehearsals whose resources have not been removed.

use std::collections::BTreeSet;
use std::path::Path;

use docker_client::{Engine, EngineError, ListFilter};
use serde_json::Value;

use super::directory::{self, Status};
use super::names;

/// The ids of other rehearsals on an engine, by state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leftovers {
    /// The rehearsals whose process ended without cleaning up.
    pub ended: Vec<String>,
    /// The rehearsals whose cluster the user chose to keep.
    pub kept: Vec<String>,
    /// The rehearsals that someone else started, which may still be running.
    pub unknown: Vec<String>,
}

/// Finds other rehearsals on the engine and in this user's state directory.
pub async fn leftovers(engine: &Engine, rehearsals_dir: &Path) -> Result<Leftovers, EngineError> {
    let mut ids = BTreeSet::from_iter(directory::ids_on_engine(rehearsals_dir, engine.host()));
    let id_in = |labels: &Value| labels[names::LABEL].as_str().map(str::to_owned);
    let filter = ListFilter {
        all: true,
        filters: vec![("label".to_owned(), names::LABEL.to_owned())],
    };
    let mut labelled = engine.list_containers(&filter).await?;
    labelled.extend(engine.networks_with_label(names::LABEL).await?);
    labelled.extend(engine.volumes_with_label(names::LABEL).await?);
    ids.extend(labelled.iter().filter_map(|entry| id_in(&entry["Labels"])));
    let mut leftovers = Leftovers::default();
    for id in ids {
        match directory::status(rehearsals_dir, &id) {
            Status::Running => {}
            Status::Kept => leftovers.kept.push(id),
            Status::LeftOver => leftovers.ended.push(id),
            Status::Unknown => leftovers.unknown.push(id),
        }
    }
    Ok(leftovers)
}
