// SPDX-License-Identifier: Apache-2.0

//! What the planner knows about a cluster.

use crate::{Command, Remedy, StartSafety, StepKind};

/// A position in [`Situation::members`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberIndex(pub usize);

#[derive(Clone, Debug)]
pub struct Situation {
    pub members: Vec<Member>,
    pub quorum: Quorum,
    /// Whether the operator has yet to choose between several histories.
    pub has_diverged: bool,
    pub open_runs: Vec<OpenRun>,
    pub check_again: Command,
    pub compare_files: Command,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quorum {
    /// `tolerance` is the number of further failures that the cluster survives.
    Holds {
        tolerance: i64,
    },
    Lost,
    Unconfirmed,
}

#[derive(Clone, Debug)]
pub struct Member {
    pub name: String,
    pub is_voter: bool,
    pub activity: Activity,
    pub safety: StartSafety,
    /// How to correct the settings that forbid a start.
    pub settings_repair: Option<String>,
    /// Starts or unpauses it. This is `restart`, which reads the files first, wherever that can manage the member.
    pub start: Option<Command>,
    /// Ends the process, and keeps it from restarting. This is `stop` wherever that can manage the member.
    pub stop: Option<Command>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    Serving,
    /// It runs, and lacks only a leader.
    Waiting,
    /// It runs, but does not respond as a member.
    Silent,
    Paused,
    /// Its supervisor starts it as soon as it can run.
    Restarting,
    Stopped,
    Unknown,
}

/// An operation that has begun and not finished.
#[derive(Clone, Debug)]
pub struct OpenRun {
    pub remedy: Remedy,
    pub kind: StepKind,
    /// The member that the run repairs.
    pub member: Option<MemberIndex>,
    /// Whether the run has locked every member.
    pub is_exclusive: bool,
    /// Whether the run can only continue while the other members work.
    pub needs_quorum: bool,
}

impl Situation {
    pub(crate) fn has_quorum(&self) -> bool {
        matches!(self.quorum, Quorum::Holds { .. })
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = (MemberIndex, &Member)> + Clone {
        let members = (0..).map(MemberIndex).zip(&self.members);
        members.filter(|(_, member)| member.is_voter)
    }
}

impl std::ops::Index<MemberIndex> for Situation {
    type Output = Member;

    fn index(&self, MemberIndex(index): MemberIndex) -> &Member {
        &self.members[index]
    }
}

impl Member {
    /// The start command, if it checks the member's files when it runs.
    pub(crate) fn checked_start(&self) -> Option<&Command> {
        self.start.as_ref().filter(|it| it.operation().is_some())
    }
}
