// SPDX-License-Identifier: Apache-2.0

use std::collections::BTreeSet;

use base::error::ShownError;
use diagnosis::model::{Alarm, AlarmKind, RefusalId};
use futures_util::future::LocalBoxFuture;
use indicatif::ProgressBar;

use super::step::{Facts, Step, StepFailure, StepId, StepText};
use crate::api_server;
use crate::hashes::{self, Agreement};
use crate::journal::Event;
use crate::node::MemberManager;
use crate::options::Options;
use crate::patience::Patience;
use crate::run::Context;
use crate::state::ReplacementState;

/// How many seconds and times it is looked again: a leader may just be changing, or the new member serves
/// clients late (see [`wait`](super::wait)).
const SECONDS: u32 = 30;

/// Step 12.
pub struct Verify;

impl Step for Verify {
    fn id(&self) -> StepId {
        StepId::Verify
    }

    fn is_done(&self, _: &ReplacementState, _: &Facts, _: &Options) -> bool {
        false
    }

    fn describe(
        &self,
        state: &ReplacementState,
        _: &Facts,
        _: &Options,
        _: &dyn MemberManager,
    ) -> StepText {
        StepText {
            effect: "sees that every member answers reads with the right identity, that there is \
                     one leader and equal data (HashKV), disarms what alarms of removed members are \
                     left, refuses to call it done while another one stands, and takes the locks \
                     away"
                .to_owned(),
            commands: vec![
                state.etcdctl("endpoint hashkv --cluster"),
                state.etcdctl("alarm list"),
            ],
        }
    }

    fn run<'a>(
        &'a self,
        context: &'a mut Context<'_>,
    ) -> LocalBoxFuture<'a, Result<(), StepFailure>> {
        Box::pin(async move {
            let progress = context.printer.progress("looking at every member", None);
            let done = verify(context, &progress).await;
            progress.finish_and_clear();
            done?;
            context.api_server = api_server::readiness(context.cluster, &context.stop).await;
            Ok(())
        })
    }
}

async fn verify(context: &mut Context<'_>, progress: &ProgressBar) -> Result<(), StepFailure> {
    let mut wrong = ShownError::failed("the alarms of members that are gone do not go away");
    let mut patience = Patience::of(SECONDS);
    while patience.lasts() {
        context.look_with_hashes().await?;
        if disarm(context).await? {
            // Only now are writes accepted again.
            continue;
        }
        match fault(&context.state, context.options) {
            None => return Ok(()),
            Some(fault) => wrong = fault,
        }
        progress.set_message(wrong.message().to_owned());
        context.pause().await?;
    }
    Err(wrong.into())
}

/// What is not as it must be at the end.
pub(crate) fn fault(state: &ReplacementState, options: &Options) -> Option<ShownError> {
    let not_well = |what: String| {
        Some(ShownError::failed(format!(
            "the cluster is not well yet: {what}"
        )))
    };
    // Who chose to go on without a comparison cannot be made to have one at the end.
    let needs_hashes = !options.overrides(RefusalId::HashUnknown);
    let mut leaders = BTreeSet::new();
    for peer in state.peers() {
        let label = peer.listed.label();
        if !peer.listed.is_started() {
            return not_well(format!("\"{label}\" has not started"));
        }
        if !peer.health.is_healthy() {
            let reason = peer.health.reason().unwrap_or_default();
            return not_well(format!("\"{label}\" is not healthy: {reason}"));
        }
        match peer.seen.status.value() {
            Some(status) => leaders.insert(status.leader),
            None => return not_well(format!("\"{label}\" does not tell its status")),
        };
        if needs_hashes && peer.seen.hash_kv.value().is_none() {
            let error = peer.seen.hash_kv.error();
            let why = error.map(|error| format!(": {}", error.message));
            return not_well(format!(
                "\"{label}\" does not tell its HashKV{}",
                why.unwrap_or_default()
            ));
        }
    }
    if leaders.len() != 1 || leaders.iter().any(|leader| leader.0 == 0) {
        return not_well("the members do not agree on one leader".to_owned());
    }
    match hashes::agreement(state) {
        Agreement::Equal => {}
        Agreement::NotComparable if !needs_hashes => {}
        Agreement::NotComparable => {
            return not_well(
                "the members' data cannot be compared, because their last compactions differ"
                    .to_owned(),
            );
        }
        Agreement::Minority { groups, .. } | Agreement::NoMajority { groups } => {
            return not_well(format!("the members' data differs (HashKV): {groups}"));
        }
    }
    alarm(state, options)
}

