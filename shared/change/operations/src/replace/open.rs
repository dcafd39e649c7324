// SPDX-License-Identifier: Apache-2.0

//! Opens a replacement: finds and observes the member and its node, and changes neither. A run is
//! one replacement. Its journal is on the machine that started it, and a record on the node lets
//! another machine take it over. A definition is the member's container, manifest or unit.

use std::rc::Rc;
use std::time::Duration;

use base::error::ShownError;
use base::plugin::Plugin;
use base::shell::quote;
use cluster::next_start::Horizon;
use cluster::target::ResolvedTarget;
use diagnosis::blockers::Candidate;
use diagnosis::view::{ClusterView, Target};
use engine::journal::{Event, Journal, Outcome, Run, is_in_use, load_runs};
use engine::{Cluster, Context, Environment, Kind, Options, StepId, stamp};
use jiff::Timestamp;
use member_manager::view::LockHolder;
use member_manager::{
    MemberDefinition, MemberManager, NodeRequest, OpenOutcome, RESCUE_AFTER, RESCUE_BEFORE,
    RunRecord,
};
use model::{ClusterId, MemberId, Observation};
use planner::RefusalId;

use super::Replacement;
use super::same_data::check_leader_log;
use crate::member::state::TargetState;
use crate::replace::promote::Promotion;
use crate::{Continuation, way_back};

/// How often to try comparing the members' hashes. A compaction or a lagging member can briefly prevent it.
const HASH_ATTEMPTS: u32 = 3;

/// How long a local journal must be idle before its run can count as finished by another machine.
const IDLE_SECONDS: i64 = 3600;

/// A stopped member without data, which is to join a recovered cluster.
pub(crate) struct Joiner {
    pub target: Target,
    pub node: Rc<dyn MemberManager>,
    pub definition: MemberDefinition,
}

/// The operation that the `node` command chooses for a member.
pub enum Repair {
    Replace(Box<Replacement>),
    Promote(Box<Promotion>),
}

impl Repair {
    /// Opens a promotion for a working learner, and a replacement for any other member. A learner is replaced
    /// too if its data differs, if it is part of an unfinished replacement, or if the user insists.
    pub async fn open(mut environment: Environment, name: &str) -> Result<Self, ShownError> {
        let is_reopen = false;
        let mut located = LocatedMember::locate(environment.clone(), name, is_reopen).await?;
        let view = ClusterView::new(&located.observation);
        let candidate = Candidate::new(view, located.resolved.target.clone());
        if located.unfinished.is_none()
            && !environment.options.overrides(RefusalId::TargetHealthy)
            && let Some(run) = Promotion::find_or_create_run(&candidate, name, &environment)?
        {
            let (cluster, observation) = (located.cluster, located.observation);
            let promotion = Promotion::new(environment.clone(), cluster, observation, run).await;
            let Some(difference) = promotion.difference_before_run().await else {
                return Ok(Self::Promote(Box::new(promotion)));
            };
            environment.printer.warning(&format!(
                "the learner {name} cannot be promoted, because its data differs: {difference}"
            ));
            let overridden = &mut environment.options.choices.overridden;
            overridden.push(RefusalId::TargetHealthy);
            located = LocatedMember::locate(environment.clone(), name, is_reopen).await?;
        }
        let replacement = Replacement::from_located(located, name, is_reopen).await?;
        let mut replacement = replacement
            .begin_anew_if_finished_elsewhere(environment, name)
            .await?;
        replacement.check_way_back().await;
        replacement.compare_data().await;
        if replacement.state.unfinished_run.is_none() {
            replacement.context.run_mut().old_id = replacement.state.id_to_remove();
        }
        Ok(Self::Replace(Box::new(replacement)))
    }
}

/// The member and its unfinished replacement, before its node is opened.
struct LocatedMember {
    environment: Environment,
    cluster: Cluster,
    observation: Observation,
    /// The name under which the member was found.
    member_name: String,
    resolved: ResolvedTarget,
    unfinished: Option<Run>,
}

