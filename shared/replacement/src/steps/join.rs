// SPDX-License-Identifier: Apache-2.0

//! The steps that bring the new member into the cluster.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::error::ShownError;
use base::shell::quote;
use diagnosis::view::followed_leader;
use indicatif::ProgressBar;

use super::{Facts, PlanInput, Step, StepFailure, StepId, StepText};
use crate::context::Context;
use crate::journal::Event;
use crate::options::Options;
use crate::state::{ProcessState, ReplacementState};
use base::retry::Retry;
use node::view::RuntimeState;
use node::{NewStart, NodeStep};

/// How many seconds and times an add is tried again: after a removal the survivors need some seconds
/// until every connection counts as lasting (etcd's HealthInterval is 5 s).
const SECONDS: u32 = 20;

/// Step 9.
pub struct Add;

#[async_trait(?Send)]
impl Step for Add {
    fn id(&self) -> StepId {
        StepId::Add
    }

    fn is_done(&self, state: &ReplacementState, _: &Facts, _: &Options) -> bool {
        state.node.joins_itself || (state.entry().is_some() && state.id_to_remove().is_none())
    }

    fn describe(&self, PlanInput { state, options, .. }: PlanInput<'_>) -> StepText {
        let learner = state.candidate(options).adds_learner();
        StepText {
            effect: format!(
                "Add {} at {} as a {}, with a new id.",
                state.target.name,
                state.target.peer_urls.join(","),
                if learner { "learner" } else { "voter" }
            ),
            commands: vec![state.etcdctl(&format!(
                "member add {} {}--peer-urls={}",
                quote(&state.target.name),
                if learner { "--learner " } else { "" },
                quote(&state.target.peer_urls.join(","))
            ))],
        }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        let learner = context.state.candidate(context.options).adds_learner();
        let urls = context.state.target.peer_urls.clone();
        let mut last = None;
        let mut retry = Retry::for_seconds(SECONDS);
        while retry.again() {
            context.still_ours().await?;
            let endpoint = context.survivor_endpoint()?;
            let answer = match context.cluster.client(&endpoint).await {
                Ok(client) => client.member_add(urls.clone(), learner).await.map(drop),
                Err(error) => Err(error),
            };
            // An add whose answer was lost is done when the list shows our URL.
            match context.current_list().await {
                Ok(list) => {
                    let is_ours = |url: &String| urls.contains(url);
                    let ours = list.iter().find(|m| m.peer_urls.iter().any(is_ours));
                    if let Some(ours) = ours {
                        let id = ours.id;
                        context.journal.write(Event::Added { id, learner })?;
                        return context.look().await;
                    }
                    last = answer.err().map(Into::into);
                }
                Err(failure) => last = Some(failure),
            }
            context.pause().await?;
        }
        Err(last.unwrap_or_else(|| {
            StepFailure::failed("the new member is not in the member list after it was added")
        }))
    }
}

/// Step 10.
pub struct Recreate;

#[async_trait(?Send)]
impl Step for Recreate {
    fn id(&self) -> StepId {
        StepId::Recreate
    }

    fn is_done(&self, state: &ReplacementState, facts: &Facts, _: &Options) -> bool {
        let runs = matches!(
            state.node.runtime,
            RuntimeState::Running | RuntimeState::CrashLooping
        );
        // A first look has nothing saved yet: then the process must simply run as it should.
        let policy = facts.restart_policy.as_ref();
        let policy_is_back = policy.is_none_or(|policy| *policy == state.node.restart_policy);
        state.starts_as_it_should() && runs && policy_is_back
    }

