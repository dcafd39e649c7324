// SPDX-License-Identifier: Apache-2.0

//! `move-leader`: transfers the leadership to another voter.

mod operation;
mod transfer;

pub use operation::LeadershipTransfer;
pub use transfer::TransferRecord;
