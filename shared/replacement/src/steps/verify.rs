// SPDX-License-Identifier: Apache-2.0

use async_trait::async_trait;
use base::error::ShownError;
use diagnosis::model::{Alarm, AlarmKind, RefusalId};
use indicatif::ProgressBar;

use super::{Facts, PlanInput, Step, StepFailure, StepId, StepText};
use crate::api_server;

use crate::context::Context;
use crate::journal::Event;
use crate::options::Options;
use crate::state::ReplacementState;
use base::retry::Retry;

/// How many seconds and times it is looked again: a leader may just be changing, or the new member serves
/// clients late (see `awaited`).
const SECONDS: u32 = 30;

/// Step 12.
pub struct Verify;

#[async_trait(?Send)]
impl Step for Verify {
    fn id(&self) -> StepId {
        StepId::Verify
    }

    fn is_done(&self, _: &ReplacementState, _: &Facts, _: &Options) -> bool {
        false
    }

    fn describe(&self, PlanInput { state, .. }: PlanInput<'_>) -> StepText {
        StepText {
            effect: "Check that the new member is healthy and that all running members have the \
                     same leader and data. Disarm alarms of removed members and release the \
                     locks."
                .to_owned(),
            commands: vec![
                state.etcdctl("endpoint hashkv --cluster"),
                state.etcdctl("alarm list"),
            ],
        }
    }

    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure> {
        let progress = context.printer.progress("checking the members", None);
        let done = verify(context, &progress).await;
        progress.finish_and_clear();
        done?;
        for member in context.state.others() {
            if let Some(reason) = member.health.reason() {
                context.printer.warning(&format!(
                    "member {} is still unhealthy: {reason}",
                    member.label()
                ));
            }
        }
        let progress = context
            .printer
            .progress("waiting for the node and its API server", None);
        context.api_server = match context.node.wait_ready(&context.stop).await {
            None => api_server::readiness(context.cluster, &context.stop).await,
            of_node => of_node,
        };
        progress.finish_and_clear();
        Ok(())
    }
}

async fn verify(context: &mut Context<'_>, progress: &ProgressBar) -> Result<(), StepFailure> {
    let mut wrong = ShownError::failed("the alarms of removed members could not be disarmed");
    let mut retry = Retry::for_seconds(SECONDS);
    while retry.again() {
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

/// What keeps this replacement from being complete. Another member that is down does not: it can be
/// replaced only after this run has finished.
pub(crate) fn fault(state: &ReplacementState, options: &Options) -> Option<ShownError> {
    let fail = |message: String| Some(ShownError::failed(message));
    let (view, name) = (state.view(), &state.target.name);
    let Some(member) = view.member_of(&state.target).filter(|m| m.is_voter()) else {
        return fail(format!("{name} is not a voting member yet"));
    };
    if let Some(reason) = member.health.reason() {
        return fail(format!("member {name} is still unhealthy: {reason}"));
    }
    let leader = member.leader();
    if leader.is_none() || state.survivors().iter().any(|m| m.leader() != leader) {
        return fail("the members do not agree on a leader".to_owned());
    }
    let hashes = view.compare_hashes(|m| m.health.is_healthy());
    if hashes.differs() {
        return fail(format!(
            "the members hold different data: {}",
            hashes.describe()
        ));
    }
    if state.survivors().is_empty() {
        return fail("no other member is available to compare the data with".to_owned());
    }
    if let Some((member, why)) = hashes.missing.first()
        && !options.overrides(RefusalId::HashUnknown)
    {
        return fail(format!(
            "the data of {} could not be compared: {why}",
            member.label()
        ));
    }
    if view.own().all(|m| m.seen.alarms.value().is_none()) {
        return fail("no member reports its alarms".to_owned());
    }
    let kind = view.alarms().first()?.kind;
    let error = ShownError::failed(format!("etcd rejects writes because of a {kind} alarm"));
    Some(error.hinted(format!(
        "Resolve it as the health report describes, then resume:\n  {}",
        options.health_command()
    )))
}

/// The alarms of removed members. An alarm without a member (id 0) may concern any of them.
pub(crate) fn stale_alarms(state: &ReplacementState) -> Vec<Alarm> {
    let view = state.view();
    let mut alarms = view.alarms();
    alarms.retain(|alarm| {
        state.observation.has_current_list()
            && alarm.member_id.0 != 0
            && view.member(alarm.member_id).is_none()
            && alarm.kind != AlarmKind::Other
    });
    alarms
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
            alarm.kind
        ));
    }
    Ok(!stale.is_empty())
}
