// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use diagnosis::rules::quorum_size;
use futures_util::future::LocalBoxFuture;

use super::step::{Facts, Step, StepFailure, StepId, StepText};
use super::stop::Stop;
use crate::node::MemberManager;
use crate::node_view::RuntimeState;
use crate::options::Options;
use crate::run::Context;
use crate::state::ReplacementState;

const NOT_DOWN: &str = "look for what does (a service, a script, Compose or Swarm, a person), end that first, \
                        and then go on";

/// Step 7.
pub struct Remove;

impl Step for Remove {
    fn id(&self) -> StepId {
        StepId::Remove
    }

    fn is_done(&self, state: &ReplacementState, _: &Facts, _: &Options) -> bool {
        state.id_to_remove().is_none()
    }

    fn describe(
        &self,
        state: &ReplacementState,
        _: &Facts,
        _: &Options,
        _: &dyn MemberManager,
    ) -> StepText {
        let Some(id) = state.id_to_remove() else {
            return StepText::default();
        };
        let others = state.others();
        let left = others.iter().filter(|p| !p.listed.is_learner).count();
        let spare = state.survivors().len().saturating_sub(quorum_size(left));
        StepText {
            effect: format!(
                "checks every refusal once more, then removes member {id} (\"{}\") for good; \
                 until the new member is promoted, {left} voters remain, and {spare} of them may \
                 fail; from here on the way is forward only",
                state.target.name
            ),
            commands: vec![state.etcdctl(&format!("member remove {id}"))],
        }
    }

    fn run<'a>(
        &'a self,
        context: &'a mut Context<'_>,
    ) -> LocalBoxFuture<'a, Result<(), StepFailure>> {
        Box::pin(async move {
            context.check_afresh().await?;
            // Somebody may have started it again, or the engine may have ended what holds its data.
            if !Stop.is_done(&context.state, &context.facts, context.options) {
                context.still_ours().await?;
                context.node.stop().await?;
                context.look_at_effect().await?;
                // Where there is no database there is no lock on it, either.
                let node = &context.state.node;
                let is_down = matches!(node.runtime, RuntimeState::Stopped | RuntimeState::Absent);
                if !is_down || node.restarts_by_itself {
                    let place = &context.state.node.place;
                    let error = ShownError::failed(format!(
                        "{place} was stopped twice and does not stay down: something starts it again"
                    ));
                    return Err(error.hinted(NOT_DOWN).into());
                }
            }
            match context.state.id_to_remove() {
                Some(id) => context.remove_member(id).await,
                None => Ok(()),
            }
        })
    }
}
