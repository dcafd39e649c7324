// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::names::{AUTO_REMOVE, InFlight, Next, in_flight_name, kept_name, next_name, stamp};
use super::operations::{create, restarts};
use super::plan::dormant;
use super::put_back::{bring_back_lost, put_back};
use super::recover::sweep;
use super::retry::{is_passing, patiently};
use super::watch::comes_up;
use super::{Plan, RecreateError, Stop};
use crate::docker::{Created, Engine, EngineError};
use crate::inspect::differing_fields;

/// A container that was made anew.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Done {
    /// ID of the new container.
    pub id: String,
    /// Name of the old one; `None` where it was removed.
    pub old: Option<String>,
    /// What the engine warned of.
    pub warnings: Vec<String>,
}

/// How a forward step ended that did not work.
enum Broken {
    Stopped,
    Engine(&'static str, EngineError),
    NotUp(String),
    NotTheSame(String),
}

/// Makes the container anew. When a step fails, or the user wants it to `stop`, the old one is put
/// back. `say` gets one line before each step.
pub async fn recreate(
    engine: &Engine,
    plan: &Plan,
    say: &dyn Fn(&str),
    stop: &Stop,
) -> Result<Done, RecreateError> {
    let step = |step: &str, source| RecreateError::Step {
        step: step.to_owned(),
        name: plan.name.clone(),
        source: Box::new(source),
    };
    name_is_free(engine, plan).await?;
    policy_can_be_set(engine, plan).await?;
    // Nothing is touched yet: an image that is gone or a bad option ends it here.
    say(&format!("creating the new container for \"{}\"", plan.name));
    let (time, new) = match create_next(engine, plan).await {
        Ok(made) => made,
        Err(error) => {
            // An engine that restarts takes one with --rm along.
            if let Some(old) = plan.vanishing.as_ref().filter(|_| is_passing(&error)) {
                let back = bring_back_lost(engine, &plan.name, &old.request).await;
                back.map_err(|error| RecreateError::Lost {
                    name: plan.name.clone(),
                    again: old.command.clone(),
                    source: Box::new(error),
                })?;
            }
            return Err(step("creating the new container", error));
        }
    };
    let policy = if plan.vanishing.is_some() {
        AUTO_REMOVE
    } else {
        plan.policy.0.as_str()
    };
    let old = InFlight {
        name: plan.name.clone(),
        time: time.clone(),
        policy: policy.to_owned(),
        retries: plan.policy.1,
        up: plan.up,
        new_id: new.id.chars().take(12).collect(),
        by: plan.by.clone(),
    };
    let broken = match steps(engine, plan, &old, say, stop).await {
        Ok(()) => return finish(engine, plan, &old, new.id, new.warnings, say).await,
        Err(broken) => broken,
    };
    say(&format!("restoring \"{}\"", plan.name));
    put_back(engine, &old, Some(plan)).await?;
    let name = plan.name.clone();
    Err(match broken {
        Broken::Stopped => RecreateError::Interrupted { name },
        Broken::Engine(what, error) => step(what, error),
        Broken::NotUp(why) => RecreateError::NotUp { name, why },
        Broken::NotTheSame(why) => RecreateError::NotTheSame { name, why },
    })
}

/// With another name for the new one, that must not be taken.
async fn name_is_free(engine: &Engine, plan: &Plan) -> Result<(), RecreateError> {
    let wanted = &plan.request.name;
    if *wanted == plan.name {
        return Ok(());
    }
    match engine.inspect_named(wanted).await {
        Err(EngineError::NotFound { .. }) => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => Err(RecreateError::Unfit {
            name: plan.name.clone(),
            why: format!("a container \"{wanted}\" already exists"),
            hint: "choose another `--name`".to_owned(),
        }),
    }
}

/// podman 4 has no call that changes a container's restart policy: there the old one could not be
/// kept from coming back beside the new one. Setting the policy that it has shows it.
async fn policy_can_be_set(engine: &Engine, plan: &Plan) -> Result<(), RecreateError> {
    let (policy, retries) = &plan.policy;
    if !plan.podman || !restarts(policy) {
        return Ok(());
    }
    engine.inspect_container(&plan.old_id).await?;
    match engine
        .set_restart_policy(&plan.old_id, policy, *retries)
        .await
    {
        Ok(()) => Ok(()),
        // It answers so to a path that it does not know.
        Err(EngineError::NotFound { .. } | EngineError::NotAnEngine { .. }) => {
            let name = &plan.name;
            Err(RecreateError::Unfit {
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

/// Creates the new container under a name with the time in it. An engine may still be at work for
/// a run that was killed in the same second, or a run may have ended in it: then a later second is
/// taken.
async fn create_next(engine: &Engine, plan: &Plan) -> Result<(String, Created), EngineError> {
    let request = dormant(&plan.request);
    let mut attempt = 0;
    loop {
        let time = stamp(Timestamp::now());
        let next = next_name(&Next {
            name: plan.name.clone(),
            time: time.clone(),
            by: plan.by.clone(),
        });
        attempt += 1;
        // The old one will be kept under this name.
        let kept = engine
            .inspect_container(&kept_name(&plan.name, &time))
            .await;
        if kept.is_ok() && attempt < 4 {
            tokio::time::sleep(Duration::from_millis(1100)).await;
            continue;
        }
        match create(engine, &next, &request, plan.all_networks).await {
            Ok(new) => return Ok((time, new)),
            Err(EngineError::InConflict { .. }) if attempt < 4 => {
                tokio::time::sleep(Duration::from_millis(1100)).await;
            }
            Err(error) => {
                remove_unused(engine, &next).await;
                return Err(error);
            }
        }
    }
}

/// How often a rename is tried again that an engine declined between two lives of a container.
const RENAMES: u32 = 10;

/// Renames the old container, as a rule before anything else is done to it: its new name tells how it was.
///
/// One that crashes again and again is mostly between two lives. Engine 20.10 then still looks for the
/// network sandbox of the life that ended, and declines (moby `daemon/rename.go`); stopped it needs none.
async fn rename_old(engine: &Engine, id: &str, name: &str) -> Result<(), EngineError> {
    for _ in 0..RENAMES {
        let error = match engine.rename_container(id, name).await {
            Err(error) if !matches!(error, EngineError::InConflict { .. }) => error,
            done => return done,
        };
        let seen = engine.inspect_container(id).await?;
        let is = |state: &str| seen.pointer(state).and_then(Value::as_bool) == Some(true);
        if is("/State/Restarting") {
            engine.stop_container(id, None).await?;
        } else if is_passing(&error) || seen.get("RestartCount") == Some(&json!(0)) {
            return Err(error);
        }
        // Else it has begun its next life since, or it is stopped now.
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    engine.rename_container(id, name).await
}

/// From the created new container to the one that runs in the old one's place.
async fn steps(
    engine: &Engine,
    plan: &Plan,
    old: &InFlight,
    say: &dyn Fn(&str),
    stop: &Stop,
) -> Result<(), Broken> {
    let go_on = || {
        if stop.is_wanted() {
            Err(Broken::Stopped)
        } else {
            Ok(())
        }
    };
    let at = |what: &'static str| move |error| Broken::Engine(what, error);
    let in_flight = in_flight_name(old);
    let mut stays_down = !restarts(&plan.policy.0);
    if let Some(old) = &plan.vanishing {
        say("keeping a copy of the old container, which Docker removes when it stops");
        let mut copy = dormant(&old.request);
        copy.host_config
            .insert("AutoRemove".to_owned(), json!(false));
        let made = create(engine, &in_flight, &copy, plan.all_networks).await;
        made.map_err(at("copying the old container"))?;
    } else {
        let renamed = rename_old(engine, &plan.old_id, &in_flight).await;
        renamed.map_err(at("renaming the old container"))?;
        if !stays_down {
            // An engine may decline this for a container between two lives, as one that crashes
            // again and again mostly is (moby `daemon/update.go`); after the stop it must work.
            let set = engine.set_restart_policy(&plan.old_id, "no", 0).await;
            stays_down = set.is_ok();
        }
    }
    go_on()?;
    if plan.up {
        say(&format!("stopping the old container \"{}\"", plan.name));
    }
    // One that somebody has started meanwhile is stopped too.
    match engine.stop_container(&plan.old_id, None).await {
        Err(EngineError::NotFound { .. }) if plan.vanishing.is_some() => {}
        other => other.map_err(at("stopping the old container"))?,
    }
    if !stays_down && plan.vanishing.is_none() {
        let set = engine.set_restart_policy(&plan.old_id, "no", 0).await;
        set.map_err(at("setting the old container's restart policy"))?;
    }
    if plan.vanishing.is_some() {
        gone(engine, &plan.old_id)
            .await
            .map_err(at("waiting for the old container to be removed"))?;
    }
    go_on()?;
    let renamed = engine
        .rename_container(&old.new_id, &plan.request.name)
        .await;
    renamed.map_err(at("renaming the new container"))?;
    if plan.start {
        start(engine, plan, old, say, stop).await?;
    }
    let (policy, retries) = plan.new_policy();
    if restarts(&policy) {
        let set = engine
            .set_restart_policy(&old.new_id, &policy, retries)
            .await;
        set.map_err(at("setting the new container's restart policy"))?;
    }
    let source = engine
        .source(&old.new_id)
        .await
        .map_err(at("reading the new container"))?;
    go_on()?;
    let fields = differing_fields(&plan.request, &source);
    if fields.is_empty() {
        Ok(())
    } else {
        Err(Broken::NotTheSame(fields.join("; ")))
    }
}

/// Starts the new container and sees it come up.
async fn start(
    engine: &Engine,
    plan: &Plan,
    old: &InFlight,
    say: &dyn Fn(&str),
    stop: &Stop,
) -> Result<(), Broken> {
    let at = |what: &'static str| move |error| Broken::Engine(what, error);
    say("starting the new container");
    let started = engine.start_container(&old.new_id).await;
    started.map_err(at("starting the new container"))?;
    if stop.is_wanted() {
        return Err(Broken::Stopped);
    }
    say("waiting for it to stay up or become healthy");
    let up = tokio::select! {
        biased;
        () = stop.wanted() => return Err(Broken::Stopped),
        up = comes_up(engine, &old.new_id, plan.stay_up, plan.healthy_within) => up,
    };
    match up.map_err(at("watching the new container"))? {
        Some(why) => Err(Broken::NotUp(why)),
        None => Ok(()),
    }
}

async fn finish(
    engine: &Engine,
    plan: &Plan,
    old: &InFlight,
    id: String,
    warnings: Vec<String>,
    say: &dyn Fn(&str),
) -> Result<Done, RecreateError> {
    let in_flight = in_flight_name(old);
    let kept = kept_name(&old.name, &old.time);
    let named = patiently(
        async || match engine.rename_container(&in_flight, &kept).await {
            // The engine had renamed it and only its answer was lost.
            Err(EngineError::NotFound { .. }) => Ok(()),
            other => other,
        },
    );
    named.await.map_err(|error| RecreateError::NotKept {
        rest: format!("docker rename {in_flight} {kept}"),
        old: in_flight.clone(),
        source: Box::new(error),
    })?;
    sweep(engine, old).await;
    if !plan.remove_old {
        return Ok(Done {
            id,
            old: Some(kept),
            warnings,
        });
    }
    say("removing the old container");
    // Its volumes are the new one's now, unless that has fresh ones.
    let removed = patiently(
        async || match engine.remove_container(&kept, false, false).await {
            Err(EngineError::NotFound { .. }) => Ok(()),
            other => other,
        },
    );
    removed.await.map_err(|error| RecreateError::NotKept {
        rest: format!("docker rm {kept}"),
        old: kept.clone(),
        source: Box::new(error),
    })?;
    Ok(Done {
        id,
        old: None,
        warnings,
    })
}

/// Removes a container that was created in vain, as far as it is there.
async fn remove_unused(engine: &Engine, name: &str) {
    // The error that led here is what the user is told.
    let _ = engine.remove_container(name, false, false).await;
}

/// Waits until a container is gone.
async fn gone(engine: &Engine, id: &str) -> Result<(), EngineError> {
    for _ in 0..600 {
        match engine.inspect_container(id).await {
            Err(EngineError::NotFound { .. }) => return Ok(()),
            Err(error) => return Err(error),
            Ok(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
    Err(EngineError::InConflict {
        message: "it still exists after one minute".to_owned(),
    })
}
