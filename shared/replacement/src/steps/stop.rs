// SPDX-License-Identifier: Apache-2.0

use futures_util::future::LocalBoxFuture;

use super::step::{Facts, Step, StepFailure, StepId, StepText};
use crate::node::{MemberManager, NodeStep};
use crate::node_view::RuntimeState;
use crate::options::Options;
use crate::run::Context;
use crate::state::ReplacementState;

/// Step 6.
pub struct Stop;

impl Step for Stop {
    fn id(&self) -> StepId {
        StepId::Stop
    }

    fn is_done(&self, state: &ReplacementState, _: &Facts, _: &Options) -> bool {
        if state.starts_as_it_should() {
            return true;
        }
        let stopped = matches!(
            state.node.runtime,
            RuntimeState::Stopped | RuntimeState::Absent
        ) && !state.node.restarts_by_itself;
        let data = &state.node.data;
        stopped && (data.locked_by_us || data.in_container_layer || !data.member_present)
    }

    fn describe(
        &self,
        state: &ReplacementState,
        _: &Facts,
        _: &Options,
        node: &dyn MemberManager,
    ) -> StepText {
        StepText {
            effect: format!(
                "keeps {} ({}) from starting by itself, stops it, sees it gone, and holds the \
                 exclusive lock on its database so that no start can open it meanwhile; this can \
                 be taken back",
                state.node.place, state.node.runtime_text
            ),
            commands: node.commands(NodeStep::Stop),
        }
    }

    fn run<'a>(
        &'a self,
        context: &'a mut Context<'_>,
    ) -> LocalBoxFuture<'a, Result<(), StepFailure>> {
        Box::pin(async move {
            // The snapshot took its time, and a person before it: what was to be replaced may be well
            // again, and another member may have died.
            context.check_afresh().await?;
            // Or another process of this run, whose lock was waited for, has brought the new one up.
            if self.is_done(&context.state, &context.facts, context.options) {
                return Ok(());
            }
            context.still_ours().await?;
            context.node.stop().await?;
            // Stopped, its data can be looked at in peace; a process that was silent is settled.
            context.look_at_effect().await
        })
    }
}
