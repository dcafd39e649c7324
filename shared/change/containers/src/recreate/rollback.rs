// SPDX-License-Identifier: Apache-2.0
//! Restores the old container after a failed or interrupted re-creation.
//!
//! A *run* is one re-creation. It gives the old container a temporary name that records its original
//! state, and `record` is that name in parsed form. A container with `--rm` disappears when it stops, so
//! the run creates a stopped *copy* under that name, from which the *original* can be created again.

use std::time::Duration;

use docker_client::{ApiVersion, Engine, EngineError, if_exists};
use serde_json::json;

use super::names::{AUTO_REMOVE, OldContainerName, temporary_old_name};
use super::operations::{connect_missing_networks, create, ensure_restart_policy, remove_stopped};
use super::retry::{is_transient, retry_transient};
use super::state::{RunState, id_of, run_state};
use super::{Plan, RecreateError};
use crate::inspect::{CreateRequest, InspectSource};

/// Restores the old container. Every step checks the current state and can be repeated, so this
/// works wherever the re-creation stopped.
///
/// `plan` is `Some` only if a run undoes its own work. Nobody else has then used the new container. `plan`
/// also has the settings of a container with `--rm`, which an engine restart can remove before it is copied.
pub(super) async fn rollback(
    engine: &Engine,
    record: &OldContainerName,
    plan: Option<&Plan>,
) -> Result<(), RecreateError> {
    let original = plan.and_then(|plan| plan.auto_removed.as_ref());
    let restore = async || -> Result<(), EngineError> {
        match plan {
            Some(plan) => remove_new(engine, record, plan.fresh_volumes).await?,
            // Remove an earlier run's new container only if it never ran, because it may otherwise hold data.
            None => {
                if let Some(new) = if_exists(engine.inspect_container(&record.new_id).await)?
                    && run_state(&new) == RunState::Unused
                {
                    // The engine refuses if someone has just started the container.
                    if_exists(remove_stopped(engine, &record.new_id).await)?;
                }
            }
        }
        if record.policy == AUTO_REMOVE {
            let request = original.map(|original| &original.request);
            return restore_auto_removed(engine, record, request).await;
        }
        let id = restore_name_and_policy(engine, record).await?;
        if record.was_running {
            // A stop request from the interrupted re-creation can still take effect after the first start. If the
            // container never stays up, it exits by itself, as it did before the run.
            for _ in 0..START_ATTEMPTS {
                engine.start_container(&id).await?;
                tokio::time::sleep(MIN_UPTIME).await;
                if run_state(&engine.inspect_container(&id).await?) == RunState::Running {
                    break;
                }
            }
        }
        Ok(())
    };
    retry_with_backoff(restore)
        .await
        .map_err(|error| RecreateError::RollbackFailed {
            name: record.name.clone(),
            old: temporary_old_name(record),
            create_command: original.map(|original| original.command.clone()),
            source: Box::new(error),
        })
}

/// Restores the old container's restart policy and name, and returns its ID.
async fn restore_name_and_policy(
    engine: &Engine,
    record: &OldContainerName,
) -> Result<String, EngineError> {
    let temporary_name = temporary_old_name(record);
    let Some(existing) = if_exists(engine.inspect_container(&temporary_name).await)? else {
        // The container was never renamed, or has already been renamed back.
        let existing = engine.inspect_named(&record.name).await?;
        return Ok(id_of(&existing).to_owned());
    };
    // Restore the policy first, because only the temporary name records it.
    ensure_restart_policy(engine, &existing, (&record.policy, record.retries)).await?;
    engine
        .rename_container(&temporary_name, &record.name)
        .await?;
    Ok(id_of(&existing).to_owned())
}

/// Restores a container with `--rm` that an engine restart removed before the run changed it.
pub(super) async fn restore_after_engine_restart(
    engine: &Engine,
    name: &str,
    original: &CreateRequest,
) -> Result<(), EngineError> {
    retry_with_backoff(async || {
        let id = match if_exists(engine.inspect_named(name).await)? {
            Some(existing) => id_of(&existing).to_owned(),
            None => create_original(engine, name, original).await?,
        };
        engine.start_container(&id).await
    })
    .await
}

/// Tries up to five times, because the new container's ports and addresses may be released late.
async fn retry_with_backoff(
    mut work: impl AsyncFnMut() -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    for delay_millis in [500, 1000, 2000, 4000] {
        if retry_transient(&mut work).await.is_ok() {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(delay_millis)).await;
    }
    retry_transient(&mut work).await
}

