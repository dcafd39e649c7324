// SPDX-License-Identifier: Apache-2.0

//! The helper containers that this program has made and that end with it.

use std::cell::RefCell;
use std::time::Duration;

use containers::docker::{Engine, EngineError};

/// How long an engine may take to make a container whose making was broken off.
const MADE: Duration = Duration::from_secs(2);
/// How long one that is just being removed may take to be gone.
const GONE: Duration = Duration::from_secs(30);

struct Live {
    engine: Engine,
    name: String,
    /// Whether the engine has answered: else it may be about to make it.
    answered: bool,
}

thread_local! {
    // The programs run on one thread; a list beside the containers' users survives dropped futures.
    static LIVE: RefCell<Vec<Live>> = const { RefCell::new(Vec::new()) };
}

/// Notes one before it is asked for.
pub fn note(engine: &Engine, name: &str) {
    LIVE.with_borrow_mut(|live| {
        live.push(Live {
            engine: engine.clone(),
            name: name.to_owned(),
            answered: false,
        });
    });
}

/// The engine has answered the wish for it.
pub fn answered(name: &str) {
    LIVE.with_borrow_mut(|live| {
        for one in live.iter_mut().filter(|one| one.name == name) {
            one.answered = true;
        }
    });
}

/// Whether it is one of this program's.
pub fn knows(name: &str) -> bool {
    LIVE.with_borrow(|live| live.iter().any(|one| one.name == name))
}

/// Removes one at once, whatever it is at.
pub async fn remove(engine: &Engine, name: &str) -> Result<(), EngineError> {
    gone(engine, name).await?;
    LIVE.with_borrow_mut(|live| live.retain(|one| one.name != name));
    Ok(())
}

/// Removes a helper container and sees it gone, also one that removes itself just now.
pub async fn gone(engine: &Engine, container: &str) -> Result<(), EngineError> {
    // Ours, and its anonymous volumes (an image's VOLUME) with it.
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

/// Removes every helper container that this program made and that still is there. To be called once
/// at the end. Returns what could not be removed: container and reason.
pub async fn remove_all() -> Vec<(String, EngineError)> {
    let live = LIVE.take();
    if live.iter().any(|one| !one.answered) {
        // Stopped while it was asked for: not there yet is not the same as never made.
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
