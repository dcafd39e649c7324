// SPDX-License-Identifier: Apache-2.0
//! The checks that `--recreate` makes when an earlier run of it was interrupted.

use base::error::ShownError;
use docker_client::{Engine, EngineError, if_exists};

use super::names::{parse_temporary_old_name, temporary_new_name};
use super::recover::{Leftover, leftovers};
use super::state::id_of;
use crate::inspect::json::text;
use crate::inspect::{Changes, InspectError, InspectSource, change_source};

/// Returns whether an interrupted run, whose new container was kept, already applied `changes`. It detects
/// only the changes that would fail if repeated: a rename, and the removal of a setting.
pub async fn is_already_applied(
    engine: &Engine,
    name: &str,
    changes: &Changes,
) -> Result<bool, ShownError> {
    let Some(inspected) = if_exists(engine.inspect_named(name).await)? else {
        return Ok(changes.name.is_some());
    };
    let mut source = InspectSource::fetch(engine, id_of(&inspected)).await?;
    let changed = change_source(&mut source, changes);
    Ok(matches!(changed, Err(InspectError::NoMatch { .. })))
}

/// Returns a container's original name, even if an interrupted run renamed it.
pub async fn original_name(engine: &Engine, container: &str) -> Result<String, ShownError> {
    // If an interrupted run left containers for this name, it is the original name. Check this
    // before inspecting: the engine reads an unknown name such as `db` as an ID prefix, which could
    // match another container.
    if !leftovers(engine, container).await?.is_empty() {
        return Ok(container.to_owned());
    }
    let inspected = engine.inspect_container(container).await?;
    let name = text(&inspected["Name"]).trim_start_matches('/');
    Ok(parse_temporary_old_name(name).map_or_else(|| name.to_owned(), |old| old.name))
}

/// Refuses to continue if only an unstarted replacement still holds the container's volumes. This
/// happens when a power failure removes a container with `--rm` before a run has copied it.
pub async fn refuse_last_copy(
    engine: &Engine,
    name: &str,
    leftover_containers: &[Leftover],
) -> Result<(), ShownError> {
    // Old containers come first in the list, so this matches only if no old container is left.
    let Some(Leftover::UnstartedNew(new_name)) = leftover_containers.first() else {
        return Ok(());
    };
    let new_name = temporary_new_name(new_name);
    match engine.inspect_named(name).await {
        Ok(_) => Ok(()),
        Err(EngineError::NotFound { .. }) => Err(ShownError::refused(format!(
            "\"{name}\" no longer exists, and the replacement from an earlier run was never started: \"{new_name}\""
        ))
        .with_hint(format!(
            "inspect it with `docker-inspect-run {new_name}`; to use it, run `docker rename {new_name} \
             {name}` and `docker start {name}`"
        ))),
        Err(error) => Err(error.into()),
    }
}
