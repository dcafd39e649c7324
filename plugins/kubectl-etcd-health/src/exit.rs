// SPDX-License-Identifier: Apache-2.0

//! The exit codes, which docs/reference/exit-codes.md lists.

use base::error::Kind;
use diagnosis::report::Verdict;

/// Every member is healthy (`logs`, `db`: sound).
pub const HEALTHY: u8 = 0;
/// The health is unknown (`logs`, `db`: unreadable).
pub const UNKNOWN: u8 = 1;
/// The command line is wrong, an unknown context included.
pub const USAGE: u8 = 2;
/// The cluster works, but there is a warning.
pub const WARNING: u8 = 3;
/// The cluster works with reduced redundancy or service (`logs`, `db`: damaged).
pub const DEGRADED: u8 = 4;
/// No quorum.
pub const QUORUM_LOST: u8 = 5;

pub fn code_for_verdict(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Healthy => HEALTHY,
        Verdict::Unknown => UNKNOWN,
        Verdict::Warning => WARNING,
        Verdict::Degraded => DEGRADED,
        Verdict::QuorumLost => QUORUM_LOST,
    }
}

pub fn code_for_error(kind: Kind) -> u8 {
    match kind {
        Kind::Usage => USAGE,
        Kind::Unknown | Kind::Failed | Kind::Refused | Kind::Interrupted => UNKNOWN,
    }
}
