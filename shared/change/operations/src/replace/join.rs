// SPDX-License-Identifier: Apache-2.0

//! The steps that bring the new member (the *successor*) into the cluster. `state.entry()` is its
//! node's entry in etcd's member list, and the *survivors* are the other healthy voters.
//! `state.id_to_remove()` is `None` if there is no such entry, or if the new member can use it.
//! For messages, a node's `place` describes where etcd runs.

use std::cell::Cell;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::error::ShownError;
use base::retry::Retry;
use base::shell::quote;
use diagnosis::view::{ClusterView, majority_leader};
use engine::journal::Event;
use engine::{Failure, Step, StepId, StepText};
use etcd_files::Comparison;
use member_manager::NodeStep;
use member_manager::view::{NodeView, RuntimeState};
use planner::{Refusal, RefusalId};

use super::Replacement;
use super::publish::{has_stored_snapshot, restart_if_stalled};
use super::same_data::{Mismatch, compare_with_leader, not_compared, not_compared_yet};
use crate::member::state::{TargetProcess, TargetState};
use crate::replace::promote::request_promotion;
use crate::steps::{ClusterOperation as _, MemberOperation as _};

/// How long to retry. etcd adds a member only after its peer connections have lasted five seconds.
const ADD_SECONDS: u32 = 20;

pub struct Add;

#[async_trait(?Send)]
impl Step<Replacement> for Add {
    fn id(&self) -> StepId {
        StepId::Add
    }

    fn is_done(&self, Replacement { state, .. }: &Replacement) -> bool {
        // An RKE2 or k3s server (`joins_itself`) adds its own entry when it starts.
        state.node.joins_itself || (state.entry().is_some() && state.id_to_remove().is_none())
    }

    fn describe(&self, replacement: &Replacement) -> StepText {
        let (state, learner) = (&replacement.state, replacement.candidate().adds_learner());
        let (name, urls) = (&state.target.name, state.target.peer_urls.join(","));
        let role = if learner { "learner" } else { "voter" };
        let flag = if learner { "--learner " } else { "" };
        let add = format!(
            "member add {} {flag}--peer-urls={}",
            quote(name),
            quote(&urls)
        );
        let effect = format!("Add {name} at {urls} as a {role}, with a new id.");
        StepText::new(effect, [state.etcdctl(&add)])
    }

    async fn run(&self, replacement: &mut Replacement) -> Result<(), Failure> {
        let learner = replacement.candidate().adds_learner();
        // `Ok(Some(problem))` repeats the attempt, and `Ok(None)` means success.
        engine::poll(replacement, ADD_SECONDS, async |replacement| {
            let (context, target) = (&replacement.context, &replacement.state.target);
            context.check_before_change().await?;
            let urls = target.peer_urls.clone();
            let request = async {
                let client = context.survivor_client().await?;
                Ok(client.member_add(urls, learner).await?)
            };
            let response: Result<_, ShownError> = request.await;
            // The response can be lost, so only the member list decides whether the member was added.
            let list = match context.agreed_member_list().await {
                Ok(list) => list,
                Err(error) => return Ok(Some(error)),
            };
            let added = list.iter().find(|e| target.has_any_peer_url(&e.peer_urls));
            let Some(id) = added.map(|entry| entry.id) else {
                let missing = "the new member is not in the member list after it was added";
                return Ok(response.err().or(Some(ShownError::failed(missing))));
            };
            context.write_event(Event::Added { id, learner })?;
            Ok(None)
        })
        .await?;
        replacement.observe(/* with_hashes */ false).await
    }
}

/// Starts etcd on the node with the settings that join the existing cluster.
pub struct Recreate;

#[async_trait(?Send)]
impl Step<Replacement> for Recreate {
    fn id(&self) -> StepId {
        StepId::Recreate
    }

