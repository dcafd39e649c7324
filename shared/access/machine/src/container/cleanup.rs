// SPDX-License-Identifier: Apache-2.0

//! Tracks the helper containers of this process, so that they are removed when it exits.

use std::cell::RefCell;
use std::time::Duration;

use docker_client::{Engine, EngineError, if_exists};

/// How long an engine may take to finish a create request that was cancelled.
const CREATE_WAIT: Duration = Duration::from_secs(2);
/// How long a removal that is in progress may take.
const REMOVAL_DEADLINE: Duration = Duration::from_secs(30);

struct TrackedContainer {
    engine: Engine,
    name: String,
    /// Whether the create request has returned. If not, the container may still appear.
    has_create_returned: bool,
}

thread_local! {
    // The plugins run on one thread. Unlike a future's own state, this list survives cancellation.
    static TRACKED: RefCell<Vec<TrackedContainer>> = const { RefCell::new(Vec::new()) };
}

/// Registers a container for removal. Call this before sending the create request.
pub fn track(engine: &Engine, name: &str) {
    TRACKED.with_borrow_mut(|tracked| {
        tracked.push(TrackedContainer {
            engine: engine.clone(),
            name: name.to_owned(),
            has_create_returned: false,
        });
    });
}

/// Records that the create request has returned, even if it failed.
pub fn mark_create_returned(name: &str) {
    TRACKED.with_borrow_mut(|tracked| {
        for container in tracked.iter_mut().filter(|entry| entry.name == name) {
            container.has_create_returned = true;
        }
    });
}

pub fn is_tracked(name: &str) -> bool {
    TRACKED.with_borrow(|tracked| tracked.iter().any(|container| container.name == name))
}

/// Kills and removes a container, and stops tracking it.
pub async fn remove(engine: &Engine, name: &str) -> Result<(), EngineError> {
    remove_and_wait(engine, name).await?;
    TRACKED.with_borrow_mut(|tracked| tracked.retain(|container| container.name != name));
    Ok(())
}

/// Removes a helper container and waits until it is gone, even if its removal had already begun.
pub async fn remove_and_wait(engine: &Engine, container: &str) -> Result<(), EngineError> {
    // Also remove the anonymous volumes that the image's `VOLUME` created.
    let (volumes, force, until_removed) = (true, true, true);
    let removed = match engine.remove_container(container, volumes, force).await {
        Err(EngineError::InConflict { .. }) => {
            let removal = engine.wait_container(container, until_removed, REMOVAL_DEADLINE);
            removal.await.map(drop)
        }
        removed => removed,
    };
    if_exists(removed).map(drop)
}

/// Removes the remaining helper containers of this process. Call it once, before exiting. Returns each
/// container that could not be removed, with the error.
pub async fn remove_all() -> Vec<(String, EngineError)> {
    let tracked = TRACKED.take();
    if tracked.iter().any(|entry| !entry.has_create_returned) {
        // The engine may still be creating a container.
        tokio::time::sleep(CREATE_WAIT).await;
    }
    let removals = tracked
        .iter()
        .map(async |TrackedContainer { engine, name, .. }| {
            let error = remove_and_wait(engine, name).await.err()?;
            Some((format!("container \"{name}\" on {}", engine.host()), error))
        });
    futures_util::future::join_all(removals)
        .await
        .into_iter()
        .flatten()
        .collect()
}
