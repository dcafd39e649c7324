// SPDX-License-Identifier: Apache-2.0

use std::time::{Duration, Instant};

use base::error::ShownError;
use diagnosis::rules::followed_leader;
use futures_util::future::LocalBoxFuture;
use indicatif::ProgressBar;

use super::step::{Facts, Step, StepFailure, StepId, StepText};
use crate::node::MemberManager;
use crate::node_view::RuntimeState;
use crate::options::Options;
use crate::patience::Patience;
use crate::run::Context;
use crate::state::ReplacementState;

/// A kubelet starts a new manifest's pod within seconds.
const NOT_STARTED: Duration = Duration::from_secs(45);

/// How many seconds an election may take; one survivor less than a quorum does not pass.
const ELECTION: u32 = 30;

/// Step 11.
pub struct Wait;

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

    fn describe(
        &self,
        state: &ReplacementState,
        _: &Facts,
        options: &Options,
        _: &dyn MemberManager,
    ) -> StepText {
        let mut commands = Vec::new();
        let mut effect = "waits until the new member has started and received the data".to_owned();
        if state.adds_learner(options) {
            effect.push_str(", then promotes it to a voter through the leader");
            // Where the target still leads, another one will by then.
            let mut heirs = state.survivors().into_iter();
            let leader = heirs.find(|peer| Some(peer.listed.id) == state.leader());
            let leader = leader.or_else(|| state.most_advanced());
            let leader = leader.map(|peer| peer.listed.id);
            commands.push(state.commands().etcdctl(leader, "member promote NEW_ID"));
        }
        StepText { effect, commands }
    }

    fn run<'a>(
        &'a self,
        context: &'a mut Context<'_>,
    ) -> LocalBoxFuture<'a, Result<(), StepFailure>> {
        Box::pin(async move {
            let progress = context.printer.progress("waiting for the new member", None);
            let waited = wait(context, &progress).await;
            progress.finish_and_clear();
            waited
        })
    }
}

async fn wait(context: &mut Context<'_>, progress: &ProgressBar) -> Result<(), StepFailure> {
    let begun = Instant::now();
    let mut not_promoted = None;
    let mut is_told = false;
    let mut election = Patience::of(ELECTION);
    loop {
        context.look().await?;
        if Wait.is_done(&context.state, &context.facts, context.options) {
            return Ok(());
        }
        let awaited = awaited(&context.state);
        let is_current = context.state.observation.has_current_list();
        match context.state.entry().cloned() {
            // No patience cures that: the last step says what does.
            Some(entry) if entry.is_started() && context.state.has_wrong_data(entry.id) => {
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
            None if is_current => {
                return Err(StepFailure::failed(
                    "the new member's entry is no longer listed",
                ));
            }
            // No leader for a moment, and a list from somebody's memory; or it has yet to start.
            _ => {}
        }
        if may_have_quorum(&context.state) {
            election = Patience::of(ELECTION);
        } else if !election.lasts() {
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
        if node.runtime == RuntimeState::CrashLooping && !is_told {
            let words = node.last_words.as_deref().unwrap_or_default();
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
        return "waiting for a leader".to_owned();
    };
    if !entry.is_started() {
        return "waiting for the new member to start".to_owned();
    }
    let status_of = |id| {
        let peers = state.peers();
        let peer = peers.into_iter().find(|peer| Some(peer.listed.id) == id);
        peer.and_then(|peer| peer.seen.status.value().cloned())
    };
    let Some(ours) = status_of(Some(entry.id)) else {
        // It serves clients only once it has told its name. Where that entry came to it inside the leader's
        // snapshot it does not notice, and tells it again after 5 s and twice the election timeout
        // (server/etcdserver/server.go, publishV3; server/config, ReqTimeout).
        return "waiting for the new member to serve clients, which may take half a minute after it has \
                received the data"
            .to_owned();
    };
    let theirs = state.most_advanced().map(|peer| peer.listed.id);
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
