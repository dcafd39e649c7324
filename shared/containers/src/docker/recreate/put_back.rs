// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use serde_json::json;

use super::life::{Life, id_of, if_there, life};
use super::names::{AUTO_REMOVE, InFlight, in_flight_name};
use super::operations::{connect_missing, create, ensure_restart_policy};
use super::retry::{is_passing, patiently};
use super::{Plan, RecreateError};
use crate::docker::{ApiVersion, Engine, EngineError};
use crate::inspect::Request;

/// Puts the old container back as it was. Every step looks at the world first and may be done
/// twice, so that it works from any point at which the forward way broke off.
///
/// `plan` is there where the run that made the new container does it itself: that run knows that
/// nothing else was done with it. It also knows what an old one with `--rm` was: an engine that
/// restarts takes it along, maybe before there is a copy of it.
pub(super) async fn put_back(
    engine: &Engine,
    old: &InFlight,
    plan: Option<&Plan>,
) -> Result<(), RecreateError> {
    let saved = plan.and_then(|plan| plan.vanishing.as_ref());
    let back = async || -> Result<(), EngineError> {
        match plan {
            Some(plan) => remove_new(engine, old, plan.fresh_volumes).await?,
            None => remove_unused(engine, old).await?,
        }
        if old.policy == AUTO_REMOVE {
            return bring_back_vanished(engine, old, saved.map(|saved| &saved.request)).await;
        }
        let id = take_back(engine, old).await?;
        if old.up {
            keep_running(engine, &id).await
        } else {
            Ok(())
        }
    };
    stubbornly(back)
        .await
        .map_err(|error| RecreateError::NotBack {
            name: old.name.clone(),
            old: in_flight_name(old),
            again: saved.map(|saved| saved.command.clone()),
            source: Box::new(error),
        })
}

/// Gives the old container its restart policy and its name back, and tells its ID.
async fn take_back(engine: &Engine, old: &InFlight) -> Result<String, EngineError> {
    let in_flight = in_flight_name(old);
    let Some(found) = if_there(engine.inspect_container(&in_flight).await)? else {
        // It has its name already, or still.
        let found = engine.inspect_named(&old.name).await?;
        return Ok(id_of(&found).to_owned());
    };
    // Before the rename: the name alone knows the policy. Only where it was changed: podman 4 has no
    // such call.
    ensure_restart_policy(engine, &found, (&old.policy, old.retries)).await?;
    engine.rename_container(&in_flight, &old.name).await?;
    Ok(id_of(&found).to_owned())
}

/// Brings a container with `--rm` back that an engine's restart took along before anything of it
/// was touched.
pub(super) async fn bring_back_lost(
    engine: &Engine,
    name: &str,
    saved: &Request,
) -> Result<(), EngineError> {
    stubbornly(async || {
        let id = match if_there(engine.inspect_named(name).await)? {
            Some(found) => id_of(&found).to_owned(),
            None => {
                let all_networks = takes_all_networks(engine).await?;
                create(engine, name, saved, all_networks).await?.id
            }
        };
        engine.start_container(&id).await
    })
    .await
}

/// Does it until it works: a port or an address of the new one may need a moment to become free.
async fn stubbornly(
    mut work: impl AsyncFnMut() -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    let mut attempt = 0;
    loop {
        let done = patiently(&mut work).await;
        if done.is_ok() || attempt == 4 {
            return done;
        }
        tokio::time::sleep(Duration::from_millis(500 << attempt)).await;
        attempt += 1;
    }
}

/// How long a container that was started must run to count as running.
const MOMENT: Duration = Duration::from_millis(600);

async fn takes_all_networks(engine: &Engine) -> Result<bool, EngineError> {
    Ok(engine.api_version().await? >= ApiVersion::new(1, 44))
}

/// Starts a container until it runs for a moment: a stop that was under way when the forward way
/// broke off may still take effect after the first start.
async fn keep_running(engine: &Engine, id: &str) -> Result<(), EngineError> {
    for _ in 0..8 {
        engine.start_container(id).await?;
        tokio::time::sleep(MOMENT).await;
        if life(&engine.inspect_container(id).await?) == Life::Runs {
            return Ok(());
        }
    }
    // It ends by itself, as it did before: what it was is what it is.
    Ok(())
}

