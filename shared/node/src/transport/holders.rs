// SPDX-License-Identifier: Apache-2.0

//! Who holds etcd's lock on a node's database for the tool: a pod that a run through the API made, or a
//! process that one on the node itself started. Whoever goes on finds both, wherever it was begun.

use cluster::kubernetes::helper_pod::PROGRAM;
use cluster::machine::HELPER_NAME;
use node_helper::Outcome;

use super::runner::{HelperRunner, check};
use crate::NodeError;

/// What it is called in either place.
pub const PROGRAMS: [&str; 2] = [PROGRAM, HELPER_NAME];

/// The words that look for them.
pub(crate) const LOOK: [&str; 3] = ["holders", PROGRAMS[0], PROGRAMS[1]];

/// Whether there is one, by the lines of these words.
pub(crate) fn are_there(lines: &[Outcome]) -> bool {
    let found = |line: &Outcome| matches!(line, Outcome::Holders { found: 1.. });
    lines.iter().any(found)
}

/// Whether there is one.
///
/// # Errors
/// The node's processes could not be looked at.
pub async fn run(runner: &dyn HelperRunner) -> Result<bool, NodeError> {
    let lines = check(runner.place(), runner.run(&LOOK, None).await?)?;
    Ok(are_there(&lines))
}

/// Ends them, and returns when they are gone.
///
/// # Errors
/// One does not end.
pub async fn end(runner: &dyn HelperRunner) -> Result<(), NodeError> {
    let words: Vec<&str> = LOOK.into_iter().chain(["--end"]).collect();
    check(runner.place(), runner.run(&words, None).await?).map(drop)
}
