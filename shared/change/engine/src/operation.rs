// SPDX-License-Identifier: Apache-2.0

//! What an operation must provide to run on the engine.

use async_trait::async_trait;
use base::error::ShownError;
use planner::Refusal;

use crate::{Context, Failure, Report, StepId, Summary};
use journal::Outcome;

pub type Steps<O> = Vec<Box<dyn Step<O>>>;

/// A change to a cluster, together with its latest observation of that cluster.
#[async_trait(?Send)]
pub trait Operation: Sized {
    fn context(&self) -> &Context;

    fn context_mut(&mut self) -> &mut Context;

    /// The part of the plan above the steps, and the refusals that apply now.
    fn summary(&self) -> Summary;

    /// Lists the steps. The engine asks again after each one, so a step may change those that follow.
    fn steps(&self) -> Steps<Self>;

    /// Stores what the operation keeps beside the journal. It is called before each step begins.
    fn checkpoint(&mut self, _next: StepId) -> Result<(), ShownError> {
        Ok(())
    }

    /// Whether [`roll_back`](Self::roll_back) is worth suggesting.
    fn can_roll_back(&self) -> bool;

    /// Why a rollback is impossible, if that is known before the user is asked to confirm it.
    fn rollback_refusal(&self) -> Option<Refusal> {
        None
    }

    /// Undoes an unfinished run as far as possible. Returns the outcome and a sentence about it.
    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure>;

    /// Restores the previous state after a step was refused, and returns the outcome with which the run
    /// is closed. `None` leaves the run unfinished.
    async fn undo_refused(&mut self) -> Result<Option<Outcome>, Failure>;

    /// Describes the result after the last step.
    fn report(&self) -> Result<Report, ShownError>;
}

/// One change, with its arguments.
///
/// A step detects whether it is already done, so resuming a run needs no code of its own.
#[async_trait(?Send)]
pub trait Step<O> {
    fn id(&self) -> StepId;

    /// The member, if the operation takes this step once for each of several members.
    fn member(&self) -> Option<String> {
        None
    }

    /// Whether a rollback after this step restores the previous state.
    fn is_reversible(&self) -> bool {
        false
    }

    /// By default, a resumed run repeats the step.
    fn is_done(&self, _operation: &O) -> bool {
        false
    }

    /// Describes the step for the plan. Only called for a step that is not done.
    fn describe(&self, operation: &O) -> StepText;

    /// Makes the change. Must be safe to repeat after an interruption at any point.
    async fn run(&self, operation: &mut O) -> Result<(), Failure>;
}

/// A step as the plan shows it.
#[derive(Default)]
pub struct StepText {
    pub effect: String,
    /// The equivalent manual commands.
    pub commands: Vec<String>,
}

impl StepText {
    pub fn new(effect: impl Into<String>, commands: impl IntoIterator<Item = String>) -> Self {
        Self {
            effect: effect.into(),
            commands: commands.into_iter().collect(),
        }
    }
}