impl LocatedMember {
    /// Finds the member `name`. For the commands `resume` and `rollback` (`is_reopen`), `name` can also
    /// identify an unfinished run, in which case that run's member is found.
    async fn locate(
        mut environment: Environment,
        name: &str,
        is_reopen: bool,
    ) -> Result<Self, ShownError> {
        let runs = environment.unfinished_runs(Kind::Replace)?;
        let named_runs = || runs.iter().filter(|run| run.is_unfinished_with_name(name));
        named_runs().for_each(|run| environment.add_ssh_destination_of(run));
        let cluster = environment.cluster();
        let resumed_run = named_runs().next().filter(|_| is_reopen);
        let not_found_hint = |observation: &Observation| {
            // A resumed run's member can be unlisted and have no container, as after a Docker prune.
            if let Some(run) = resumed_run
                && observation.has_current_list()
                && check_same_cluster(&run.member, &run.cluster, observation.cluster_id).is_ok()
                && let Some(hint) = rescue_hint(run, /* is_listed */ false)
            {
                return Some(hint);
            }
            missing_member_hint(observation, name)
        };
        let (observation, member_name, resolved) =
            engine::target::locate(&cluster, name, resumed_run, not_found_hint).await?;
        let cluster_id = ClusterView::new(&observation).answering_cluster();
        if let Some(resumed_run) = resumed_run {
            check_same_cluster(&resumed_run.member, &resumed_run.cluster, cluster_id)?;
        }
        let unfinished = resumed_run.or_else(|| {
            runs.iter()
                .find(|run| run.concerns(&resolved.target, name, cluster_id))
        });
        Ok(Self {
            unfinished: unfinished.cloned(),
            environment,
            cluster,
            observation,
            member_name,
            resolved,
        })
    }
}

impl Replacement {
    /// Opens a new replacement of the member `name`, or continues that member's unfinished replacement.
    pub async fn open(environment: Environment, name: &str) -> Result<Self, ShownError> {
        let replacement = Self::find(environment.clone(), name, /* is_reopen */ false).await?;
        replacement
            .begin_anew_if_finished_elsewhere(environment, name)
            .await
    }

    async fn begin_anew_if_finished_elsewhere(
        self,
        environment: Environment,
        name: &str,
    ) -> Result<Self, ShownError> {
        let run = self.context.run();
        if !is_finished_elsewhere(&run, &self.state) {
            return Ok(self);
        }
        let outcome = Outcome::Obsolete;
        Journal::open(&environment.options.runs_dir, &run.run)?
            .write(Event::Finished { outcome })?;
        Self::find(environment, name, /* is_reopen */ false).await
    }

    /// Opens the unfinished run called `name`, which may have been started on another machine.
    pub(crate) async fn reopen(
        environment: Environment,
        name: &str,
        continuation: Continuation,
    ) -> Result<Self, ShownError> {
        let mut replacement = Self::find(environment, name, /* is_reopen */ true).await?;
        let Self { context, state, .. } = &replacement;
        if state.unfinished_run.is_none() {
            return Err(
                ShownError::usage(format!("no replacement of \"{name}\" is unfinished"))
                    .with_hint("start one with `kubectl etcd-replace node NAME`"),
            );
        }
        let record = state.node.record.as_ref();
        let recorded_aside_dir = record.and_then(|record| record.aside_dir.clone());
        if continuation == Continuation::Resume
            && context.options.aside_dir.is_none()
            && let Some(path) = recorded_aside_dir.or(context.run().aside_dir)
        {
            let message = format!("this replacement was started with `--aside-dir {path}`");
            let hint = "pass the same flag again, because the old data is being moved there";
            return Err(ShownError::usage(message).with_hint(hint));
        }
        if continuation == Continuation::Resume {
            replacement.check_way_back().await;
        }
        replacement.compare_data().await;
        Ok(replacement)
    }

    /// Compares the member's data with the cluster's, and the leader's log with its database.
    async fn compare_data(&mut self) {
        let before = self.state.clone();
        let check_log = async {
            // A member that has been added is compared itself.
            if before.entry_is_successor() {
                return None;
            }
            check_leader_log(&self.context, &before.candidate(&self.context.options)).await
        };
        ((), self.mismatch) =
            tokio::join!(self.state.compare_data(&self.context), Box::pin(check_log));
    }

    /// Finds out whether a member that works has damaged files, and whether its successor could start.
    async fn check_way_back(&mut self) {
        let state = &self.state;
        if state.target_health().is_some_and(|it| it.is_healthy()) && !state.entry_is_successor() {
            // The damage only matters as the reason to replace a healthy member.
            let horizon = match self.context.options.overrides(RefusalId::TargetHealthy) {
                true => Horizon::Rejoin,
                false => Horizon::Restart,
            };
            self.state.way_back =
                way_back::check(&self.context, &state.view(), &state.target, horizon).await;
        }
    }

