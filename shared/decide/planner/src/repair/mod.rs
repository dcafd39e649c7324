// SPDX-License-Identifier: Apache-2.0

//! Decides what `repair` does next, and which of the operator's answers that uses up.

mod answers;
mod session;
#[cfg(test)]
mod tests;
mod work;

pub use answers::{Answers, OVERRIDES};
pub use session::{After, DATA_QUESTIONS, Move, Outcome, RepairProgress, Session, step_after};
pub use work::{Work, work_of};
