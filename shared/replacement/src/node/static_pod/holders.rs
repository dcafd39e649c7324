// SPDX-License-Identifier: Apache-2.0

//! Who holds etcd's lock on a node's database for the tool: a pod that a run through the API made, or a
//! process that one on the node itself started. Whoever goes on finds both, wherever it was begun.

use cluster::kubernetes::helper_pod::PROGRAM;
use node_helper::Outcome;

use crate::node::NodeError;
use crate::node::hands::{HelperHands, check};

/// What the program is called in the node's list of processes where it is no pod's.
pub const ON_NODE: &str = "kubectl-etcd-node-helper";

/// What it is called in either place.
pub const PROGRAMS: [&str; 2] = [PROGRAM, ON_NODE];

/// The words that look for them.
pub const LOOK: [&str; 3] = ["holders", PROGRAMS[0], PROGRAMS[1]];

/// Whether there is one, by the lines of these words.
pub fn are_there(lines: &[Outcome]) -> bool {
    let found = |line: &Outcome| matches!(line, Outcome::Holders { found: 1.. });
    lines.iter().any(found)
}

/// Whether there is one.
///
/// # Errors
/// The node's processes could not be looked at.
pub async fn run(hands: &dyn HelperHands) -> Result<bool, NodeError> {
    let lines = check(hands.place(), hands.run(&LOOK, None).await?)?;
    Ok(are_there(&lines))
}

/// Ends them, and returns when they are gone.
///
/// # Errors
/// One does not end.
pub async fn end(hands: &dyn HelperHands) -> Result<(), NodeError> {
    let words: Vec<&str> = LOOK.into_iter().chain(["--end"]).collect();
    check(hands.place(), hands.run(&words, None).await?).map(drop)
}
