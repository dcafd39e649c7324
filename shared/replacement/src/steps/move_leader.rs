// SPDX-License-Identifier: Apache-2.0

use futures_util::future::LocalBoxFuture;

use super::step::{Facts, Step, StepFailure, StepId, StepText};
use crate::node::MemberManager;
use crate::options::Options;
use crate::run::Context;
use crate::state::ReplacementState;

/// Step 3.
pub struct MoveLeader;

impl Step for MoveLeader {
    fn id(&self) -> StepId {
        StepId::MoveLeader
    }

    fn is_done(&self, state: &ReplacementState, _: &Facts, _: &Options) -> bool {
        match (state.id_to_remove(), state.leader()) {
            (Some(target), Some(leader)) => target != leader,
            _ => true,
        }
    }

    fn describe(
        &self,
        state: &ReplacementState,
        _: &Facts,
        _: &Options,
        _: &dyn MemberManager,
    ) -> StepText {
        let Some(heir) = state.most_advanced() else {
            return StepText::default();
        };
        // Only the leader itself can hand over.
        let leader = state.leader();
        let move_it = format!("move-leader {}", heir.listed.id);
        StepText {
            effect: format!(
                "makes \"{}\" the leader, because the target leads now",
                heir.listed.label()
            ),
            commands: vec![state.commands().etcdctl(leader, &move_it)],
        }
    }

    fn run<'a>(
        &'a self,
        context: &'a mut Context<'_>,
    ) -> LocalBoxFuture<'a, Result<(), StepFailure>> {
        Box::pin(async move {
            let heir = context.state.most_advanced().map(|peer| peer.listed.id);
            let seen = context.state.target_seen();
            let endpoint = seen.and_then(|seen| seen.endpoint.clone());
            let (Some(heir), Some(endpoint)) = (heir, endpoint) else {
                return Ok(());
            };
            context.still_ours().await?;
            // Only a courtesy: a leader that is stopped is followed by an election, too. A target
            // too broken to hand over is stopped all the same.
            let moved = match context.cluster.client(&endpoint).await {
                Ok(client) => client.move_leader(heir).await,
                Err(error) => Err(error),
            };
            if let Err(error) = moved {
                context.printer.warning(&format!(
                    "the leader could not be moved, the others will elect one: {error}"
                ));
            }
            context.look().await
        })
    }
}