    fn describe(
        &self,
        PlanInput {
            state,
            facts,
            node,
            options,
        }: PlanInput<'_>,
    ) -> StepText {
        let new = NewStart {
            initial_cluster: state.initial_cluster(options),
            removed: state.node.forbidden.clone(),
        };
        if let Some(effect) = state.node.words.recreate.clone() {
            let commands = node.commands(NodeStep::Recreate {
                new: &new,
                stamp: &facts.stamp,
            });
            return StepText { effect, commands };
        }
        if state.definition_is_new() {
            return StepText {
                effect: format!(
                    "Start {}. Its configuration is already correct.",
                    state.node.place
                ),
                commands: Vec::new(),
            };
        }
        let removed: String = new
            .removed
            .iter()
            .map(|flag| format!(", without --{flag}"))
            .collect();
        let action = match &state.node.settings.config_file {
            Some(file) => format!("Edit \"{file}\" and start"),
            None => "Re-create and start".to_owned(),
        };
        StepText {
            effect: format!(
                "{action} {} with --initial-cluster-state=existing and \
                 --initial-cluster={}{removed}. The old configuration is kept.",
                state.node.place, new.initial_cluster
            ),
            commands: node.commands(NodeStep::Recreate {
                new: &new,
                stamp: &facts.stamp,
            }),
        }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        context.still_ours().await?;
        let new = context.new_start();
        let stamp = context.facts.stamp.clone();
        context.node.write_start(&new, &stamp).await?;
        context.still_ours().await?;
        let saved = context.saved()?.clone();
        context.node.start(&saved).await?;
        context.look_at_effect().await
    }
}

/// A kubelet starts a new manifest's pod within seconds.
const NOT_STARTED: Duration = Duration::from_secs(45);

/// How many seconds an election may take; one survivor less than a quorum does not pass.
const ELECTION: u32 = 30;

/// Step 11.
pub struct Wait;

#[async_trait(?Send)]
impl Step for Wait {
    fn id(&self) -> StepId {
        StepId::Wait
    }

    fn is_done(&self, state: &ReplacementState, _: &Facts, _: &Options) -> bool {
        let entry = state.entry();
        state.id_to_remove().is_none()
            && entry.is_some_and(|entry| entry.is_started() && !entry.is_learner)
            && state
                .target_health()
                .is_some_and(|health| health.is_healthy())
    }

    fn describe(&self, PlanInput { state, options, .. }: PlanInput<'_>) -> StepText {
        let mut commands = Vec::new();
        let mut effect = "Wait until the new member has started and received the data.".to_owned();
        if state.candidate(options).adds_learner() {
            effect.push_str(" Then promote it to a voting member.");
            // Where the target still leads, another one will by then.
            let mut heirs = state.survivors().into_iter();
            let leader = heirs.find(|peer| Some(peer.id()) == state.leader());
            let leader = leader.or_else(|| state.most_advanced());
            let leader = leader.map(|peer| peer.id());
            commands.push(state.commands().etcdctl(leader, "member promote NEW_ID"));
        }
        StepText { effect, commands }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        let progress = context.printer.progress("waiting for the new member", None);
        let waited = wait(context, &progress).await;
        progress.finish_and_clear();
        waited
    }
}

async fn wait(context: &mut Context<'_>, progress: &ProgressBar) -> Result<(), StepFailure> {
    let begun = Instant::now();
    let mut not_promoted = None;
    let mut is_told = false;
    let mut election = Retry::for_seconds(ELECTION);
    loop {
        context.look().await?;
        if Wait.is_done(&context.state, &context.facts, context.options) {
            return Ok(());
        }
        let awaited = awaited(&context.state);
        let is_current = context.state.observation.has_current_list();
        match context.state.entry().cloned() {
            // No patience cures that: the last step says what does.
            Some(entry) if entry.is_started() && context.state.view().has_wrong_data(entry.id) => {
                return Ok(());
            }
            // The leader itself says when it is in sync; asked too early, it says no.
            Some(entry) if entry.is_started() && entry.is_learner => {
                match context.promote(entry.id).await {
                    Ok(()) => continue,
                    Err(StepFailure::Failed(error)) => not_promoted = Some(error),
                    // Another process works on it, or the user wants an end.
                    Err(other) => return Err(other),
                }
            }
            // The server has yet to add itself, or tries again after its leader dropped the learner.
            None if context.state.node.joins_itself => stop_if_separate(context).await?,
            None if is_current => {
                return Err(StepFailure::failed(
                    "the new member is no longer in the member list",
                ));
            }
            // No leader for a moment, and a list from somebody's memory; or it has yet to start.
            _ => {}
        }
        if may_have_quorum(&context.state) {
            election = Retry::for_seconds(ELECTION);
        } else if !election.again() {
            return Err(context.no_survivor());
        }
        if begun.elapsed() > context.options.wait {
            return Err(too_long(
                &context.state,
                context.options,
                &awaited,
                not_promoted,
            ));
        }
        // It may come up yet, but nobody should wait for long without knowing that.
        let node = &context.state.node;
        let words = node.last_words.as_deref().unwrap_or_default();
        // A new pod can inherit the restart count of the old one before it has logged anything.
        let has_crashed = !words.is_empty() || begun.elapsed() > NOT_STARTED;
        if node.runtime == RuntimeState::CrashLooping && has_crashed && !is_told {
            let text = format!(
                "{awaited}; {} is {}: {words}",
                node.place, node.runtime_text
            );
            progress.suspend(|| context.printer.warning(&text));
            is_told = true;
        }
        let advice = &node.words.not_started;
        if node.runtime == RuntimeState::Stopped
            && !is_told
            && !advice.is_empty()
            && begun.elapsed() > NOT_STARTED
        {
            let text = format!("{} does not start: {advice}", node.place);
            progress.suspend(|| context.printer.warning(&text));
            is_told = true;
        }
        progress.set_message(awaited);
        context.pause().await?;
    }
}

