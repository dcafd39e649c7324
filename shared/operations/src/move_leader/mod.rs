// SPDX-License-Identifier: Apache-2.0

//! `move-leader`: transfers the leadership to another voter.

mod hand_over;
mod operation;

pub use hand_over::TransferRecord;
pub use operation::LeaderMove;
