// SPDX-License-Identifier: Apache-2.0

//! Runs the steps that are not done yet.

use std::rc::Rc;

use base::error::ShownError;

use crate::cluster::Cluster;
pub use crate::context::{Context, stamp};
use crate::etcd_lock;
use crate::journal::{Event, Outcome};
use crate::state::{Earlier, ReplacementState, Target};
use crate::steps::{self, StepFailure, StepId};
use crate::take_back::put_back;
pub use base::stop_flag::StopFlag;
use node::MemberManager;

/// Puts the first state together.
///
/// # Errors
/// The node could not be looked at.
pub async fn first_state(
    cluster: &Cluster,
    node: &dyn MemberManager,
    observation: diagnosis::model::Observation,
    mut target: Target,
    earlier: Option<Earlier>,
) -> Result<ReplacementState, ShownError> {
    let view = node.observe().await?;
    super::target::complete(&mut target, &view.settings);
    let mut state = ReplacementState {
        observation,
        target,
        node: view,
        foreign_lock: None,
        ca: cluster.ca(),
        earlier,
    };
    let endpoint = state
        .most_advanced()
        .and_then(|peer| peer.seen.endpoint.clone());
    if let Some(endpoint) = endpoint
        && let Ok(client) = cluster.client(&endpoint).await
        && let Ok(Some(holder)) = etcd_lock::holder(&client).await
    {
        let ours = state.earlier.as_ref().map(|earlier| earlier.run.as_str());
        if Some(holder.run.as_str()) != ours {
            state.foreign_lock = Some(holder);
        }
    }
    Ok(state)
}

/// Where and why a run ended before its end.
#[derive(Debug)]
pub struct Ended {
    /// The step that did not get done.
    pub step: StepId,
    /// Why.
    pub failure: StepFailure,
    /// Whether everything is as it was before the run.
    pub is_as_before: bool,
}

/// Does every step that is not done yet.
///
/// # Errors
/// The step that did not get done and why. What was refused before anything that lasts is put
/// back as it was.
pub async fn execute(context: &mut Context<'_>) -> Result<(), Ended> {
    let (lease, cluster) = (Rc::clone(&context.lease), context.cluster);
    tokio::select! {
        done = every_step(context) => done,
        never = lease.keep_alive(cluster) => match never {},
    }
}

async fn every_step(context: &mut Context<'_>) -> Result<(), Ended> {
    let ended = |step, failure, is_as_before| Ended {
        step,
        failure,
        is_as_before,
    };
    for step in steps::ALL {
        let id = step.id();
        if step.is_done(&context.state, &context.facts, context.options) {
            continue;
        }
        let began = std::time::Instant::now();
        let journal = context.journal;
        let done = async {
            context.stopped()?;
            journal.write(Event::Step { step: id })?;
            context.facts.furthest = context.facts.furthest.max(Some(id));
            step.run(context).await?;
            journal.write(Event::Done { step: id })?;
            Ok::<(), StepFailure>(())
        }
        .await;
        match done {
            Ok(()) => context.printer.note(&format!(
                "{id:>11}  done in {:.1} s",
                began.elapsed().as_secs_f64()
            )),
            Err(StepFailure::Refused(refusals)) => {
                return Err(match put_back(context).await {
                    Ok(is_as_before) => ended(id, StepFailure::Refused(refusals), is_as_before),
                    Err(failure) => {
                        let failure = context.with_its_cause(failure).await;
                        ended(id, failure, false)
                    }
                });
            }
            Err(failure) => {
                let failure = context.with_its_cause(failure).await;
                return Err(ended(id, failure, false));
            }
        }
    }
    finish(context)
        .await
        .map_err(|failure| ended(StepId::Verify, failure, false))
}

async fn finish(context: &mut Context<'_>) -> Result<(), StepFailure> {
    // The lock file and the helpers may be another process's by now.
    context.refuse_if_lost().await?;
    context.release().await?;
    context.journal.write(Event::Finished {
        outcome: Outcome::Replaced,
    })?;
    Ok(())
}
