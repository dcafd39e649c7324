// SPDX-License-Identifier: Apache-2.0
//! The steps of all operations. Each row has a variant, its label and its default waiting message.

use serde::{Deserialize, Serialize};

macro_rules! steps {
    ($($(#[$attribute:meta])* $variant:ident $label:literal: $activity:literal;)*) => {
        /// The name of a step in plans and journals. A later step counts as further along.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum StepId {
            $($(#[$attribute])* $variant,)*
        }

        impl StepId {
            /// What a slow step is waiting for, unless it has reported something more specific.
            pub fn activity(self) -> &'static str {
                match self { $(Self::$variant => $activity,)* }
            }
        }

        impl std::fmt::Display for StepId {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(match self { $(Self::$variant => $label,)* })
            }
        }
    };
}

impl StepId {
    /// Whether the step takes the vote of a working member away for a while.
    pub fn interrupts_member(self) -> bool {
        matches!(self, Self::Defragment | Self::RaiseQuota | Self::Restart)
    }
}

steps! {
    #[default]
    Observe "observe": "waiting for the members and their nodes to respond";
    Lock "lock": "waiting for the locks";
    MoveLeader "move leader": "waiting for the new leader";
    Snapshot "snapshot": "waiting for the snapshot";
    Analyze "analyze": "waiting for the analysis of the data";
    Save "save": "waiting for the node to save the configuration";
    Stop "stop": "waiting for etcd to exit";
    Remove "remove": "checking the members before and after the removal";
    SetAside "set aside": "waiting for the node to rename the data";
    Add "add": "waiting for etcd to accept the new member";
    Recreate "re-create": "waiting for the node to start etcd";
    Wait "wait": "waiting for the new member";
    Promote "promote": "waiting for the leader to accept the promotion";
    Choose "choose": "waiting for the members' files";
    Replay "replay": "waiting for etcd to replay the log";
    Restore "restore": "waiting for the restore";
    Swap "swap": "waiting for the node to rename the data";
    Start "start": "waiting for the node to start etcd";
    Join "join": "waiting for the new cluster";
    Compact "compact": "waiting for the members to discard old revisions";
    Defragment "defragment": "waiting for the member to rewrite its database";
    RaiseQuota "raise quota": "waiting for the member to restart";
    Restart "restart": "waiting for the member to restart";
    Disarm "disarm": "waiting for the members";
    Create "create": "waiting for the API server";
    Verify "verify": "waiting for the members to agree";
    Unlock "unlock": "waiting for the nodes";
}
