// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use base::stamp::parse_stamp;
use docker_client::{Engine, EngineError};
use jiff::Timestamp;
use serde_json::Value;

use super::RecreateError;
use super::names::{
    AUTO_REMOVE, InFlight, Next, in_flight_name, kept_name, next_name, parse_in_flight, parse_next,
};
use super::operations::{ensure_restart_policy, restarts};
use super::retry::retry_transient;
use super::rollback::rollback;
use super::state::{RunState, has_policy, id_of, if_exists, run_state};

/// A container that an interrupted run left behind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leftover {
    /// The old container, under its temporary name.
    InFlight(InFlight),
    /// A new container that never ran.
    Unused(Next),
}

impl Leftover {
    /// Returns the run's timestamp and the id of the machine that started it.
    pub fn origin(&self) -> (&str, &str) {
        match self {
            Self::InFlight(old) => (&old.time, &old.by),
            Self::Unused(next) => (&next.time, &next.by),
        }
    }
}

/// How to finish an interrupted run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolution {
    /// No replacement is running, so the old container is restored.
    RollBack,
    /// A replacement is running and stays. The old container is kept as after a normal run.
    Complete,
}

/// Lists what interrupted runs left behind for the container `name`.
pub async fn leftovers(engine: &Engine, name: &str) -> Result<Vec<Leftover>, EngineError> {
    Ok(leftovers_in(&engine.all_containers().await?, name))
}

fn leftovers_in(list: &[Value], name: &str) -> Vec<Leftover> {
    let mut found = Vec::new();
    for (current, state) in list.iter().flat_map(names_of) {
        if let Some(old) = parse_in_flight(current).filter(|old| old.name == name) {
            found.push(Leftover::InFlight(old));
        } else if state == "created"
            && let Some(next) = parse_next(current).filter(|next| next.name == name)
        {
            found.push(Leftover::Unused(next));
        }
    }
    // Handle the old container first, because its rollback also removes the new one.
    found.sort_by_key(|one| matches!(one, Leftover::Unused(_)));
    found
}

/// The names of a listed container, each with its state.
fn names_of(container: &Value) -> impl Iterator<Item = (&str, &str)> {
    let state = container.get("State").and_then(Value::as_str);
    let names = container.get("Names").and_then(Value::as_array);
    let names = names.into_iter().flatten().filter_map(Value::as_str);
    names.map(move |name| (name.trim_start_matches('/'), state.unwrap_or_default()))
}

/// Removes the unstarted containers that the engine finished creating after a run on this machine
/// was killed. Other machines' containers are left alone.
pub(super) async fn remove_orphans(engine: &Engine, done: &InFlight) {
    let Ok(list) = engine.all_containers().await else {
        return;
    };
    for name in orphans(&list, done) {
        // The next run retries a failed removal.
        let _ = engine.remove_container(&name, false, false).await;
    }
}

fn orphans(list: &[Value], done: &InFlight) -> Vec<String> {
    let is_ours = |name: &str, by: &str| name == done.name && by == done.by;
    let is_temporary = |current: &str| {
        parse_next(current).is_some_and(|next| is_ours(&next.name, &next.by))
            || parse_in_flight(current)
                .is_some_and(|old| old.policy == AUTO_REMOVE && is_ours(&old.name, &old.by))
    };
    let names = list.iter().flat_map(names_of);
    names
        .filter(|(current, state)| *state == "created" && is_temporary(current))
        .map(|(current, _)| current.to_owned())
        .collect()
}

/// The current inspect data of the containers of an interrupted run.
#[derive(Debug, Default)]
struct Observed {
    /// The old container under its temporary name, or its copy if it had `--rm`.
    old: Option<Value>,
    /// The new container, under any name.
    new: Option<Value>,
    /// The container that now has the original name.
    holder: Option<Value>,
}

