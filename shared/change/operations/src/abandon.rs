// SPDX-License-Identifier: Apache-2.0

//! `rollback --abandon`: closes a run that can be neither resumed nor rolled back. It removes the
//! run's lock files, which would block every other repair, and changes no member's data.

use base::error::ShownError;
use cluster::target;
use diagnosis::view::{ClusterView, Target};
use engine::journal::{Event, Outcome, Run, load_runs};
use engine::{Context, Environment, Kind, Options, command, exit};
use member_manager::NodeRequest;
use member_manager::view::{LockHolder, NodeView};
use model::Observation;
use planner::{Choice, Refusal, RefusalId};

use crate::{nodes, recover};

/// Abandons the run `id`, and returns the exit code. `local_run` is its journal on this machine.
pub async fn abandon(
    mut environment: Environment,
    id: &str,
    local_run: Option<&Run>,
    yes: bool,
) -> Result<u8, ShownError> {
    match local_run {
        Some(run) if run.operation == Kind::Recover => {
            recover::reach_nodes_of(run, &mut environment)
        }
        Some(run) => environment.add_ssh_destination_of(run),
        None => {}
    }
    let run = local_run.cloned().unwrap_or_else(|| Run::from_id(id));
    let mut context = environment.context(environment.cluster(), run.clone());
    match local_run {
        // This fails while another process is executing the run.
        Some(_) => context.open_journal()?,
        None => context.warn(
            "this machine has no journal of the run. Make sure that it is no longer running.",
        ),
    }
    let action = format!("abandon run {} without undoing it", run.run);
    if !(yes || command::confirm(&context, &action, &run.run).await?) {
        return Ok(exit::PLANNED);
    }
    let unlocked_count = match context.cluster.observe_fully().await {
        Ok(observation) => {
            // The run is active elsewhere if its lock in etcd has a token that the local journal does not know.
            let known = context.run();
            if let Ok(Some(holder)) = context.cluster.lock_holder(&observation).await
                && holder.run == known.run
                && !known.tokens.contains(&holder.token)
            {
                return Err(holder.refusal().to_error());
            }
            // An empty target excludes no member, so any healthy voter may receive the release.
            context.adopt(observation.clone(), &Target::default());
            // If the release fails, the lock key in etcd expires with its lease.
            let _ = context.release_etcd_lock().await;
            unlock_nodes(&context, &observation).await?
        }
        // The journal must be closed even if its cluster no longer exists.
        Err(error) if local_run.is_some() => {
            context.warn(&format!(
                "no node was checked for a lock: {}",
                error.message()
            ));
            0
        }
        Err(error) => return Err(error),
    };
    if local_run.is_some_and(Run::is_unfinished) {
        let outcome = Outcome::Abandoned;
        context.write_event(Event::Finished { outcome })?;
    } else if unlocked_count == 0 {
        return Err(ShownError::usage(format!(
            "run \"{id}\" is not unfinished on this machine, and no node that could be checked has its lock"
        ))
        .with_hint("Follow any warning above, and check the run id. If a node still has its lock, name every node with its own `--ssh` or `--docker-host`, because the member list may not lead to it."));
    }
    let result = format!(
        "abandoned: run {} is closed, and nothing was undone",
        run.run
    );
    context.printer.data(&result);
    for (from, to) in &run.set_aside {
        context.note(&format!("The run had moved {from} to {to}."));
    }
    // Name each ssh node in the health command: a recovery or removal can drop it from the member list.
    let discovered = context.cluster.settings().nodes.all();
    for machine in discovered.into_iter().filter_map(|node| node.machine.ok()) {
        if let Some(destination) = machine.name().strip_prefix("ssh://") {
            context.options.add_ssh_destination(destination);
        }
    }
    context.note(&format!(
        "No member was started. Check what remains to be done:\n  {}",
        context.options.health_command()
    ));
    Ok(exit::DONE)
}

