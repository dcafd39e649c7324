// SPDX-License-Identifier: Apache-2.0
//! Identifies the operation of a run in journals, plans and messages.

use serde::{Deserialize, Serialize};

/// The operations. They are stored under the names of the commands that start them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The replacement of a member. It is the default because the first journal format names no operation.
    #[default]
    #[serde(rename = "node")]
    Replace,
    Recover,
    Remove,
    Defrag,
    /// The promotion of a learner, which the `node` command performs instead of replacing it.
    Promote,
    MoveLeader,
    Restart,
    Stop,
    Undelete,
}

impl Kind {
    /// Whether lock files on all nodes stand in for the lock in etcd, if an alarm forbids that.
    pub fn locks_all_nodes_during_alarm(self) -> bool {
        matches!(self, Self::Restart | Self::Defrag)
    }

    pub const ALL: [Self; 9] = [
        Self::Replace,
        Self::Recover,
        Self::Remove,
        Self::Defrag,
        Self::Promote,
        Self::MoveLeader,
        Self::Restart,
        Self::Stop,
        Self::Undelete,
    ];

    /// The word for one run in messages.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Replace => "replacement",
            Self::Recover => "recovery",
            Self::Remove => "removal",
            Self::Defrag => "defragmentation",
            Self::Promote => "promotion",
            Self::MoveLeader => "leadership transfer",
            Self::Restart => "restart",
            Self::Stop => "stop",
            Self::Undelete => "undeletion",
        }
    }

    /// Whether no member is expected to answer while such a run is unfinished.
    pub fn stops_cluster(self) -> bool {
        self == Self::Recover
    }
}
