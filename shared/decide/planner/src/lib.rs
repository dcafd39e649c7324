// SPDX-License-Identifier: Apache-2.0

//! Decides what to do about a whole cluster, and in which order.
//!
//! Each finding becomes a [`Proposal`]: the [`Remedy`] that would meet its typed [`Need`] if nothing else
//! were wrong. [`plan`] checks the proposals against the [`Situation`], which has each member's
//! [`StartSafety`], and returns one ordered [`Plan`]. It never reads the text of a remedy or a command.

mod choice;
mod command;
mod decide;
#[doc(hidden)]
pub mod evidence;
mod guard;
mod order;
mod proposal;
mod refusal;
mod refusal_id;
mod remedy;
pub mod repair;
mod safety;
pub mod script;
mod situation;
mod step;
mod task;

pub use choice::Choice;
pub use command::{Action, Command, KeptData};
pub use decide::plan;
pub use guard::precautions_for_repair;
pub use order::Advice;
pub use proposal::{Need, Proposal, Urgency};
pub use refusal::Refusal;
pub use refusal_id::RefusalId;
pub use remedy::{Effect, Remedy, untested_on};
pub use safety::{Doubt, Hazard, StartSafety};
pub use situation::{Activity, Member, MemberIndex, OpenRun, Quorum, Situation};
pub use step::{Plan, PlanEntry, StepKind};
pub use task::Task;