/// Removes the run's lock from every reachable node, and returns the number of locks removed.
async fn unlock_nodes(context: &Context, observation: &Observation) -> Result<usize, ShownError> {
    let (run, view) = (context.run(), ClusterView::new(observation));
    let locks_one = matches!(run.operation, Kind::Replace | Kind::Remove);
    let locks_all = run.operation == Kind::Recover || run.operation.locks_all_nodes_during_alarm();
    if !locks_one && !locks_all {
        return Ok(0);
    }
    // A replacement or removal locks only its member's node, so try that first. Use the user's
    // name for it, because the member may be neither listed nor running. Only that node may get a helper pod.
    if locks_one
        && let Ok(resolved) = target::find(observation, &run.named, /* is_node */ true)
    {
        let request = NodeRequest {
            target_name: &run.named,
            ..nodes::open_request(context, observation, &resolved)
        };
        if unlock(context, &request, /* may_use_pod */ true).await? == UnlockResult::Removed {
            return Ok(1);
        }
    }
    let mut count = 0;
    for member in &view.members {
        let resolved = nodes::resolve_member(member);
        let request = nodes::open_request(context, observation, &resolved);
        match unlock(context, &request, /* may_use_pod */ false).await? {
            UnlockResult::Removed => count += 1,
            UnlockResult::NotHeld => {}
            UnlockResult::Unknown => context.warn(&format!(
                "the node of {} could not be checked. If it has a lock, repeat this command when its data directory can be read. That needs access to the node and, if you pass `--helper-binary`, a helper that runs there.",
                member.label()
            )),
        }
    }
    Ok(count)
}

#[derive(PartialEq)]
enum UnlockResult {
    Removed,
    NotHeld,
    Unknown,
}

async fn unlock(
    context: &Context,
    request: &NodeRequest<'_>,
    may_use_pod: bool,
) -> Result<UnlockResult, ShownError> {
    let Ok(Some(node)) = nodes::try_open(context, request, may_use_pod).await else {
        return Ok(UnlockResult::Unknown);
    };
    let Ok(view) = node.manager.observe().await else {
        return Ok(UnlockResult::Unknown);
    };
    // A run also leaves a record on the node. Use that record if the user has deleted the lock file.
    let recorded_run = view.record.map(|record| record.run);
    let holder = view.lock.map(|lock| lock.run).or(recorded_run);
    if holder.as_ref() == Some(&context.lock_holder.run) {
        node.manager.release().await?;
        context.note(&format!("Removed the run's lock from {}.", view.place));
        return Ok(UnlockResult::Removed);
    }
    let mut obstacles = view.obstacles.iter();
    if obstacles.any(|it| matches!(it.refusal, RefusalId::HelperFailed | RefusalId::NoHelper)) {
        return Ok(UnlockResult::Unknown);
    }
    Ok(UnlockResult::NotHeld)
}

/// The refusal for a node that has another run's lock file. It says how to finish or abandon that run.
pub(crate) fn lock_file_refusal(
    holder: &LockHolder,
    node: &NodeView,
    options: &Options,
) -> Refusal {
    let LockHolder {
        run, who, since, ..
    } = holder;
    let sentence = format!(
        "{} is locked by run {run}, which {who} started at {since}",
        node.place
    );
    let refusal = |remedy| Refusal::new(RefusalId::AnotherReplace, sentence, remedy);
    let abandon = [options.abandon_command(run)];
    let local_runs = load_runs(&options.runs_dir).unwrap_or_default();
    let record = node.record.as_ref().filter(|record| record.run == *run);
    let resume_name = match (local_runs.iter().find(|local| local.run == *run), record) {
        (Some(local), _) if local.is_unfinished() => run,
        (Some(_), _) => {
            return refusal("That run is closed. Remove its lock.").with_commands(abandon);
        }
        // Without a local journal, a replacement can be resumed by member name from the record on the node.
        (None, Some(record)) => &record.member,
        (None, None) => {
            let remedy = "Wait for that run, or resume it on the machine that started it. Only if \
                          it has ended and cannot be resumed there, abandon it.";
            return refusal(remedy).with_commands(abandon);
        }
    };
    refusal("Wait for that run if it is still running.").with_choices([
        Choice::new("Resume it.", [options.resume_command(resume_name).into()]),
        Choice::new(
            "If it can be neither resumed nor rolled back, abandon it.",
            abandon.map(Into::into),
        ),
    ])
}