    /// Opens a replacement that runs as a step of `parent`, with its journal in `options.runs_dir`.
    pub(crate) async fn rejoin(
        parent: &Context,
        (cluster, observation): (Cluster, Observation),
        options: Options,
        joiner: Joiner,
    ) -> Result<Self, ShownError> {
        let parent_run = parent.run();
        let mut run = load_runs(&options.runs_dir)?.pop().unwrap_or_else(|| Run {
            run: parent_run.run,
            stamp: parent_run.stamp,
            ..Run::new(Kind::Replace, &joiner.target.name)
        });
        run.snapshot = parent_run.snapshot;
        let node = joiner.node;
        let mut state = TargetState::read(&cluster, &*node, observation, joiner.target).await?;
        state.continue_run(&run);
        let context = parent.nested(cluster, options, run);
        Ok(Self {
            is_rejoin: true,
            ..Self::new(context, node, state, Some(joiner.definition))
        })
    }

    /// Builds the replacement. A run that has not begun gets its member and cluster from `state`.
    pub(super) fn new(
        mut context: Context,
        node: Rc<dyn MemberManager>,
        mut state: TargetState,
        definition: Option<MemberDefinition>,
    ) -> Self {
        context.node = Some(Rc::clone(&node));
        state
            .foreign_lock
            .take_if(|holder| context.may_take_lock_of(holder));
        context.adopt(state.observation.clone(), &state.target);
        let run = context.run_mut();
        run.place = node.description();
        if run.begun_at.is_none() {
            run.member.clone_from(&state.target.name);
            let cluster_id = state.observation.cluster_id.map(|id| id.to_string());
            run.cluster = cluster_id.unwrap_or_default();
            // A member that rejoins a recovered cluster has no old id to remove. That is the only case in
            // which `unfinished_run` is set before the run begins.
            let is_rejoin = state.unfinished_run.is_some();
            run.old_id = state.id_to_remove().filter(|_| !is_rejoin);
            run.survivors.clone_from(&state.planned_survivors);
        }
        let others = state.others();
        Self {
            initial_others: Vec::from_iter(others.iter().map(|m| (m.id(), m.label().to_owned()))),
            snapshot_stamp: stamp(Timestamp::now()),
            is_rejoin: false,
            api_server_status: None,
            mismatch: None,
            context,
            node,
            state,
            definition,
        }
    }

    /// With `is_reopen`, `name` may also be a run id, or a member whose run began on another machine.
    async fn find(
        environment: Environment,
        name: &str,
        is_reopen: bool,
    ) -> Result<Self, ShownError> {
        let located = LocatedMember::locate(environment, name, is_reopen).await?;
        Self::from_located(located, name, is_reopen).await
    }

    /// Opens the member's node. An unfinished run in the local journal is continued. If the journal has
    /// none, `resume` and `rollback` (`is_reopen`) take over the run that is recorded on the node.
    async fn from_located(
        located: LocatedMember,
        name: &str,
        is_reopen: bool,
    ) -> Result<Self, ShownError> {
        let LocatedMember {
            environment,
            cluster,
            observation,
            member_name,
            mut resolved,
            unfinished,
        } = located;
        let (mut options, unfinished) = (environment.options, unfinished.as_ref());
        let cluster_id = ClusterView::new(&observation).answering_cluster();
        if let Some(run) = unfinished {
            if resolved.target.name.is_empty() {
                resolved.target.name.clone_from(&run.member);
            }
            // Some old data may be in the run's `--aside-dir`. For `resume`, `reopen` requires the flag.
            if !is_reopen && options.aside_dir.is_none() {
                options.aside_dir.clone_from(&run.aside_dir);
            }
        }
        let mut run = unfinished
            .cloned()
            .unwrap_or_else(|| Run::new(Kind::Replace, name));
        let mut node = open_node(
            &cluster,
            &observation,
            &resolved,
            &member_name,
            &run,
            &mut options,
        )
        .await?;
        let mut state = TargetState::read(&cluster, &*node, observation, resolved.target).await?;
        if unfinished.is_some() {
            state.continue_run(&run);
        } else if is_reopen && let Some(record) = &state.node.record {
            check_same_cluster(&record.member, &record.cluster, cluster_id).map_err(|error| {
                let command = options.abandon_command(&record.run);
                error.with_hint(format!(
                    "If that cluster no longer exists, abandon the run:\n  {command}"
                ))
            })?;
            run = run_from_record(record, name);
            node.set_run_id(&run.run);
            state.continue_run(&run);
        }
        // Observe again if a TLS handshake timed out, or the members' hashes could not be compared.
        if state.has_handshake_timeout() {
            // A longer timeout tells a busy machine, which responds late, from a frozen machine.
            state.observation = cluster.observe_with_long_timeout().await?;
        }
        for _ in 1..HASH_ATTEMPTS {
            if state.base_candidate().should_compare_again() {
                tokio::time::sleep(Duration::from_secs(1)).await;
                state.observation = cluster.observe_members(/* with_hashes */ true).await?;
            }
        }
        let definition = match state.unfinished_run {
            Some(_) => update_run(&mut run, &state)?,
            None => None,
        };
        let context = Context::new(cluster, options, environment.printer, run);
        Ok(Self::new(context, node.into(), state, definition))
    }
}

