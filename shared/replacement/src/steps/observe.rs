// SPDX-License-Identifier: Apache-2.0

use futures_util::future::LocalBoxFuture;
use jiff::{SignedDuration, Timestamp};

use super::step::{Facts, Step, StepFailure, StepId, StepText};
use crate::node::MemberManager;
use crate::options::Options;
use crate::run::Context;
use crate::state::ReplacementState;

/// A look older than this is not believed: between the plan and a person's answer anything may have
/// happened.
const FRESH: SignedDuration = SignedDuration::from_secs(10);

/// Step 1.
pub struct Observe;

impl Step for Observe {
    fn id(&self) -> StepId {
        StepId::Observe
    }

    fn is_done(&self, _: &ReplacementState, _: &Facts, _: &Options) -> bool {
        false
    }

    fn describe(
        &self,
        state: &ReplacementState,
        _: &Facts,
        options: &Options,
        _: &dyn MemberManager,
    ) -> StepText {
        StepText {
            effect: format!(
                "looks at every member and at {}, and checks every refusal; changes nothing{}",
                state.node.place,
                not_checked(state)
            ),
            commands: vec![options.health_command()],
        }
    }

    fn run<'a>(
        &'a self,
        context: &'a mut Context<'_>,
    ) -> LocalBoxFuture<'a, Result<(), StepFailure>> {
        Box::pin(async move {
            let taken_at = context.state.observation.taken_at;
            let age = Timestamp::now().duration_since(taken_at);
            if age.is_negative() || age > FRESH {
                context.check_afresh().await?;
            } else {
                context.refuse_if_needed()?;
            }
            context.begin_again_if_needed()
        })
    }
}

/// A member whose settings cannot be seen may run with `--force-new-cluster`.
fn not_checked(state: &ReplacementState) -> String {
    let hidden = state.with_hidden_settings();
    if hidden.is_empty() {
        return String::new();
    }
    format!(
        "; not checked on {}: whether it runs with --force-new-cluster, because its settings cannot \
         be seen (see its command or config file, or name its engine with `--docker-host`)",
        hidden.join(", ")
    )
}