    fn is_done(&self, replacement: &Replacement) -> bool {
        let (state, definition) = (&replacement.state, &replacement.definition);
        let is_started = matches!(
            state.node.runtime,
            RuntimeState::Running | RuntimeState::CrashLooping
        );
        // `Stop` disabled the restarts, so this step is not done until the saved policy is back.
        let policy = definition.as_ref().map(|saved| &saved.restart_policy);
        let has_original_policy = policy.is_none_or(|policy| *policy == state.node.restart_policy);
        state.runs_successor() && is_started && has_original_policy
    }

    fn describe(&self, replacement: &Replacement) -> StepText {
        let (node, view) = (&replacement.node, &replacement.state.node);
        let new = &replacement.join_settings();
        let stamp = &replacement.context.run().stamp;
        let commands = node.manual_commands(NodeStep::Recreate { new, stamp });
        if let Some(manager_wording) = &view.wording.recreate {
            return StepText::new(manager_wording, commands);
        }
        if replacement.state.has_join_settings() {
            let place = &view.place;
            let effect = format!("Start {place}. Its configuration is already correct.");
            // The commands start from the old definition, which an unfinished run may have replaced.
            let is_new_run = replacement.state.unfinished_run.is_none();
            return StepText::new(effect, commands.into_iter().filter(|_| is_new_run));
        }
        let flags = new.removed.iter();
        let removed: String = flags.map(|flag| format!(", without --{flag}")).collect();
        let action = match &view.settings.config_file {
            Some(file) => format!("Edit \"{file}\" and start"),
            None => "Re-create and start".to_owned(),
        };
        let effect = format!(
            "{action} {} with --initial-cluster-state=existing and --initial-cluster={}{removed}. \
             The old configuration is kept.",
            view.place, new.initial_cluster
        );
        StepText::new(effect, commands)
    }

    async fn run(&self, replacement: &mut Replacement) -> Result<(), Failure> {
        let definition = replacement.definition().ok_or_else(|| {
            Failure::failed("cannot start the member because its configuration was not saved")
        })?;
        let Replacement { context, node, .. } = &*replacement;
        context.check_before_change().await?;
        let (settings, stamp) = (replacement.join_settings(), context.run().stamp);
        node.write_join_settings(&settings, &stamp).await?;
        let state = &replacement.state;
        if state.node.joins_separately
            && !(state.node.restarts_by_itself && state.data_matches_entry())
        {
            tokio::select! {
                ended = node.run_joining_etcd(&settings) => ended?,
                received = wait_for_data(replacement) => received?,
            }
        }
        context.check_before_change().await?;
        node.start(definition).await?;
        node.clear_cache();
        // The next step begins with an observation, unless it seems to be done already.
        match Wait.is_done(replacement) {
            true => replacement.observe(/* with_hashes */ false).await,
            false => Ok(()),
        }
    }
}

/// Waits until the temporary etcd serves as the new member, which it does once it has caught up.
async fn wait_for_data(Replacement { context, state, .. }: &Replacement) -> Result<(), ShownError> {
    const SERVICE_CHECK_INTERVAL: Duration = Duration::from_secs(45);
    let checked_at = Cell::new(Instant::now());
    context
        .wait_for("receiving the data", async || {
            let observation = context
                .cluster
                .observe_members(/* with_hashes */ false)
                .await?;
            let view = ClusterView::new(&observation);
            // A tool that applies the Service again can undo the patch that this run needed.
            if checked_at.get().elapsed() > SERVICE_CHECK_INTERVAL {
                checked_at.set(Instant::now());
                let current = context.cluster.observe_fully().await?;
                if let Some(refusal) = ClusterView::new(&current).service_refusal() {
                    context.warn(&format!(
                        "the join cannot finish while {}. {}",
                        refusal.sentence,
                        refusal.hint()
                    ));
                }
            }
            match view
                .member_of(&state.target)
                .map_or(Some("is not listed"), |it| it.health.reason())
            {
                Some(reason) => Err(ShownError::failed(format!("the new member: {reason}"))),
                None => Ok(()),
            }
        })
        .await
}

/// When to warn that the member has not started. A kubelet normally starts a pod within seconds.
const START_WARNING_DELAY: Duration = Duration::from_secs(45);

