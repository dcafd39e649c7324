// SPDX-License-Identifier: Apache-2.0

//! A finding as the planner sees it.

use crate::{MemberIndex, Remedy};

/// What is missing for a problem to end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Need {
    /// The operator has to look into it.
    #[default]
    Attention,
    /// etcd rejects this tool, so no operation can run.
    Access,
    /// A setting makes the member's next start unsafe.
    Settings,
    /// The member is stopped or paused, and no other fault is known.
    Start,
    /// A fault of the member's node or settings keeps it from working.
    NodeRepair,
    /// The member's data directory or manifest cannot be used, whatever else is wrong with it.
    DataAccess,
    /// A repair of several nodes, such as a renewal. Its remedy declares the effects.
    Procedure,
    NewData,
    /// A join has to be finished or cancelled. If there are choices, the first one finishes it.
    Join,
    /// Space has to be reclaimed, or an alarm disarmed.
    Maintenance,
    /// A member has to join once the alarm is disarmed, for which it was removed.
    JoinAfterMaintenance,
    /// The quota has to be raised before members can stay up. The remedy starts them only with `restart`.
    Quota,
    Quorum,
    /// Only the operator knows which data to keep.
    DataChoice,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// The finding only informs, so it adds no step to the plan.
    Optional,
    Normal,
    Critical,
}

#[derive(Clone, Debug)]
pub struct Proposal {
    /// The finding's position in the report.
    pub finding: usize,
    pub finding_id: String,
    pub urgency: Urgency,
    pub member: Option<MemberIndex>,

    pub remedy: Remedy,
    /// How to replace the member. It is set on the main finding of a member that must not be started.
    pub replacement: Option<Remedy>,
}
