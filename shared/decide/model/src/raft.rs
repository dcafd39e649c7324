// SPDX-License-Identifier: Apache-2.0

//! The arithmetic of quorums and revisions.

/// The revision of a database to which nothing was ever written.
pub const EMPTY_REVISION: i64 = 1;

/// The amount that a recovery adds to the revision. It is the value that etcd's documentation
/// suggests: a week at 1500 writes a second.
pub const REVISION_BUMP: i64 = 1_000_000_000;

/// Voters that must agree: ⌊voters/2⌋ + 1, and 0 where there are none.
pub fn quorum_size(voters: usize) -> usize {
    if voters == 0 { 0 } else { voters / 2 + 1 }
}
