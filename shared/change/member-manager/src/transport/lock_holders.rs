// SPDX-License-Identifier: Apache-2.0

//! Finds and kills *lock holders*: node helpers that keep etcd's database locked during a repair. One may run
//! in a pod or as a plain process, and a resumed repair finds both, whichever access method it uses.

use kubernetes::helper_pod::PROGRAM;
use machine::HELPER_NAME;
use node_helper::{Command, Outcome};

/// The helper's process name in a pod and on a machine.
pub const PROCESS_NAMES: [&str; 2] = [PROGRAM, HELPER_NAME];

pub(crate) fn count() -> Command {
    Command::count_holders(PROGRAM, HELPER_NAME)
}

/// Whether the output of [`count`] reports a lock holder.
pub(crate) fn any_found(lines: &[Outcome]) -> bool {
    let found = |line: &Outcome| matches!(line, Outcome::Holders { found: 1.. });
    lines.iter().any(found)
}

/// Kills all lock holders and waits until they have exited.
pub(crate) fn kill_all() -> Command {
    Command::end_holders(PROGRAM, HELPER_NAME)
}
