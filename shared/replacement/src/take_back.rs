// SPDX-License-Identifier: Apache-2.0

//! Taking a run back: after a refusal by itself, after an interruption by `rollback`.

use std::rc::Rc;

use super::context::{Context, StepFailure};
use super::journal::{Event, Outcome};
use super::refusals::Refusal;
use super::step_id::StepId;
use diagnosis::model::RefusalId;

impl Context<'_> {
    /// Whether nothing that lasts was done yet: the old member is still listed; or, where there was
    /// none to remove, its data was not touched.
    pub(crate) fn can_be_put_back(&self) -> bool {
        let is_untouched = self.facts.furthest < Some(StepId::SetAside);
        let Some(old) = self.old_id else {
            return is_untouched;
        };
        // A list from one member's memory may be older than the removal, after which the data is
        // set aside: the old process would start with an empty folder.
        let is_current = self.state.observation.has_current_list();
        (is_current || is_untouched) && self.state.observation.listed().any(|(l, _)| l.id == old)
    }

    /// The process as it was saved.
    async fn restore(&mut self) -> Result<(), StepFailure> {
        let Some(saved) = self.saved.clone() else {
            return Ok(());
        };
        let is_healthy = self.state.target_health().is_some_and(|h| h.is_healthy());
        match self.node.restore(&saved).await {
            // Somebody made it anew meanwhile, and it is well: there is nothing to bring back.
            Err(error) if is_healthy => {
                self.printer.warning(&format!(
                    "the member is healthy and was left as it is: {error}"
                ));
                Ok(())
            }
            done => Ok(done?),
        }
    }
}

/// After a refusal: everything as before, where that is still possible; returns whether it is.
pub(super) async fn put_back(context: &mut Context<'_>) -> Result<bool, StepFailure> {
    // What was seen last may be older than the removal.
    if let Err(failure) = context.look().await
        && context.facts.furthest >= Some(StepId::Remove)
    {
        return Err(failure);
    }
    if !context.can_be_put_back() {
        return Ok(false);
    }
    let left = context.state.node.lock.as_ref();
    let has_traces = context.saved.is_some() || left.is_some_and(|l| l.run == context.run);
    if has_traces {
        // Only who holds the locks may touch what an earlier life of this run did.
        context.take_locks_to_put_back().await?;
        context.refuse_if_lost().await?;
        context.restore().await?;
    }
    if context.facts.locked {
        context.release().await?;
    } else if context.lease.id.get().is_some() {
        context.release_cluster_lock().await?;
    }
    context.journal.write(Event::Finished {
        outcome: Outcome::Refused,
    })?;
    Ok(true)
}

/// Takes a run back as far as that goes: to "as before" while the old member is listed; after
/// that only our own unstarted or learner entry, with both data folders kept.
///
/// # Errors
/// It cannot be taken back any more, or an effect failed.
pub async fn roll_back(context: &mut Context<'_>) -> Result<Outcome, StepFailure> {
    let (lease, cluster) = (Rc::clone(&context.lease), context.cluster);
    tokio::select! {
        done = take_back(context) => done,
        never = lease.keep_alive(cluster) => match never {},
    }
}

async fn take_back(context: &mut Context<'_>) -> Result<Outcome, StepFailure> {
    context.take_locks_to_put_back().await?;
    // A person may have thought about it for long, and the lock may have been waited for.
    context.look_afresh().await?;
    let outcome = if context.can_be_put_back() {
        context.refuse_if_lost().await?;
        context.restore().await?;
        Outcome::RolledBack
    } else {
        match withdraw(context).await {
            Ok(outcome) => outcome,
            Err(failure) => {
                // The run stays unfinished, and so does its file on the node; the key would only
                // keep others waiting, and goes by itself where this fails.
                let _ = context.release_cluster_lock().await;
                return Err(failure);
            }
        }
    };
    context.release().await?;
    context.journal.write(Event::Finished { outcome })?;
    Ok(outcome)
}

/// The old member is gone for good: takes the new one's entry away while it has no vote.
async fn withdraw(context: &mut Context<'_>) -> Result<Outcome, StepFailure> {
    if !context.state.observation.has_current_list() {
        return Err(StepFailure::failed(
            "cannot roll back, because no quorum confirmed the member list",
        ));
    }
    let Some(entry) = context.state.entry().cloned() else {
        if context.facts.furthest < Some(StepId::Add) {
            return Err(too_late(
                context,
                "the old member was already removed, and etcd never accepts its id again",
            ));
        }
        // It was taken away already, by a rollback that was cut off before it could say so.
        context.still_ours().await?;
        context.node.stop().await?;
        return Ok(Outcome::Withdrawn);
    };
    if entry.is_started() && !entry.is_learner {
        let health = context.state.target_health();
        if let Some(reason) = health.as_ref().and_then(|health| health.reason()) {
            // Closed all the same: a replacement of its own begins with all refusals.
            let again = context.options.command(&format!("node {}", entry.name));
            context.printer.warning(&format!(
                "the new member {} is unhealthy: {reason}. If it does not recover, replace it:\n  \
                 {again}",
                entry.id
            ));
        }
        return Ok(Outcome::Overtaken);
    }
    context.still_ours().await?;
    context.node.stop().await?;
    context.remove_member(entry.id).await?;
    Ok(Outcome::Withdrawn)
}

fn too_late(context: &Context<'_>, sentence: &str) -> StepFailure {
    StepFailure::Refused(vec![
        Refusal::new(
            RefusalId::TooLate,
            sentence,
            "Resume the replacement instead.",
        )
        .with([context.resume_command()]),
    ])
}
