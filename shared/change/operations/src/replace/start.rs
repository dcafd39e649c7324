// SPDX-License-Identifier: Apache-2.0

//! Maps the state of a member's list entry and process to the first step of its replacement. The
//! result appears in the JSON plan.

use engine::StepId;
use planner::RefusalId;
use serde::Serialize;

use crate::member::state::{EntryState, TargetProcess};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
pub enum Start {
    /// The first step that changes the member, after observe, lock, snapshot and save.
    At { step: StepId, why: &'static str },
    Refused {
        refusal: RefusalId,
        why: &'static str,
    },
}

pub const ENTRIES: [EntryState; 3] = [
    EntryState::ListedStarted,
    EntryState::ListedUnstarted,
    EntryState::NotListed,
];

pub const PROCESSES: [TargetProcess; 6] = [
    TargetProcess::RunningAsMember,
    TargetProcess::RunningForeign,
    TargetProcess::RunningSilent,
    TargetProcess::CrashLooping,
    TargetProcess::Stopped,
    TargetProcess::Absent,
];

pub fn start(entry: EntryState, process: TargetProcess) -> Start {
    use EntryState::{ListedStarted, ListedUnstarted, NotListed};
    use TargetProcess::{
        Absent, CrashLooping, RunningAsMember, RunningForeign, RunningSilent, Stopped,
    };
    let start_at = |step, why| Start::At { step, why };
    let stop = |why| start_at(StepId::Stop, why);
    match (entry, process) {
        (_, Absent) => Start::Refused {
            refusal: RefusalId::ProcessAbsent,
            why: "there is no configuration to reuse",
        },
        (ListedStarted, RunningAsMember) => Start::Refused {
            refusal: RefusalId::TargetHealthy,
            why: "it is healthy, unless its data differs",
        },
        (ListedStarted, RunningForeign) => {
            stop("it formed its own cluster, which clients must not use")
        }
        (ListedStarted, RunningSilent) => {
            stop("it does not respond, and stopping it can be rolled back")
        }
        (ListedStarted, CrashLooping) => stop("it must not restart during the replacement"),
        (ListedStarted, Stopped) => {
            stop("restarts are disabled and its data is locked before the removal")
        }
        (ListedUnstarted, RunningAsMember) => start_at(
            StepId::Wait,
            "it was added and is joining with the right identity",
        ),
        (ListedUnstarted, RunningForeign) => {
            stop("it was added and then started as a cluster of its own; the entry is kept")
        }
        (ListedUnstarted, RunningSilent | CrashLooping) => {
            stop("it was added and does not come up; the entry is kept")
        }
        (ListedUnstarted, Stopped) => stop("it was added and never started; the entry is kept"),
        (NotListed, RunningAsMember) => stop("it was removed and still runs from its old data"),
        (NotListed, RunningForeign) => {
            stop("it was removed and then started as a cluster of its own")
        }
        (NotListed, RunningSilent | CrashLooping) => stop("it was removed and does not come up"),
        (NotListed, Stopped) => stop("it was removed and is down"),
    }
}
