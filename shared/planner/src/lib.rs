// SPDX-License-Identifier: Apache-2.0

//! What the operator is told to do.

mod choice;
pub mod evidence;
mod refusal;
mod refusal_id;
mod remedy;
pub mod script;

pub use choice::Choice;
pub use refusal::Refusal;
pub use refusal_id::RefusalId;
pub use remedy::Remedy;
