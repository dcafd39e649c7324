// SPDX-License-Identifier: Apache-2.0

//! Finds the helpers that hold the database lock on a node. A holder is either a pod or a plain process,
//! and a resumed run finds both, whichever access method it uses.

use kubernetes::helper_pod::PROGRAM;
use machine::HELPER_NAME;
use node_helper::Outcome;

use super::runner::{HelperRunner, check};
use crate::NodeError;

/// The helper's process name in a pod and on a machine.
pub const PROGRAMS: [&str; 2] = [PROGRAM, HELPER_NAME];

/// The helper command that counts lock holders.
pub(crate) const FIND: [&str; 3] = ["holders", PROGRAMS[0], PROGRAMS[1]];

/// Whether the output of that command reports a lock holder.
pub(crate) fn any_found(lines: &[Outcome]) -> bool {
    let found = |line: &Outcome| matches!(line, Outcome::Holders { found: 1.. });
    lines.iter().any(found)
}

pub async fn any_running(runner: &dyn HelperRunner) -> Result<bool, NodeError> {
    let lines = check(runner.place(), runner.run(&FIND, None).await?)?;
    Ok(any_found(&lines))
}

/// Kills all lock holders and waits until they have exited.
pub async fn end(runner: &dyn HelperRunner) -> Result<(), NodeError> {
    let args: Vec<&str> = FIND.into_iter().chain(["--end"]).collect();
    check(runner.place(), runner.run(&args, None).await?).map(drop)
}
