// SPDX-License-Identifier: Apache-2.0

//! Why we believe that each printed command of another program works.
//!
//! A test runs it, or it was checked against a source and the output says that it was not run.
//! Only tests use this module, to check the caveats that the remedies declare.

mod lookup;
mod parse;
mod table;
#[cfg(test)]
mod tests;

pub use lookup::{caveat, claimed_but_not_run, commands_without_evidence};
pub use parse::commands_in_text;
