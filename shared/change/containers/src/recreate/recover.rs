// SPDX-License-Identifier: Apache-2.0
//! Completes or rolls back an interrupted run, which is one attempt to re-create a container. The
//! [parent module](super) describes the steps, and the temporary names that record them. A
//! container with `--rm` vanishes when it stops, so a run first creates a stopped *copy* of it.
//! `record` is the old container's temporary name in parsed form, which holds its original state.

use std::time::Duration;

use base::stamp::parse_stamp;
use docker_client::{Engine, EngineError, if_exists};
use jiff::Timestamp;
use serde_json::Value;

use super::RecreateError;
use super::names::{
    AUTO_REMOVE, NewContainerName, OldContainerName, final_old_name, parse_temporary_new_name,
    parse_temporary_old_name, temporary_new_name, temporary_old_name,
};
use super::operations::{ensure_restart_policy, is_auto_restart, remove_stopped};
use super::retry::retry_transient;
use super::rollback::rollback;
use super::state::{RunState, has_policy, id_of, run_state};
use crate::inspect::json::{text, texts};

/// A container that an interrupted run left behind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leftover {
    /// The old container, under its temporary name.
    OldContainer(OldContainerName),
    /// A new container that never ran.
    UnstartedNew(NewContainerName),
}

impl Leftover {
    /// Returns the run's timestamp and the id of the machine that started it.
    pub fn stamp_and_machine(&self) -> (&str, &str) {
        match self {
            Self::OldContainer(record) => (&record.time, &record.machine_id),
            Self::UnstartedNew(new) => (&new.time, &new.machine_id),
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
    let mut leftovers = Vec::new();
    for (full_name, state) in list.iter().flat_map(names_and_states) {
        if let Some(record) =
            parse_temporary_old_name(full_name).filter(|record| record.name == name)
        {
            leftovers.push(Leftover::OldContainer(record));
        } else if state == "created"
            && let Some(new) = parse_temporary_new_name(full_name).filter(|new| new.name == name)
        {
            leftovers.push(Leftover::UnstartedNew(new));
        }
    }
    // Handle the old container first, because its rollback also removes the new one.
    leftovers.sort_by_key(|leftover| matches!(leftover, Leftover::UnstartedNew(_)));
    leftovers
}

fn names_and_states(container: &Value) -> impl Iterator<Item = (&str, &str)> {
    let names = texts(&container["Names"]).into_iter();
    names.map(move |name| (name.trim_start_matches('/'), text(&container["State"])))
}

/// Removes the unstarted containers that the engine finished creating after a run on this machine
/// was killed. Other machines' containers are left alone.
pub(super) async fn remove_orphans(engine: &Engine, finished_run: &OldContainerName) {
    let Ok(list) = engine.all_containers().await else {
        return;
    };
    for name in orphans(&list, finished_run) {
        // The next run retries a failed removal.
        let _ = remove_stopped(engine, &name).await;
    }
}

/// Names the unstarted replacements and copies whose name and machine match `finished_run`.
fn orphans(list: &[Value], finished_run: &OldContainerName) -> Vec<String> {
    let mut orphans = Vec::new();
    for (full_name, state) in list.iter().flat_map(names_and_states) {
        let (name, machine) = if let Some(new) = parse_temporary_new_name(full_name) {
            (new.name, new.machine_id)
        } else if let Some(copy) = parse_temporary_old_name(full_name)
            && copy.policy == AUTO_REMOVE
        {
            (copy.name, copy.machine_id)
        } else {
            continue;
        };
        if state == "created" && name == finished_run.name && machine == finished_run.machine_id {
            orphans.push(full_name.to_owned());
        }
    }
    orphans
}

/// The current inspect data of the containers of an interrupted run.
#[derive(Debug, Default)]
struct Observed {
    /// The old container under its temporary name, or its copy if it had `--rm`.
    old: Option<Value>,
    /// The new container, under any name.
    new: Option<Value>,
    /// The container that now has the original name.
    name_holder: Option<Value>,
}

/// A reason why the user must choose which container to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ambiguity {
    /// Both the old container and a replacement are running.
    BothRunning,
    /// The container with the original name has stopped, or someone else created it.
    NameHolderStopped,
    /// Somebody has started the copy of a container with `--rm`.
    CopyWasStarted,
}

/// Decides how to finish an interrupted run, and refuses if the user must choose.
pub async fn choose_resolution(
    engine: &Engine,
    record: &OldContainerName,
) -> Result<Resolution, RecreateError> {
    let temporary_name = temporary_old_name(record);
    let observed = Observed {
        old: if_exists(engine.inspect_container(&temporary_name).await)?,
        new: if_exists(engine.inspect_container(&record.new_id).await)?,
        name_holder: if_exists(engine.inspect_named(&record.name).await)?,
    };
    decide(record, &observed).map_err(|ambiguity| refusal(record, ambiguity))
}

/// Decides from the containers' states, because their names do not show what has run since.
fn decide(record: &OldContainerName, observed: &Observed) -> Result<Resolution, Ambiguity> {
    let auto_remove = record.policy == AUTO_REMOVE;
    let is_running = |container: Option<&Value>| {
        container.is_some_and(|container| run_state(container) == RunState::Running)
    };
    let copy = observed.old.as_ref().filter(|_| auto_remove);
    if copy.is_some_and(|copy| run_state(copy) != RunState::Unused) {
        return Err(Ambiguity::CopyWasStarted);
    }
    let is_new = |container: &Value| id_of(container).starts_with(&record.new_id);
    // With `--rm`, the original keeps its name until it stops, and must not be taken for a replacement.
    // It is recognised by being older than its copy.
    let is_original =
        |container: &Value| copy.is_some_and(|copy| created_at(container) < created_at(copy));
    let name_holder = observed.name_holder.as_ref();
    let successor = name_holder.filter(|holder| is_new(holder) || !is_original(holder));
    if is_running(observed.new.as_ref()) || is_running(successor) {
        return if is_running(observed.old.as_ref()) {
            Err(Ambiguity::BothRunning)
        } else {
            Ok(Resolution::Complete)
        };
    }
    // No replacement is running. A rollback needs the name to be free, or its holder to have no data.
    let Some(holder) = successor else {
        return Ok(Resolution::RollBack);
    };
    // The holder never ran: it is the new container, or comes from an unfinished `--rm` rollback.
    if run_state(holder) == RunState::Unused && (auto_remove || is_new(holder)) {
        return Ok(Resolution::RollBack);
    }
    Err(Ambiguity::NameHolderStopped)
}

fn created_at(container: &Value) -> Option<Timestamp> {
    container.get("Created")?.as_str()?.parse().ok()
}

/// Explains the ambiguity, with the commands for each choice that the user has.
fn refusal(record: &OldContainerName, ambiguity: Ambiguity) -> RecreateError {
    let name = record.name.clone();
    let temporary_name = temporary_old_name(record);
    let final_name = final_old_name(&record.name, &record.time);
    let (why, hint) = match ambiguity {
        Ambiguity::BothRunning => (
            format!(
                "an earlier run was interrupted, and both the old container \"{temporary_name}\" and its replacement are running"
            ),
            format!(
                "to keep the new one: `docker stop {temporary_name}`; to restore the old one: `docker stop {name}` and `docker rename {name} {name}-aside`; then run this again"
            ),
        ),
        Ambiguity::NameHolderStopped => (
            format!(
                "an earlier run was interrupted, and container \"{name}\" is stopped; choose between it and the old container \"{temporary_name}\""
            ),
            format!(
                "to keep \"{name}\": `docker start {name}`; to restore the old one: `docker rename {name} {name}-aside`; then run this again"
            ),
        ),
        Ambiguity::CopyWasStarted => (
            format!(
                "an earlier run was interrupted, and someone has since started its copy of the old container, \"{temporary_name}\""
            ),
            format!(
                "to use the copy: `docker rename {temporary_name} {name}`; to set it aside: `docker rename {temporary_name} {final_name}`; then run this again"
            ),
        ),
    };
    RecreateError::Refused { name, why, hint }
}

/// Completes or rolls back interrupted runs. Never removes a container that has run.
pub async fn recover(engine: &Engine, leftovers: &[Leftover]) -> Result<(), RecreateError> {
    for leftover in leftovers {
        match leftover {
            Leftover::OldContainer(record) => match choose_resolution(engine, record).await? {
                Resolution::RollBack => rollback(engine, record, /* plan */ None).await?,
                Resolution::Complete => {
                    retry_transient(async || complete(engine, record).await).await?
                }
            },
            Leftover::UnstartedNew(new) => {
                if_exists(remove_stopped(engine, &temporary_new_name(new)).await)?;
            }
        }
    }
    Ok(())
}

/// Performs the remaining steps: sets both restart policies and renames the old container.
async fn complete(engine: &Engine, record: &OldContainerName) -> Result<(), EngineError> {
    let new = if_exists(engine.inspect_container(&record.new_id).await)?;
    let had_auto_restart = record.policy != AUTO_REMOVE && is_auto_restart(&record.policy);
    // The new container was created with the policy `no` and 0 retries.
    let awaits_policy =
        new.is_some_and(|new| run_state(&new) == RunState::Running && has_policy(&new, "no", 0));
    if had_auto_restart && awaits_policy {
        engine
            .set_restart_policy(&record.new_id, &record.policy, record.retries)
            .await?;
    }
    let temporary_name = temporary_old_name(record);
    let Some(old_container) = if_exists(engine.inspect_container(&temporary_name).await)? else {
        return Ok(());
    };
    ensure_restart_policy(engine, &old_container, ("no", 0)).await?;
    let final_name = final_old_name(&record.name, &record.time);
    engine.rename_container(&temporary_name, &final_name).await
}

/// If the old container started this soon after it was replaced, no user is assumed to have started it. The
/// cause may be clock skew, or a crashing container that restarted just before it was stopped.
const START_MARGIN: Duration = Duration::from_secs(60);

/// Returns whether someone started an old container after it was replaced at `time`.
pub fn ran_since(container: &Value, time: &str) -> bool {
    let started = text(&container["State"]["StartedAt"]).parse::<Timestamp>();
    match (started, parse_stamp(time)) {
        (Ok(started), Some(time)) => started > time + START_MARGIN,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NEW: &str = "0123456789ab";

    fn old_name(policy: &str) -> OldContainerName {
        OldContainerName {
            name: "web".to_owned(),
            time: "20261122T100000Z".to_owned(),
            policy: policy.to_owned(),
            retries: 0,
            was_running: true,
            new_id: NEW.to_owned(),
            machine_id: "89abcdef".to_owned(),
        }
    }

    fn inspected(id: &str, status: &str, minute: u8) -> Option<Value> {
        let state = json!({ "Status": status, "Running": status == "running" });
        let created = format!("2026-11-22T10:{minute:02}:00.1Z");
        Some(json!({ "Id": format!("{id}cdef"), "Created": created, "State": state }))
    }

    #[test]
    fn a_running_replacement_is_never_rolled_back() {
        const OLD: &str = "aaaaaaaaaaaa";
        const OTHER: &str = "bbbbbbbbbbbb";
        let (roll_back, complete) = (Ok(Resolution::RollBack), Ok(Resolution::Complete));
        let old = |status| inspected(OLD, status, 0);
        let new = |status| inspected(NEW, status, 1);
        let copy = |status| inspected(OLD, status, 2);
        let other = |status, minute| inspected(OTHER, status, minute);
        let always = old_name("always");
        for (old, new, name_holder, expected) in [
            // The run was killed before the new container started.
            (old("running"), new("created"), None, roll_back),
            (old("exited"), new("created"), new("created"), roll_back),
            (old("exited"), None, None, roll_back),
            // The run was killed later, so the new container may have served for weeks.
            (old("exited"), new("running"), new("running"), complete),
            // The new container has a different name.
            (old("exited"), new("running"), None, complete),
            (
                old("exited"),
                new("exited"),
                new("exited"),
                Err(Ambiguity::NameHolderStopped),
            ),
            // The user renamed the new container.
            (old("exited"), new("exited"), None, roll_back),
            (
                old("running"),
                new("running"),
                new("running"),
                Err(Ambiguity::BothRunning),
            ),
            // The user created another container.
            (old("exited"), new("created"), other("running", 2), complete),
            (
                old("exited"),
                new("created"),
                other("created", 2),
                Err(Ambiguity::NameHolderStopped),
            ),
        ] {
            let observed = Observed {
                old,
                new,
                name_holder,
            };
            assert_eq!(decide(&always, &observed), expected, "{observed:?}");
        }
        let auto_removed = old_name(AUTO_REMOVE);
        for (old, new, name_holder, expected) in [
            // The original container still exists beside its copy.
            (
                copy("created"),
                new("created"),
                other("running", 0),
                roll_back,
            ),
            (copy("created"), None, None, roll_back),
            // A rollback was killed.
            (copy("created"), None, other("created", 3), roll_back),
            (copy("created"), new("created"), new("created"), roll_back),
            (copy("created"), new("running"), new("running"), complete),
            (copy("exited"), None, None, Err(Ambiguity::CopyWasStarted)),
        ] {
            let observed = Observed {
                old,
                new,
                name_holder,
            };
            assert_eq!(decide(&auto_removed, &observed), expected, "{observed:?}");
        }
    }

    #[test]
    fn an_ambiguous_state_is_refused_with_a_hint_for_each_choice() {
        use base::error::{Explain as _, Kind};
        let error = refusal(&old_name("no"), Ambiguity::NameHolderStopped);
        assert_eq!(error.kind(), Kind::Refused);
        let hint = error.hint().unwrap_or_default();
        // The hint must not rename the old container, whose name records the restart policy.
        let (forward, back) = ("`docker start web`", "`docker rename web web-aside`");
        assert!(hint.contains(forward) && hint.contains(back), "{hint}");
    }

    #[test]
    fn orphans_are_unstarted_containers_from_this_machine() {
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
            orphans(&list, &old_name("no")),
            [
                "web-next-20261122T100000Z.89abcdef",
                "web-before-20261122T100000Z.rm.0.up.0123456789ab.89abcdef"
            ]
        );
        let left = leftovers_in(&list, "web");
        let unused = left
            .iter()
            .filter(|leftover| matches!(leftover, Leftover::UnstartedNew(_)));
        assert_eq!((left.len(), unused.count()), (4, 2), "{left:?}");
        assert!(leftovers_in(&list, "we").is_empty());
    }

    #[test]
    fn a_start_after_the_replacement_is_detected() {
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
