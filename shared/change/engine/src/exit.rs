// SPDX-License-Identifier: Apache-2.0

//! The exit codes of `kubectl etcd-replace`.

use base::error::Kind;

/// The operation has finished and its result was verified.
pub const DONE: u8 = 0;
/// The operation failed. It can usually be resumed.
pub const FAILED: u8 = 1;
/// The command line is invalid, or it names an unknown context or member.
pub const USAGE: u8 = 2;
/// Continuing could lose data or quorum.
pub const REFUSED: u8 = 3;
/// Only the plan was shown, because of `--dry-run` or a missing confirmation.
pub const PLANNED: u8 = 4;
/// The user pressed Ctrl-C.
pub const STOPPED: u8 = 5;

pub fn of_error(kind: Kind) -> u8 {
    match kind {
        Kind::Usage => USAGE,
        Kind::Refused => REFUSED,
        Kind::Interrupted => STOPPED,
        Kind::Unknown | Kind::Failed => FAILED,
    }
}