/// Stops a server that created its own cluster instead of joining, before clients write to it.
async fn stop_if_separate(context: &Context<'_>) -> Result<(), StepFailure> {
    if context.state.process_state() != ProcessState::RunningForeign {
        return Ok(());
    }
    context.still_ours().await?;
    context.node.stop().await?;
    let error = ShownError::failed(format!(
        "{} created a separate cluster and was stopped",
        context.state.node.place
    ));
    Err(error
        .hinted("Check its `server` setting before you resume.")
        .into())
}

/// Whether the cluster has a quorum, or gets it by what is awaited: the start of a voter.
fn may_have_quorum(state: &ReplacementState) -> bool {
    let awaits_vote = state
        .entry()
        .is_some_and(|e| !e.is_started() && !e.is_learner);
    awaits_vote || !state.survivors().is_empty() || followed_leader(&state.observation).is_some()
}

/// What the new member has yet to do.
pub(crate) fn awaited(state: &ReplacementState) -> String {
    let Some(entry) = state.entry() else {
        return match state.node.joins_itself {
            true => "waiting for the server to add itself".to_owned(),
            false => "waiting for a leader".to_owned(),
        };
    };
    if !entry.is_started() {
        return "waiting for the new member to start".to_owned();
    }
    let status_of = |id: Option<_>| state.view().member(id?)?.seen.status.value().cloned();
    let Some(ours) = status_of(Some(entry.id)) else {
        // It serves clients only once it has told its name. Where that entry came to it inside the leader's
        // snapshot it does not notice, and tells it again after 5 s and twice the election timeout
        // (server/etcdserver/server.go, publishV3; server/config, ReqTimeout).
        return "waiting for the new member to serve clients, which may take half a minute after it has \
                received the data"
            .to_owned();
    };
    let theirs = state.most_advanced().map(|peer| peer.id());
    let theirs = status_of(theirs).unwrap_or_default();
    format!(
        "receiving data: revision {} of {}, {} of {} MB",
        ours.header.revision,
        theirs.header.revision,
        ours.db_size_bytes / 1_000_000,
        theirs.db_size_bytes / 1_000_000
    )
}

fn too_long(
    state: &ReplacementState,
    options: &Options,
    awaited: &str,
    not_promoted: Option<Box<ShownError>>,
) -> StepFailure {
    let mut error = ShownError::failed(format!(
        "the new member is not in sync after {} s: {awaited}",
        options.wait.as_secs()
    ));
    if let Some(why) = not_promoted {
        error = error.caused_by(why.message());
    }
    if state.node.runtime != RuntimeState::Running {
        error = error.caused_by(format!(
            "{} is {}",
            state.node.place, state.node.runtime_text
        ));
    }
    if let Some(words) = &state.node.last_words {
        error = error.caused_by(words);
    }
    let advice = &state.node.words.not_started;
    if state.node.runtime == RuntimeState::Stopped && !advice.is_empty() {
        error = error.hinted(advice);
    }
    StepFailure::Failed(Box::new(error))
}