/// Opens the member's node for `run`, and stores in `options` how it was reached.
async fn open_node(
    cluster: &Cluster,
    observation: &Observation,
    resolved: &ResolvedTarget,
    member_name: &str,
    run: &Run,
    options: &mut Options,
) -> Result<Box<dyn MemberManager>, ShownError> {
    // Opening a node takes over the node helpers with the same run id. If another process is still executing
    // this run, use a new id, so that a read-only command leaves that process's helpers alone.
    let helper_run_id = match is_in_use(&options.runs_dir, &run.run)? {
        true => Run::new(Kind::Replace, member_name).run,
        false => run.run.clone(),
    };
    let aside_dir = options.aside_dir.clone();
    let request = NodeRequest {
        settings: cluster.settings(),
        observation,
        target: &resolved.target,
        target_name: member_name,
        process: resolved.process.as_ref(),
        aside_dir: aside_dir.as_deref(),
        run_id: &helper_run_id,
    };
    match cluster.open_node(&request, options).await? {
        OpenOutcome::Ready(mut node) => {
            options.remember_node(&request);
            node.set_run_id(&run.run);
            Ok(node)
        }
        OpenOutcome::Refused(mut refusal) => {
            let is_listed = observation
                .listed()
                .any(|(entry, _)| Some(entry.id) == run.old_id);
            if refusal.id == RefusalId::ProcessAbsent
                && let Some(hint) = rescue_hint(run, is_listed)
            {
                refusal.remedy = format!("{hint}. Otherwise: {}", refusal.remedy);
            }
            Err(refusal.to_error())
        }
    }
}

/// Updates an unfinished run from the observed `state`. Returns its saved definition, if any.
fn update_run(run: &mut Run, state: &TargetState) -> Result<Option<MemberDefinition>, ShownError> {
    if was_continued_elsewhere(run, state.node.lock.as_ref()) {
        // The other machine may have reached any step, so assume the last one.
        run.furthest = Some(StepId::Verify);
    }
    // Forget the snapshot, so that a new one is taken, if nothing is removed yet or the file is gone. A run
    // without an `old_id` has no member to remove, so it first removes something in the step `SetAside`.
    let is_nothing_removed = state.id_to_remove().is_some()
        || (run.old_id.is_none() && run.furthest < Some(StepId::SetAside));
    run.snapshot
        .take_if(|path| is_nothing_removed || !(path.is_file() || path.starts_with("ssh:")));
    // Use the local definition only if the step `Save` has finished, which sets `restart_policy`. An
    // unfinished `Save` must run again, because it may still have to write the record on the node.
    if run.restart_policy.is_some()
        && let Some(stored) = engine::definition::load(&run.folder)?
    {
        return Ok(Some(stored));
    }
    let record = state.node.record.as_ref();
    Ok(node_definition(record, &run.run, run.old_id))
}

fn check_same_cluster(
    member: &str,
    cluster: &str,
    answering: Option<ClusterId>,
) -> Result<(), ShownError> {
    match answering {
        Some(answering) if answering.to_string() != cluster => Err(ShownError::usage(format!(
            "the unfinished replacement of \"{member}\" belongs to cluster {cluster}, but cluster {answering} was reached"
        ))
        .with_hint("pass the access flags with which the replacement was started")),
        _ => Ok(()),
    }
}

/// Says how to add a member that is only in another member's `--initial-cluster`. The user must
/// confirm its address, which may now belong to another machine.
fn missing_member_hint(observation: &Observation, name: &str) -> Option<String> {
    let view = ClusterView::new(observation);
    let mut missing = view.missing_members().into_iter();
    let missing = missing.find(|member| member.name == name || member.host == name)?;
    let arguments = format!("node {}", quote(name));
    let command = view
        .flags_including_node(&missing)
        .map(|flags| Plugin::Replace.line_with(&arguments, &flags));
    Some(format!(
        "{} is not in the member list, but the settings of {} name it at {}. If that is still its \
         address, add it again with access to its node{}",
        missing.name,
        missing.named_by,
        missing.host,
        command.map_or_else(String::new, |command| format!(":\n  $ {command}"))
    ))
}