/// While any alarm stands etcd takes no writes.
fn alarm(state: &ReplacementState, options: &Options) -> Option<ShownError> {
    let peers = state.peers();
    let mut told = peers.iter().filter_map(|peer| peer.seen.alarms.value());
    let Some(first) = told.next() else {
        return Some(ShownError::failed(
            "the cluster is not well yet: no member tells its alarms",
        ));
    };
    let alarm = first.iter().chain(told.flatten()).next()?;
    let label = peers
        .iter()
        .find(|peer| peer.listed.id == alarm.member_id)
        .map_or_else(|| alarm.member_id.to_string(), |peer| peer.listed.label());
    let kind = word(alarm.kind);
    let disarm = state.etcdctl("alarm disarm");
    let error = ShownError::failed(format!(
        "etcd takes no writes: the {kind} alarm of \"{label}\" stands"
    ));
    Some(match alarm.kind {
        AlarmKind::NoSpace => error.hinted(format!(
            "compact, defragment each member, then `{disarm}`; after that go on"
        )),
        // What etcd raises when it cannot tell which member is wrong (server/etcdserver/corrupt.go).
        AlarmKind::Corrupt if alarm.member_id.0 == 0 => error.hinted(format!(
            "it names no member, and all hold the same data now: `{disarm}`, then go on"
        )),
        AlarmKind::Corrupt => error.hinted(format!(
            "that member is to be replaced, too: `{}`",
            options.command(&format!("node {label}"))
        )),
        AlarmKind::Other => error.hinted(format!("see `{}`", state.etcdctl("alarm list"))),
    })
}

fn word(kind: AlarmKind) -> &'static str {
    match kind {
        AlarmKind::NoSpace => "NOSPACE",
        AlarmKind::Corrupt => "CORRUPT",
        AlarmKind::Other => "unknown",
    }
}

/// The alarms of members that no list has any more. One that names no member (id 0) may mean any.
pub(crate) fn stale_alarms(state: &ReplacementState) -> Vec<Alarm> {
    let listed: Vec<_> = state.observation.listed().map(|(l, _)| l.id).collect();
    let survivors = state.survivors();
    let mut stale: Vec<Alarm> = Vec::new();
    for alarm in survivors
        .iter()
        .filter_map(|peer| peer.seen.alarms.value())
        .flatten()
    {
        let is_gone = alarm.member_id.0 != 0 && !listed.contains(&alarm.member_id);
        if is_gone && alarm.kind != AlarmKind::Other && !stale.contains(alarm) {
            stale.push(*alarm);
        }
    }
    stale
}

/// An alarm outlives the member that raised it and blocks every write; returns whether there was one.
async fn disarm(context: &mut Context<'_>) -> Result<bool, StepFailure> {
    let stale = stale_alarms(&context.state);
    for alarm in &stale {
        context.still_ours().await?;
        let endpoint = context.survivor_endpoint()?;
        let client = context.cluster.client(&endpoint).await?;
        client.disarm(*alarm).await?;
        let id = alarm.member_id;
        context.journal.write(Event::Disarmed { id })?;
        context.printer.note(&format!(
            "disarmed the {} alarm of the removed member {id}",
            word(alarm.kind)
        ));
    }
    Ok(!stale.is_empty())
}