/// Removes the new container of an earlier run, unless it has run: nobody knows what it has done since.
async fn remove_unused(engine: &Engine, old: &InFlight) -> Result<(), EngineError> {
    match if_there(engine.inspect_container(&old.new_id).await)? {
        Some(new) if life(&new) == Life::Unused => {
            // Without force: the engine declines where somebody starts it in this moment.
            if_there(engine.remove_container(&old.new_id, false, false).await).map(drop)
        }
        _ => Ok(()),
    }
}

/// Removes the new container that this very run made, however far it came.
async fn remove_new(
    engine: &Engine,
    old: &InFlight,
    fresh_volumes: bool,
) -> Result<(), EngineError> {
    let new = if_there(engine.inspect_container(&old.new_id).await)?;
    if new.is_some_and(|new| life(&new) == Life::Runs) {
        // It may be writing to the volumes that the old one gets back: it ends in its own way first.
        match engine.stop_container(&old.new_id, None).await {
            Err(error) if is_passing(&error) => return Err(error),
            _ => {}
        }
    }
    match engine
        .remove_container(&old.new_id, fresh_volumes, true)
        .await
    {
        // Gone, or going: one with --rm removes itself.
        Ok(()) | Err(EngineError::NotFound { .. } | EngineError::InConflict { .. }) => {}
        Err(error) => return Err(error),
    }
    for _ in 0..100 {
        match if_there(engine.inspect_container(&old.new_id).await)? {
            None => return Ok(()),
            Some(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
    let message = format!("the new container {} cannot be removed", old.new_id);
    Err(EngineError::InConflict { message })
}

/// The old container had `--rm` and is gone: what was saved of it, or else its stopped copy, says
/// what it was.
async fn bring_back_vanished(
    engine: &Engine,
    old: &InFlight,
    saved: Option<&Request>,
) -> Result<(), EngineError> {
    let copy = in_flight_name(old);
    let found = if_there(engine.inspect_named(&old.name).await)?;
    // One that never ran is not the old one: an attempt made it, and may have ended too early.
    let request = match saved {
        _ if found.as_ref().is_some_and(|one| life(one) != Life::Unused) => None,
        Some(saved) => Some(saved.clone()),
        None => of_copy(engine, &copy).await?,
    };
    // The old one itself, which may have stopped a moment ago and be about to vanish.
    let is_old = found.is_some() && request.is_none();
    let id = match (found, request) {
        (Some(found), request) => {
            let id = id_of(&found).to_owned();
            if let Some(request) = request {
                connect_missing(engine, &id, &request).await?;
            }
            id
        }
        (None, Some(request)) => {
            let all_networks = takes_all_networks(engine).await?;
            create(engine, &old.name, &request, all_networks).await?.id
        }
        // Neither is there: an earlier attempt came to its end.
        (None, None) => return Ok(()),
    };
    if old.up {
        engine.start_container(&id).await?;
        tokio::time::sleep(MOMENT).await;
        match engine.inspect_container(&id).await {
            // The copy has done its part.
            Ok(now) if life(&now) == Life::Runs => {}
            Err(EngineError::NotFound { .. }) if !is_old => return Ok(()),
            other => return other.map(drop),
        }
    }
    // Without force: the copy never runs, unless somebody starts it.
    if_there(engine.remove_container(&copy, false, false).await).map(drop)
}

/// What the stopped copy of a container with `--rm` says that it was, where there is a copy.
async fn of_copy(engine: &Engine, copy: &str) -> Result<Option<Request>, EngineError> {
    let Some(source) = if_there(engine.source(copy).await)? else {
        return Ok(None);
    };
    let mut request = Request::from_source(&source);
    request
        .host_config
        .insert("AutoRemove".to_owned(), json!(true));
    Ok(Some(request))
}