/// How long a container that was started must run to count as running.
const MIN_UPTIME: Duration = Duration::from_millis(600);
const START_ATTEMPTS: u32 = 8;

/// Creates a container with `--rm` again after the engine has removed it, and returns its ID.
async fn create_original(
    engine: &Engine,
    name: &str,
    request: &CreateRequest,
) -> Result<String, EngineError> {
    let accepts_all_networks = engine.api_version().await? >= ApiVersion::new(1, 44);
    let created = create(engine, name, request, accepts_all_networks).await?;
    Ok(created.id)
}

/// Removes the new container that this run created, whatever its state. Its anonymous volumes are removed
/// only if they are its own (`fresh_volumes`).
async fn remove_new(
    engine: &Engine,
    record: &OldContainerName,
    fresh_volumes: bool,
) -> Result<(), EngineError> {
    let new_id = &record.new_id;
    let new = if_exists(engine.inspect_container(new_id).await)?;
    // It may be writing to the old volumes, so try a graceful stop before the forced removal.
    if new.is_some_and(|new| run_state(&new) == RunState::Running)
        && let Err(error) = engine.stop_container(new_id, /* grace */ None).await
        && is_transient(&error)
    {
        return Err(error);
    }
    let (volumes, force) = (fresh_volumes, true);
    match engine.remove_container(new_id, volumes, force).await {
        // A container with --rm may already be removing itself.
        Ok(()) | Err(EngineError::NotFound { .. } | EngineError::InConflict { .. }) => {}
        Err(error) => return Err(error),
    }
    // Wait about ten seconds for the removal to finish.
    for _ in 0..100 {
        match if_exists(engine.inspect_container(&record.new_id).await)? {
            None => return Ok(()),
            Some(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
    let message = format!("the new container {} cannot be removed", record.new_id);
    Err(EngineError::InConflict { message })
}

/// Restores a container with `--rm` from its `original` request, or else from its stopped copy.
async fn restore_auto_removed(
    engine: &Engine,
    record: &OldContainerName,
    original: Option<&CreateRequest>,
) -> Result<(), EngineError> {
    let copy_name = temporary_old_name(record);
    let existing = if_exists(engine.inspect_named(&record.name).await)?;
    // `existing` is the original, or comes from an earlier attempt at this rollback.
    let request = match (&existing, original) {
        // A container that has run is complete. One that never ran may lack networks from its request.
        (Some(existing), _) if run_state(existing) != RunState::Unused => None,
        (_, Some(original)) => Some(original.clone()),
        (_, None) => request_from_copy(engine, &copy_name).await?,
    };
    let id = match (&existing, &request) {
        (Some(existing), None) => id_of(existing).to_owned(),
        (Some(existing), Some(request)) => {
            connect_missing_networks(engine, id_of(existing), request).await?;
            id_of(existing).to_owned()
        }
        (None, Some(request)) => create_original(engine, &record.name, request).await?,
        // Neither the container nor its copy exists, so an earlier rollback finished.
        (None, None) => return Ok(()),
    };
    if record.was_running {
        engine.start_container(&id).await?;
        tokio::time::sleep(MIN_UPTIME).await;
        match engine.inspect_container(&id).await {
            // The copy is removed below only if the restored container stays up.
            Ok(current) if run_state(&current) == RunState::Running => {}
            Ok(_) => return Ok(()),
            // The container that was created from `request` exited and removed itself, so the copy is kept.
            Err(EngineError::NotFound { .. }) if request.is_some() => return Ok(()),
            // The original may have been stopping, which removes it. The caller's retry re-creates it.
            Err(error) => return Err(error),
        }
    }
    // Do not force the removal, in case someone has started the copy.
    if_exists(remove_stopped(engine, &copy_name).await).map(drop)
}

/// Derives the original request of a container with `--rm` from its copy, if the copy exists.
async fn request_from_copy(
    engine: &Engine,
    copy: &str,
) -> Result<Option<CreateRequest>, EngineError> {
    let Some(source) = if_exists(InspectSource::fetch(engine, copy).await)? else {
        return Ok(None);
    };
    let mut request = CreateRequest::from_source(&source);
    request
        .host_config
        .insert("AutoRemove".to_owned(), json!(true));
    Ok(Some(request))
}