/// A reason why the user must choose which container to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ambiguity {
    /// Both the old container and a replacement are running.
    BothRun,
    /// The container with the original name has stopped, or someone else created it.
    Down,
    /// Somebody has started the copy of a container with `--rm`.
    CopyRan,
}

/// Decides how to finish an interrupted run, and refuses if the user must choose.
pub async fn resolution(engine: &Engine, old: &InFlight) -> Result<Resolution, RecreateError> {
    let in_flight = in_flight_name(old);
    let seen = Observed {
        old: if_exists(engine.inspect_container(&in_flight).await)?,
        new: if_exists(engine.inspect_container(&old.new_id).await)?,
        holder: if_exists(engine.inspect_named(&old.name).await)?,
    };
    decide(old, &seen).map_err(|ambiguity| refusal(old, ambiguity))
}

/// Decides from the containers' states, because their names do not show what has run since.
fn decide(old: &InFlight, seen: &Observed) -> Result<Resolution, Ambiguity> {
    let auto_remove = old.policy == AUTO_REMOVE;
    let runs = |one: Option<&Value>| one.is_some_and(|one| run_state(one) == RunState::Running);
    let copy = seen.old.as_ref().filter(|_| auto_remove);
    if copy.is_some_and(|copy| run_state(copy) != RunState::Unused) {
        return Err(Ambiguity::CopyRan);
    }
    let is_new = |one: &Value| id_of(one).starts_with(&old.new_id);
    // Only the original container is older than its copy.
    let is_old = |one: &Value| copy.is_some_and(|copy| created_at(one) < created_at(copy));
    let holder = seen.holder.as_ref();
    let holder = holder.filter(|holder| is_new(holder) || !is_old(holder));
    if runs(seen.new.as_ref()) || runs(holder) {
        return if runs(seen.old.as_ref()) {
            Err(Ambiguity::BothRun)
        } else {
            Ok(Resolution::Complete)
        };
    }
    match holder {
        None => Ok(Resolution::RollBack),
        // This is the new container, or an unfinished rollback of a container with `--rm`.
        Some(one) if run_state(one) == RunState::Unused && (auto_remove || is_new(one)) => {
            Ok(Resolution::RollBack)
        }
        Some(_) => Err(Ambiguity::Down),
    }
}

fn created_at(container: &Value) -> Option<Timestamp> {
    container.get("Created")?.as_str()?.parse().ok()
}

fn refusal(old: &InFlight, ambiguity: Ambiguity) -> RecreateError {
    let name = old.name.clone();
    let (aside, kept) = (in_flight_name(old), kept_name(&old.name, &old.time));
    let (why, hint) = match ambiguity {
        Ambiguity::BothRun => (
            format!(
                "an earlier run was interrupted, and both the old container \"{aside}\" and its replacement are running"
            ),
            format!(
                "to keep the new one: `docker stop {aside}`; to restore the old one: `docker stop {name}` and `docker rename {name} {name}-aside`; then run this again"
            ),
        ),
        Ambiguity::Down => (
            format!(
                "an earlier run was interrupted, and container \"{name}\" is stopped; choose between it and the old container \"{aside}\""
            ),
            format!(
                "to keep \"{name}\": `docker start {name}`; to restore the old one: `docker rename {name} {name}-aside`; then run this again"
            ),
        ),
        Ambiguity::CopyRan => (
            format!(
                "an earlier run was interrupted, and someone has since started its copy of the old container, \"{aside}\""
            ),
            format!(
                "to use the copy: `docker rename {aside} {name}`; to set it aside: `docker rename {aside} {kept}`; then run this again"
            ),
        ),
    };
    RecreateError::Refused { name, why, hint }
}

/// Completes or rolls back interrupted runs. Never removes a container that has run.
pub async fn recover(engine: &Engine, leftovers: &[Leftover]) -> Result<(), RecreateError> {
    for leftover in leftovers {
        match leftover {
            Leftover::InFlight(old) => match resolution(engine, old).await? {
                Resolution::RollBack => rollback(engine, old, None).await?,
                Resolution::Complete => {
                    retry_transient(async || complete(engine, old).await).await?
                }
            },
            Leftover::Unused(next) => {
                let removed = engine
                    .remove_container(&next_name(next), false, false)
                    .await;
                if_exists(removed)?;
            }
        }
    }
    Ok(())
}