/// After this time, the absence of a leader is no longer explained by an election.
const ELECTION_SECONDS: u32 = 30;

/// Waits until the new member is a healthy voter, and promotes it if it is a learner.
pub struct Wait;

#[async_trait(?Send)]
impl Step<Replacement> for Wait {
    fn id(&self) -> StepId {
        StepId::Wait
    }

    fn is_done(&self, Replacement { state, .. }: &Replacement) -> bool {
        let entry = state.entry();
        state.node.pending_start.is_none()
            && state.id_to_remove().is_none()
            && entry.is_some_and(|entry| entry.is_started() && !entry.is_learner)
            && state.target_health().is_some_and(|h| h.is_healthy())
    }

    fn describe(&self, replacement: &Replacement) -> StepText {
        let state = &replacement.state;
        let mut commands = Vec::new();
        let mut effect = "Wait until the new member has started and received the data.".to_owned();
        if replacement.candidate().adds_learner() && state.node.reset.is_none() {
            effect.push_str(
                " Then compare that data with the leader's, and promote it to a voting member.",
            );
            // Send the promotion to the leader if it is a survivor, or else to the most advanced survivor.
            let mut survivors = state.survivors().into_iter();
            let leader = survivors.find(|peer| Some(peer.id()) == state.leader());
            let leader = leader.or_else(|| state.most_advanced());
            let leader = leader.map(|peer| peer.id());
            commands.push(state.commands().etcdctl(leader, "member promote NEW_ID"));
        }
        StepText { effect, commands }
    }

    async fn run(&self, replacement: &mut Replacement) -> Result<(), Failure> {
        wait_until_voter(replacement).await
    }
}

/// Polls and promotes the new member. Fails on a timeout, a lost quorum or a removed entry.
async fn wait_until_voter(replacement: &mut Replacement) -> Result<(), Failure> {
    let activity = "waiting for the new member";
    let progress = replacement.context.progress(activity, None);
    let began = Instant::now();
    let mut promotion_error = None;
    let (mut has_warned, mut promotion) = (false, PromotionTiming::default());
    let mut quorum_wait = Retry::for_seconds(ELECTION_SECONDS);
    let mut unread_wait = None;
    Box::pin(restart_if_stalled(replacement)).await?;
    let mut with_hashes = false;
    loop {
        replacement
            .observe(std::mem::take(&mut with_hashes))
            .await?;
        if Wait.is_done(replacement) {
            return Ok(());
        }
        let wait_text = waiting_message(&replacement.state);
        let is_list_confirmed = replacement.state.observation.has_current_list();
        match replacement.state.entry().cloned() {
            // Waiting does not fix wrong data. The next step reports it.
            Some(entry)
                if entry.is_started() && replacement.state.view().has_wrong_data(entry.id) =>
            {
                return Ok(());
            }
            Some(_) if !promotion.is_due(&replacement.state) => {}
            // The leader rejects the promotion until the learner has caught up.
            Some(entry) if entry.is_started() && entry.is_learner => {
                let promoted = match Box::pin(check_learner(replacement, &mut unread_wait)).await {
                    Ok(()) => request_promotion(replacement, entry.id).await,
                    unfit => unfit,
                };
                match promoted {
                    Ok(()) => {
                        // `Verify` uses this observation, unless it has to wait for a server first.
                        with_hashes = !replacement.state.node.joins_itself;
                        continue;
                    }
                    Err(Failure::Failed(error)) => promotion_error = Some(error),
                    Err(other) => return Err(other),
                }
            }
            // An RKE2 or k3s server has yet to add itself, or tries again after the leader dropped it.
            None if replacement.state.node.joins_itself => stop_if_foreign(replacement).await?,
            None if is_list_confirmed => {
                return Err(Failure::failed(
                    "the new member is no longer in the member list",
                ));
            }
            // The member has not started yet, or the list is unconfirmed during an election.
            _ => {}
        }
        // The cluster needs a quorum, now or when the new voter starts.
        let state = &replacement.state;
        let is_unstarted_voter = state
            .entry()
            .is_some_and(|e| !e.is_started() && !e.is_learner);
        let may_have_quorum = is_unstarted_voter
            || !state.survivors().is_empty()
            || majority_leader(&state.observation).is_some();
        // Give up only after `ELECTION_SECONDS` in a row without a quorum.
        if may_have_quorum {
            quorum_wait = Retry::for_seconds(ELECTION_SECONDS);
        } else if !quorum_wait.next_attempt() {
            return Err(replacement.context.no_survivor_error().into());
        }
        if began.elapsed() > replacement.context.options.wait_timeout() {
            return Err(timeout_failure(replacement, &wait_text, promotion_error));
        }
        let view = &replacement.state.node;
        if !has_warned && let Some(warning) = start_warning(view, &wait_text, began.elapsed()) {
            replacement.context.warn(&warning);
            has_warned = true;
        }
        progress.set_message(wait_text);
        replacement.context.pause().await?;
    }
}

