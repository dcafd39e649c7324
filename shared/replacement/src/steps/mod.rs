// SPDX-License-Identifier: Apache-2.0

//! The steps of a replacement.

mod join;
mod prepare;
mod retire;
mod snapshot;
mod verify;

use async_trait::async_trait;
pub use snapshot::default_folder as default_snapshot_folder;
#[cfg(test)]
pub(super) use {
    join::awaited,
    verify::{fault, stale_alarms},
};

use crate::context::Context;
pub use crate::context::{Facts, StepFailure};
use crate::options::Options;
use crate::state::ReplacementState;
pub use crate::step_id::StepId;
use node::MemberManager;

/// Every step, in order.
pub(crate) const ALL: [&dyn Step; 12] = [
    &prepare::Observe,
    &prepare::Lock,
    &prepare::MoveLeader,
    &snapshot::Snapshot,
    &prepare::Save,
    &retire::Stop,
    &retire::Remove,
    &retire::SetAside,
    &join::Add,
    &join::Recreate,
    &join::Wait,
    &verify::Verify,
];

pub(crate) struct PlanInput<'a> {
    pub state: &'a ReplacementState,
    pub facts: &'a Facts,
    pub options: &'a Options,
    pub node: &'a dyn MemberManager,
}

/// A step as the plan shows it.
#[derive(Default)]
pub(crate) struct StepText {
    pub effect: String,
    /// The equivalent manual commands.
    pub commands: Vec<String>,
}

/// A step detects from the observed state whether it is done, so resuming needs no code of its own.
#[async_trait(?Send)]
pub(crate) trait Step: Sync {
    fn id(&self) -> StepId;

    fn is_done(&self, state: &ReplacementState, facts: &Facts, options: &Options) -> bool;

    fn describe(&self, input: PlanInput<'_>) -> StepText;

    /// Safe to repeat after an interruption at any point.
    async fn run(&self, context: &mut Context<'_>) -> Result<(), StepFailure>;
}