/// Performs the remaining steps: sets both restart policies and renames the old container.
async fn complete(engine: &Engine, old: &InFlight) -> Result<(), EngineError> {
    let new = if_exists(engine.inspect_container(&old.new_id).await)?;
    if old.policy != AUTO_REMOVE
        && restarts(&old.policy)
        && new.is_some_and(|new| run_state(&new) == RunState::Running && has_policy(&new, "no", 0))
    {
        engine
            .set_restart_policy(&old.new_id, &old.policy, old.retries)
            .await?;
    }
    let in_flight = in_flight_name(old);
    let Some(aside) = if_exists(engine.inspect_container(&in_flight).await)? else {
        return Ok(());
    };
    ensure_restart_policy(engine, &aside, ("no", 0)).await?;
    let kept = kept_name(&old.name, &old.time);
    engine.rename_container(&in_flight, &kept).await
}

/// Allows for clock skew, and for a crashing container that restarts between the timestamp in its
/// name and its stop.
const START_MARGIN: Duration = Duration::from_secs(60);

/// Returns whether someone started a kept container after it was replaced at `time`.
pub fn ran_since(container: &Value, time: &str) -> bool {
    let started = container.pointer("/State/StartedAt");
    let started = started.and_then(Value::as_str).map(str::parse::<Timestamp>);
    match (started, parse_stamp(time)) {
        (Some(Ok(started)), Some(time)) => started > time + START_MARGIN,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NEW: &str = "0123456789ab";

    fn in_flight(policy: &str) -> InFlight {
        InFlight {
            name: "web".to_owned(),
            time: "20261122T100000Z".to_owned(),
            policy: policy.to_owned(),
            retries: 0,
            up: true,
            new_id: NEW.to_owned(),
            by: "89abcdef".to_owned(),
        }
    }

    fn one(id: &str, status: &str, minute: u8) -> Option<Value> {
        let state = json!({ "Status": status, "Running": status == "running" });
        let created = format!("2026-11-22T10:{minute:02}:00.1Z");
        Some(json!({ "Id": format!("{id}cdef"), "Created": created, "State": state }))
    }

    #[test]
    fn what_has_served_since_stays() {
        const OLD: &str = "aaaaaaaaaaaa";
        const OTHER: &str = "bbbbbbbbbbbb";
        let always = in_flight("always");
        for (old, new, holder, ending) in [
            // The run was killed before the new container started.
            (
                one(OLD, "running", 0),
                one(NEW, "created", 1),
                None,
                Ok(Resolution::RollBack),
            ),
            (
                one(OLD, "exited", 0),
                one(NEW, "created", 1),
                one(NEW, "created", 1),
                Ok(Resolution::RollBack),
            ),
            (one(OLD, "exited", 0), None, None, Ok(Resolution::RollBack)),
            // The run was killed later, so the new container may have served for weeks.
            (
                one(OLD, "exited", 0),
                one(NEW, "running", 1),
                one(NEW, "running", 1),
                Ok(Resolution::Complete),
            ),
            // The new container has a different name.
            (
                one(OLD, "exited", 0),
                one(NEW, "running", 1),
                None,
                Ok(Resolution::Complete),
            ),
            (
                one(OLD, "exited", 0),
                one(NEW, "exited", 1),
                one(NEW, "exited", 1),
                Err(Ambiguity::Down),
            ),
            // The user renamed the new container.
            (
                one(OLD, "exited", 0),
                one(NEW, "exited", 1),
                None,
                Ok(Resolution::RollBack),
            ),
            (
                one(OLD, "running", 0),
                one(NEW, "running", 1),
                one(NEW, "running", 1),
                Err(Ambiguity::BothRun),
            ),
            // The user created another container.
            (
                one(OLD, "exited", 0),
                one(NEW, "created", 1),
                one(OTHER, "running", 2),
                Ok(Resolution::Complete),
            ),
            (
                one(OLD, "exited", 0),
                one(NEW, "created", 1),
                one(OTHER, "created", 2),
                Err(Ambiguity::Down),
            ),
        ] {
            let seen = Observed { old, new, holder };
            assert_eq!(decide(&always, &seen), ending, "{seen:?}");
        }
        let auto_removed = in_flight(AUTO_REMOVE);
        for (old, new, holder, ending) in [
            // The original container still exists beside its copy.
            (
                one(OLD, "created", 2),
                one(NEW, "created", 1),
                one(OTHER, "running", 0),
                Ok(Resolution::RollBack),
            ),
            (one(OLD, "created", 2), None, None, Ok(Resolution::RollBack)),
            // A rollback was killed.
            (
                one(OLD, "created", 2),
                None,
                one(OTHER, "created", 3),
                Ok(Resolution::RollBack),
            ),
            (
                one(OLD, "created", 2),
                one(NEW, "created", 1),
                one(NEW, "created", 1),
                Ok(Resolution::RollBack),
            ),
            (
                one(OLD, "created", 2),
                one(NEW, "running", 1),
                one(NEW, "running", 1),
                Ok(Resolution::Complete),
            ),
            (one(OLD, "exited", 2), None, None, Err(Ambiguity::CopyRan)),
        ] {
            let seen = Observed { old, new, holder };
            assert_eq!(decide(&auto_removed, &seen), ending, "{seen:?}");
        }
    }

    #[test]
    fn a_doubt_is_a_refusal_that_names_both_ways() {
        use base::error::{Explain as _, Kind};
        let error = refusal(&in_flight("no"), Ambiguity::Down);
        assert_eq!(error.kind(), Kind::Refused);
        let hint = error.hint().unwrap_or_default();
        // The hint must not rename the old container, whose name records the restart policy.
        let (forward, back) = ("`docker start web`", "`docker rename web web-aside`");
        assert!(hint.contains(forward) && hint.contains(back), "{hint}");
    }

    #[test]
    fn only_what_never_ran_and_is_ours_is_swept() {
        let named =
            |name: &str, state: &str| json!({ "Names": [format!("/{name}")], "State": state });
        let list = [
            named("web", "running"),
            named("web-next-20261122T100000Z.89abcdef", "created"),
            named("web-next-20261122T100001Z.89abcdef", "exited"),
            named("web-next-20261122T100002Z.00000000", "created"),
            named("web-next-20261122T100003Z", "created"),
            named(
                "web-before-20261122T100000Z.rm.0.up.0123456789ab.89abcdef",
                "created",
            ),
            named(
                "web-before-20261122T100000Z.no.0.up.0123456789ab.89abcdef",
                "created",
            ),
        ];
        assert_eq!(
            orphans(&list, &in_flight("no")),
            [
                "web-next-20261122T100000Z.89abcdef",
                "web-before-20261122T100000Z.rm.0.up.0123456789ab.89abcdef"
            ]
        );
        let left = leftovers_in(&list, "web");
        let unused = left.iter().filter(|one| matches!(one, Leftover::Unused(_)));
        assert_eq!((left.len(), unused.count()), (4, 2), "{left:?}");
        assert!(leftovers_in(&list, "we").is_empty());
    }

    #[test]
    fn one_that_was_started_again_is_known() {
        let since = |started: &str| {
            ran_since(
                &json!({ "State": { "StartedAt": started } }),
                "20261122T100000Z",
            )
        };
        assert!(since("2026-11-23T08:00:00.5Z"));
        assert!(!since("2026-11-22T10:00:05.5Z") && !since("2026-10-01T00:00:00Z"));
        assert!(!since("0001-01-01T00:00:00Z"));
    }
}