/// Succeeds if the learner has the leader's data. `Failure::Failed` means that this is not known yet. `unread_wait`
/// limits the attempts on a learner that serves but cannot be read.
async fn check_learner(
    replacement: &mut Replacement,
    unread_wait: &mut Option<Retry>,
) -> Result<(), Failure> {
    let (context, candidate) = (&replacement.context, replacement.candidate());
    let mismatch = match compare_with_leader(context, &candidate).await {
        Ok(Comparison::Agrees) => return Ok(()),
        Ok(Comparison::NotCompared(why)) => return Err(not_compared_yet(&why)),
        Ok(Comparison::Differs(what)) => Mismatch::Learner(what),
        Err(_) if is_unreachable_copy(replacement).await => return Ok(()),
        Err(_) if context.options.overrides(RefusalId::HashUnknown) => return Ok(()),
        Err(error) => {
            if replacement.state.target_answers()
                && !unread_wait
                    .get_or_insert_with(|| Retry::for_seconds(ELECTION_SECONDS))
                    .next_attempt()
            {
                return engine::refuse(not_compared(&candidate, &error));
            }
            return Err(error.into());
        }
    };
    let mut refusal = mismatch.refusal(
        &candidate,
        &context.options,
        /* accept_data_loss */ false,
    );
    if replacement.is_rejoin {
        // The recovery that this join belongs to holds the locks of every node.
        refusal = Refusal::new(
            refusal.id,
            refusal.sentence,
            "Abandon this run, and recover again.",
        )
        .with_commands([
            context.options.abandon_command(&context.run().run),
            context.options.command("recover --dry-run"),
        ]);
    } else {
        replacement.mismatch = Some(mismatch);
    }
    engine::refuse(refusal)
}

/// A pod can be out of reach until its member votes. If it has a copy of the leader's database, it is promoted
/// without a comparison, and the run succeeds only if the hashes then agree.
async fn is_unreachable_copy(Replacement { state, node, .. }: &Replacement) -> bool {
    if state.target_answers() {
        return false;
    }
    match node.stored_data(&state.target.name).await {
        Ok(Some(files)) => has_stored_snapshot(&files.snapshot_files().await),
        _ => false,
    }
}

/// Decides when a learner may get its vote. A voter that is down would halt a cluster of two.
#[derive(Default)]
struct PromotionTiming {
    /// Since when the learner has served although its container's start script has not ended.
    served_since: Option<Instant>,
}

impl PromotionTiming {
    /// A script's own trial of etcd is shorter than this.
    const SCRIPT_TRIAL: Duration = Duration::from_secs(15);

    fn is_due(&mut self, state: &TargetState) -> bool {
        let is_serving = state.target_health().is_some_and(|it| it.is_healthy());
        if !state.node.joins_separately {
            // The leader would also promote a learner that is in the middle of `restart_if_stalled`.
            let may_be_restarting = state.node.restarts_quickly && !state.target_answers();
            return state.node.pending_start.is_none() && !may_be_restarting;
        }
        if !is_serving || state.node.pending_start.is_none() {
            self.served_since = None;
            return is_serving;
        }
        // With a root password, Bitnami's script waits for calls that a learner rejects, and gives up after a minute.
        self.served_since.get_or_insert_with(Instant::now).elapsed() > Self::SCRIPT_TRIAL
    }
}

