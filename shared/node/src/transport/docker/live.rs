// SPDX-License-Identifier: Apache-2.0

//! Tracks the helper containers of this process, so that they are removed when it exits.

use std::cell::RefCell;
use std::time::Duration;

use containers::docker::{Engine, EngineError};

/// How long an engine may take to finish a create request that was cancelled.
const MADE: Duration = Duration::from_secs(2);
/// How long a removal that is in progress may take.
const GONE: Duration = Duration::from_secs(30);

struct Live {
    engine: Engine,
    name: String,
    /// Whether the create request has returned. If not, the container may still appear.
    answered: bool,
}

thread_local! {
    // The plugins run on one thread. Unlike a future's own state, this list survives cancellation.
    static LIVE: RefCell<Vec<Live>> = const { RefCell::new(Vec::new()) };
}

/// Call this before sending the create request.
pub fn note(engine: &Engine, name: &str) {
    LIVE.with_borrow_mut(|live| {
        live.push(Live {
            engine: engine.clone(),
            name: name.to_owned(),
            answered: false,
        });
    });
}

pub fn answered(name: &str) {
    LIVE.with_borrow_mut(|live| {
        for one in live.iter_mut().filter(|one| one.name == name) {
            one.answered = true;
        }
    });
}

pub fn knows(name: &str) -> bool {
    LIVE.with_borrow(|live| live.iter().any(|one| one.name == name))
}

/// Kills and removes a container, and stops tracking it.
pub async fn remove(engine: &Engine, name: &str) -> Result<(), EngineError> {
    gone(engine, name).await?;
    LIVE.with_borrow_mut(|live| live.retain(|one| one.name != name));
    Ok(())
}

/// Removes a helper container and waits until it is gone, even if its removal had already begun.
pub async fn gone(engine: &Engine, container: &str) -> Result<(), EngineError> {
    // Also remove the anonymous volumes that the image's `VOLUME` created.
    let removed = match engine.remove_container(container, true, true).await {
        Err(EngineError::InConflict { .. }) => {
            let waited = engine.wait_container(container, true, GONE).await;
            waited.map(drop)
        }
        removed => removed,
    };
    match removed {
        Ok(()) | Err(EngineError::NotFound { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Removes the remaining helper containers of this process. Call it once, before exiting. Returns each
/// container that could not be removed, with the error.
pub async fn remove_all() -> Vec<(String, EngineError)> {
    let live = LIVE.take();
    if live.iter().any(|one| !one.answered) {
        // The engine may still be creating a container.
        tokio::time::sleep(MADE).await;
    }
    let mut failed = Vec::new();
    for one in live {
        if let Err(error) = gone(&one.engine, &one.name).await {
            let what = format!("container \"{}\" on {}", one.name, one.engine.host());
            failed.push((what, error));
        }
    }
    failed
}
