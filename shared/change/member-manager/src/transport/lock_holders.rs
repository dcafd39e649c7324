// SPDX-License-Identifier: Apache-2.0

//! Finds and kills *lock holders*: node helpers that keep etcd's database locked during a repair. One may run
//! in a pod or as a plain process, and a resumed repair finds both, whichever access method it uses.

use kubernetes::helper_pod::PROGRAM;
use machine::HELPER_NAME;
use node_helper::Outcome;

use super::runner::HelperRunner;
use crate::NodeError;

/// The helper's process name in a pod and on a machine.
pub const PROCESS_NAMES: [&str; 2] = [PROGRAM, HELPER_NAME];

/// The helper command that counts lock holders.
pub(crate) const COUNT_COMMAND: [&str; 3] = ["holders", PROCESS_NAMES[0], PROCESS_NAMES[1]];

/// Whether the output of that command reports a lock holder.
pub(crate) fn any_found(lines: &[Outcome]) -> bool {
    let found = |line: &Outcome| matches!(line, Outcome::Holders { found: 1.. });
    lines.iter().any(found)
}

pub async fn any_running(runner: &dyn HelperRunner) -> Result<bool, NodeError> {
    Ok(any_found(&runner.query(&COUNT_COMMAND).await?))
}

/// Kills all lock holders and waits until they have exited.
pub async fn kill_all(runner: &dyn HelperRunner) -> Result<(), NodeError> {
    let args: Vec<&str> = COUNT_COMMAND.into_iter().chain(["--end"]).collect();
    runner.execute(&args).await
}