/// Explains a long wait if the member crashes or stays stopped. It may still start later.
fn start_warning(view: &NodeView, wait_text: &str, waited: Duration) -> Option<String> {
    let (place, advice) = (&view.place, &view.wording.not_started_advice);
    let log_line = view
        .exit_log_line
        .as_deref()
        .map(member_manager::log_message);
    let log_line = log_line.unwrap_or_default();
    let is_overdue = waited > START_WARNING_DELAY;
    match view.runtime {
        // Warn early only if there is a log line. A new pod can inherit the old pod's restart count, so it
        // can seem to be crash-looping before it has logged anything.
        RuntimeState::CrashLooping if is_overdue || !log_line.is_empty() => Some(format!(
            "{wait_text}; {place} is {}: {log_line}",
            view.runtime_text
        )),
        RuntimeState::Stopped
            if is_overdue && !advice.is_empty() && view.pending_start.is_none() =>
        {
            Some(format!("{place} does not start: {advice}"))
        }
        _ => None,
    }
}

/// Stops an RKE2 or k3s server that created a cluster of its own, before clients write to it.
async fn stop_if_foreign(replacement: &Replacement) -> Result<(), Failure> {
    if replacement.state.process_state() != TargetProcess::RunningForeign {
        return Ok(());
    }
    replacement.context.check_before_change().await?;
    replacement.node.stop().await?;
    let place = &replacement.state.node.place;
    let message = format!("{place} created a separate cluster and was stopped");
    let hint = "Check its `server` setting before you resume.";
    Err(Failure::failed_with_hint(message, hint))
}

pub(crate) fn waiting_message(state: &TargetState) -> String {
    if let Some(text) = &state.node.pending_start {
        return text.clone();
    }
    let Some(entry) = state.entry() else {
        return match state.node.joins_itself {
            true => "waiting for the server to add itself".to_owned(),
            false => "waiting for a leader".to_owned(),
        };
    };
    if !entry.is_started() {
        return "waiting for the new member to start".to_owned();
    }
    let status_of = |id: Option<_>| state.view().member(id?)?.observed.status.value().cloned();
    let Some(new_status) = status_of(Some(entry.id)) else {
        // The module `publish` explains the delay.
        return "waiting for the new member to serve clients, which may take half a minute after it has \
                received the data"
            .to_owned();
    };
    let peer_id = state.most_advanced().map(|peer| peer.id());
    let peer_status = status_of(peer_id).unwrap_or_default();
    format!(
        "receiving data: revision {} of {}, {} of {} MB",
        new_status.header.revision,
        peer_status.header.revision,
        new_status.db_size_bytes / 1_000_000,
        peer_status.db_size_bytes / 1_000_000
    )
}

fn timeout_failure(
    Replacement { state, context, .. }: &Replacement,
    wait_text: &str,
    promotion_error: Option<Box<ShownError>>,
) -> Failure {
    let mut error = ShownError::failed(format!(
        "the new member is not in sync after {} s: {wait_text}",
        context.options.wait_timeout().as_secs()
    ));
    if let Some(why) = promotion_error {
        error = error.caused_by(why.message());
    }
    if state.node.runtime != RuntimeState::Running {
        let runtime = format!("{} is {}", state.node.place, state.node.runtime_text);
        error = error.caused_by(runtime);
    }
    if let Some(log_line) = &state.node.exit_log_line {
        error = error.caused_by(member_manager::log_message(log_line));
    }
    let advice = &state.node.wording.not_started_advice;
    if state.node.runtime == RuntimeState::Stopped && !advice.is_empty() {
        error = error.with_hint(advice);
    }
    Failure::Failed(Box::new(error))
}