/// Says which saved script re-creates the etcd process if it has disappeared during `run`. The script uses
/// the old settings if the old member `is_listed`, and otherwise the new settings.
fn rescue_hint(run: &Run, is_listed: bool) -> Option<String> {
    // The scripts exist only if this machine has the run's journal, with a saved definition.
    run.last_at?;
    engine::definition::load(&run.folder).ok()??;
    let script = match is_listed {
        true => RESCUE_BEFORE,
        false => RESCUE_AFTER,
    };
    Some(format!(
        "its settings are kept: run \"{}\" on its node to re-create it, then resume",
        run.folder.join(script).display()
    ))
}

/// Whether another machine has finished the run: the local journal is idle, a new voter has taken
/// the old member's place, and the run's lock and record are gone from the node.
fn is_finished_elsewhere(run: &Run, state: &TargetState) -> bool {
    let idle_time = run.last_at.map(|at| Timestamp::now().duration_since(at));
    let is_voter = state
        .entry()
        .is_some_and(|entry| entry.is_started() && !entry.is_learner);
    let (node, unreadable) = (&state.node, [RefusalId::HelperFailed, RefusalId::NoHelper]);
    let mut obstacles = node.obstacles.iter();
    let was_node_read = obstacles.all(|o| !unreadable.contains(&o.refusal));
    // Data in a container's own layer never has a lock file, so a missing one proves nothing there.
    let is_released = node.lock.is_none() && node.record.is_none() && !node.data.in_container_layer;
    let is_idle = idle_time.is_some_and(|time| time.as_secs() > IDLE_SECONDS);
    is_idle && is_voter && state.entry_is_successor() && was_node_read && is_released
}

/// Returns the definition in the node's record, if it is for this run and `old_id`. A run that goes
/// on to replace its own new member changes `old_id`, which makes the record outdated.
fn node_definition(
    record: Option<&RunRecord>,
    run: &str,
    old_id: Option<MemberId>,
) -> Option<MemberDefinition> {
    let record = record.filter(|record| record.run == run && record.old_id == old_id)?;
    Some(record.saved.clone())
}

/// Whether the run's lock file was written by a process that the local journal does not know.
fn was_continued_elsewhere(run: &Run, lock: Option<&LockHolder>) -> bool {
    lock.is_some_and(|lock| lock.run == run.run && !run.tokens.contains(&lock.token))
}

/// A run that was started on another machine, where it may have reached any step.
fn run_from_record(record: &RunRecord, given_name: &str) -> Run {
    Run {
        run: record.run.clone(),
        member: record.member.clone(),
        named: given_name.to_owned(),
        cluster: record.cluster.clone(),
        old_id: record.old_id,
        stamp: record.stamp.clone(),
        who: record.who.clone(),
        begun_at: Some(record.since.parse().unwrap_or_else(|_| Timestamp::now())),
        furthest: Some(StepId::Verify),
        ..Run::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definition_of_the_previous_member_is_not_used_for_its_successor() {
        let record = RunRecord {
            run: "r".to_owned(),
            old_id: Some(MemberId(0xa1)),
            ..RunRecord::default()
        };
        let saved_for =
            |run: &str, old_id| node_definition(Some(&record), run, Some(MemberId(old_id)));
        assert_eq!(saved_for("r", 0xa1), Some(record.saved.clone()));
        assert_eq!(saved_for("r", 0xa9), None);
        assert_eq!(saved_for("another", 0xa1), None);
    }

    /// If the local journal were trusted, a rollback could start etcd after another machine moved its data.
    #[test]
    fn a_run_that_another_machine_continued_may_have_reached_any_step() {
        let run = Run {
            run: "r".to_owned(),
            tokens: vec!["ours".to_owned()],
            ..Run::default()
        };
        let lock = |run: &str, token: &str| LockHolder {
            run: run.to_owned(),
            token: token.to_owned(),
            ..LockHolder::default()
        };
        assert!(was_continued_elsewhere(&run, Some(&lock("r", "theirs"))));
        assert!(!was_continued_elsewhere(&run, Some(&lock("r", "ours"))));
        assert!(!was_continued_elsewhere(&run, Some(&lock("x", "theirs"))));
        assert!(!was_continued_elsewhere(&run, None));
        let taken_over = run_from_record(&RunRecord::default(), "n2");
        assert_eq!(taken_over.furthest, Some(StepId::Verify));
    }
}
