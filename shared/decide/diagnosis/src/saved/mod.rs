// SPDX-License-Identifier: Apache-2.0

//! Draws one conclusion about a cluster from saved logs and saved etcdctl output.

mod answers;
mod compare;
mod conclusion;
mod from_logs;
mod observation;
mod roster;

pub use answers::{Answer, EtcdctlOutput, UNNAMED_LEADER};
pub use conclusion::{Conclusion, conclude};
pub use roster::{SavedMember, SavedState};
