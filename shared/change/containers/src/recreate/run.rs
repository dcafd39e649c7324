// SPDX-License-Identifier: Apache-2.0
//! Replaces a container with a new one, in the steps that the [parent module](super) lists. There is no
//! journal: `record`, the old container's original state, is stored in that container's temporary name.

use std::time::Duration;

use base::stamp::stamp;
use docker_client::{CreatedContainer, Engine, EngineError, if_exists};
use jiff::Timestamp;
use serde_json::json;

use super::names::{
    AUTO_REMOVE, NewContainerName, OldContainerName, SHORT_ID_LEN, final_old_name,
    temporary_new_name, temporary_old_name,
};
use super::operations::{create, is_auto_restart, remove_stopped};
use super::plan::without_restart;
use super::readiness::wait_until_ready;
use super::recover::remove_orphans;
use super::retry::{is_transient, retry_transient};
use super::rollback::{restore_after_engine_restart, rollback};
use super::{Cancellation, FilesOutsideVolumes, Plan, RecreateError};
use crate::inspect::{InspectSource, differing_fields};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recreated {
    /// The ID of the new container.
    pub id: String,
    /// The name of the old container, or `None` if it was removed.
    pub old: Option<String>,
    pub warnings: Vec<String>,
}

/// A reason to roll back. It becomes a [`RecreateError`] once the old container is restored.
enum StepError {
    Cancelled,
    Engine(&'static str, EngineError),
    NotReady(String),
    Mismatch(String),
    Files(FilesOutsideVolumes),
}

fn failed_at(step_name: &'static str) -> impl FnOnce(EngineError) -> StepError {
    move |error| StepError::Engine(step_name, error)
}

fn check_cancelled(cancellation: &Cancellation) -> Result<(), StepError> {
    if cancellation.is_cancelled() {
        return Err(StepError::Cancelled);
    }
    Ok(())
}

/// The caller has looked before it asked the user. The container has run since, and can write as it stops.
async fn check_no_files(engine: &Engine, plan: &Plan) -> Result<(), StepError> {
    if plan.discard_files {
        return Ok(());
    }
    match FilesOutsideVolumes::find(engine, &plan.old_id).await {
        Ok(None) => Ok(()),
        Ok(Some(files)) => Err(StepError::Files(files)),
        Err(error) => Err(StepError::Engine(
            "listing the old container's files",
            error,
        )),
    }
}

/// Re-creates a container, and restores the old one after a failure or cancellation. Calls `progress`
/// with a progress line before each step.
pub async fn recreate(
    engine: &Engine,
    plan: &Plan,
    progress: &dyn Fn(&str),
    cancellation: &Cancellation,
) -> Result<Recreated, RecreateError> {
    let step_error = |step: &str, source| RecreateError::Step {
        step: step.to_owned(),
        name: plan.name.clone(),
        source: Box::new(source),
    };
    check_name_is_free(engine, plan).await?;
    check_policy_can_be_set(engine, plan).await?;
    // Create first, so that a missing image or invalid option fails before anything has changed.
    progress(&format!("creating the new container for \"{}\"", plan.name));
    let (time, new) = match create_new_container(engine, plan).await {
        Ok(created) => created,
        Err(error) => {
            // The engine may have restarted, which removes a container with --rm.
            if let Some(original) = plan.auto_removed.as_ref().filter(|_| is_transient(&error)) {
                let restored =
                    restore_after_engine_restart(engine, &plan.name, &original.request).await;
                restored.map_err(|error| RecreateError::Lost {
                    name: plan.name.clone(),
                    create_command: original.command.clone(),
                    source: Box::new(error),
                })?;
            }
            return Err(step_error("creating the new container", error));
        }
    };
    let (old_policy, old_retries) = &plan.old_policy;
    // For a container with `--rm`, the name stores a marker in place of the restart policy.
    let policy = if plan.auto_removed.is_some() {
        AUTO_REMOVE
    } else {
        old_policy.as_str()
    };
    let record = OldContainerName {
        name: plan.name.clone(),
        time,
        policy: policy.to_owned(),
        retries: *old_retries,
        was_running: plan.was_running,
        new_id: new.id.chars().take(SHORT_ID_LEN).collect(),
        machine_id: plan.machine_id.clone(),
    };
    let failure = match swap_containers(engine, plan, &record, progress, cancellation).await {
        Ok(()) => return finish(engine, plan, &record, new.id, new.warnings, progress).await,
        Err(failure) => failure,
    };
    progress(&format!("restoring \"{}\"", plan.name));
    rollback(engine, &record, Some(plan)).await?;
    let name = plan.name.clone();
    Err(match failure {
        StepError::Cancelled => RecreateError::Interrupted { name },
        StepError::Engine(step_name, error) => step_error(step_name, error),
        StepError::NotReady(why) => RecreateError::NotReady { name, why },
        StepError::Mismatch(why) => RecreateError::Mismatch { name, why },
        StepError::Files(files) => files.refusal(&name),
    })
}

async fn check_name_is_free(engine: &Engine, plan: &Plan) -> Result<(), RecreateError> {
    let wanted = &plan.request.name;
    if *wanted == plan.name {
        return Ok(());
    }
    if if_exists(engine.inspect_named(wanted).await)?.is_none() {
        return Ok(());
    }
    Err(RecreateError::Refused {
        name: plan.name.clone(),
        why: format!("a container \"{wanted}\" already exists"),
        hint: "choose another `--name`".to_owned(),
    })
}

/// Refuses if setting the current restart policy again shows that the engine cannot change it (Podman 4).
/// With its policy still active, the old container could restart alongside the new one.
async fn check_policy_can_be_set(engine: &Engine, plan: &Plan) -> Result<(), RecreateError> {
    let (policy, retries) = &plan.old_policy;
    if !plan.podman || !is_auto_restart(policy) {
        return Ok(());
    }
    // Check that the container exists, so that "not found" below can only mean the API route.
    engine.inspect_container(&plan.old_id).await?;
    match engine
        .set_restart_policy(&plan.old_id, policy, *retries)
        .await
    {
        Ok(()) => Ok(()),
        // Podman returns these for an unknown API route.
        Err(EngineError::NotFound { .. } | EngineError::NotAnEngine { .. }) => {
            let name = &plan.name;
            Err(RecreateError::Refused {
                why: format!(
                    "this podman version cannot change its restart policy \"{policy}\", so the \
                     old container could restart alongside the new one"
                ),
                hint: format!(
                    "use podman 5, or print the command with `docker-inspect-run {name}`, remove \
                     the container and run that command"
                ),
                name: name.clone(),
            })
        }
        Err(error) => Err(error.into()),
    }
}

const CREATE_ATTEMPTS: u32 = 4;
/// Just over one second, which is the resolution of the timestamp in a name.
const NEXT_STAMP_DELAY: Duration = Duration::from_millis(1100);

/// Creates the new container under a temporary name, and returns the timestamp in that name.
/// Retries with a later timestamp if an earlier re-creation used the same second.
async fn create_new_container(
    engine: &Engine,
    plan: &Plan,
) -> Result<(String, CreatedContainer), EngineError> {
    let request = without_restart(&plan.request);
    let mut attempt = 0;
    loop {
        let time = stamp(Timestamp::now());
        let temporary_name = temporary_new_name(&NewContainerName {
            name: plan.name.clone(),
            time: time.clone(),
            machine_id: plan.machine_id.clone(),
        });
        attempt += 1;
        let final_name = final_old_name(&plan.name, &time);
        let is_final_name_taken = engine.inspect_container(&final_name).await.is_ok();
        if is_final_name_taken && attempt < CREATE_ATTEMPTS {
            tokio::time::sleep(NEXT_STAMP_DELAY).await;
            continue;
        }
        match create(engine, &temporary_name, &request, plan.all_networks).await {
            Ok(new) => return Ok((time, new)),
            Err(EngineError::InConflict { .. }) if attempt < CREATE_ATTEMPTS => {
                tokio::time::sleep(NEXT_STAMP_DELAY).await;
            }
            Err(error) => {
                // The failed creation may have left a container. Only the original error is reported.
                let _ = remove_stopped(engine, &temporary_name).await;
                return Err(error);
            }
        }
    }
}

const RENAME_ATTEMPTS: u32 = 10;

/// Renames the old container. This normally precedes every other change to it, because the new name
/// records its original state.
///
/// Docker 20.10 cannot rename a container that is waiting to restart, because it looks for the
/// previous network sandbox (moby `daemon/rename.go`). Such a container is stopped first.
async fn rename_old(engine: &Engine, id: &str, name: &str) -> Result<(), EngineError> {
    for _ in 0..RENAME_ATTEMPTS {
        let error = match engine.rename_container(id, name).await {
            Err(error) if !matches!(error, EngineError::InConflict { .. }) => error,
            result => return result,
        };
        let inspected = engine.inspect_container(id).await?;
        // That bug explains neither a connection error nor the failure of a container that never restarted.
        let never_restarted = inspected.get("RestartCount") == Some(&json!(0));
        if inspected["State"]["Restarting"] == true {
            engine.stop_container(id, /* grace */ None).await?;
        } else if is_transient(&error) || never_restarted {
            return Err(error);
        }
        // The container is now stopped or has restarted, so try again.
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    engine.rename_container(id, name).await
}

/// Replaces the old container with the unstarted new one, and checks that it matches the request.
async fn swap_containers(
    engine: &Engine,
    plan: &Plan,
    record: &OldContainerName,
    progress: &dyn Fn(&str),
    cancellation: &Cancellation,
) -> Result<(), StepError> {
    retire_old_container(engine, plan, record, progress, cancellation).await?;
    check_cancelled(cancellation)?;
    let renamed = engine
        .rename_container(&record.new_id, &plan.request.name)
        .await;
    renamed.map_err(failed_at("renaming the new container"))?;
    if plan.start {
        progress("starting the new container");
        let started = engine.start_container(&record.new_id).await;
        started.map_err(failed_at("starting the new container"))?;
        check_cancelled(cancellation)?;
        progress("waiting for it to stay up or become healthy");
        let readiness = tokio::select! {
            biased;
            () = cancellation.cancelled() => return Err(StepError::Cancelled),
            readiness = wait_until_ready(engine, &record.new_id, plan.min_uptime, plan.health_timeout) => readiness,
        };
        if let Some(why) = readiness.map_err(failed_at("watching the new container"))? {
            return Err(StepError::NotReady(why));
        }
    }
    let (policy, retries) = plan.new_policy();
    if is_auto_restart(policy) {
        let updated = engine
            .set_restart_policy(&record.new_id, policy, retries)
            .await;
        updated.map_err(failed_at("setting the new container's restart policy"))?;
    }
    let source = InspectSource::fetch(engine, &record.new_id)
        .await
        .map_err(failed_at("reading the new container"))?;
    check_cancelled(cancellation)?;
    let fields = differing_fields(&plan.request, &source);
    if fields.is_empty() {
        Ok(())
    } else {
        Err(StepError::Mismatch(fields.join("; ")))
    }
}

/// Renames the old container (or copies it, with `--rm`), disables its restarts and stops it.
async fn retire_old_container(
    engine: &Engine,
    plan: &Plan,
    record: &OldContainerName,
    progress: &dyn Fn(&str),
    cancellation: &Cancellation,
) -> Result<(), StepError> {
    let temporary_name = temporary_old_name(record);
    let (old_policy, _) = &plan.old_policy;
    let mut may_still_restart = false;
    if let Some(original) = &plan.auto_removed {
        progress("keeping a copy of the old container, which Docker removes when it stops");
        let mut copy = without_restart(&original.request);
        copy.host_config
            .insert("AutoRemove".to_owned(), json!(false));
        let created = create(engine, &temporary_name, &copy, plan.all_networks).await;
        created.map_err(failed_at("copying the old container"))?;
        // Its files go when it stops.
        check_no_files(engine, plan).await?;
    } else {
        let renamed = rename_old(engine, &plan.old_id, &temporary_name).await;
        renamed.map_err(failed_at("renaming the old container"))?;
        if is_auto_restart(old_policy) {
            // The engine may reject this while a crashing container waits to restart (moby
            // `daemon/update.go`). In that case it is repeated after the stop.
            let updated = engine.disable_restarts(&plan.old_id).await;
            may_still_restart = updated.is_err();
        }
    }
    check_cancelled(cancellation)?;
    if plan.was_running {
        progress(&format!("stopping the old container \"{}\"", plan.name));
    }
    // Stop it even if `plan.was_running` is false, because someone may have started it since.
    match engine.stop_container(&plan.old_id, /* grace */ None).await {
        Err(EngineError::NotFound { .. }) if plan.auto_removed.is_some() => {}
        other => other.map_err(failed_at("stopping the old container"))?,
    }
    if may_still_restart {
        let updated = engine.disable_restarts(&plan.old_id).await;
        updated.map_err(failed_at("setting the old container's restart policy"))?;
    }
    if plan.auto_removed.is_some() {
        wait_until_removed(engine, &plan.old_id)
            .await
            .map_err(failed_at("waiting for the old container to be removed"))?;
    } else {
        check_no_files(engine, plan).await?;
    }
    Ok(())
}

/// Gives the old container its final name, and removes it if the plan says so.
async fn finish(
    engine: &Engine,
    plan: &Plan,
    record: &OldContainerName,
    id: String,
    warnings: Vec<String>,
    progress: &dyn Fn(&str),
) -> Result<Recreated, RecreateError> {
    let temporary_name = temporary_old_name(record);
    let final_name = final_old_name(&record.name, &record.time);
    let rename = retry_transient(async || {
        // "Not found" means that an earlier attempt succeeded, but its response was lost.
        if_exists(engine.rename_container(&temporary_name, &final_name).await)
    });
    rename.await.map_err(|error| RecreateError::CleanupFailed {
        next_command: format!("docker rename {temporary_name} {final_name}"),
        old: temporary_name.clone(),
        source: Box::new(error),
    })?;
    remove_orphans(engine, record).await;
    if plan.remove_old {
        progress("removing the old container");
        // Keep the volumes, which the new container may be using.
        let remove = retry_transient(async || if_exists(remove_stopped(engine, &final_name).await));
        remove.await.map_err(|error| RecreateError::CleanupFailed {
            next_command: format!("docker rm {final_name}"),
            old: final_name.clone(),
            source: Box::new(error),
        })?;
    }
    let old = (!plan.remove_old).then_some(final_name);
    Ok(Recreated { id, old, warnings })
}

/// Waits about one minute for the engine to remove a stopped container that has `--rm`.
async fn wait_until_removed(engine: &Engine, id: &str) -> Result<(), EngineError> {
    for _ in 0..600 {
        match if_exists(engine.inspect_container(id).await)? {
            None => return Ok(()),
            Some(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
    Err(EngineError::InConflict {
        message: "it still exists after one minute".to_owned(),
    })
}
