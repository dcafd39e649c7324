// SPDX-License-Identifier: Apache-2.0

//! The journal of a run (one execution of an operation) has one JSON object per line, such as
//! `{"at":"2025-01-01T12:00:00Z","event":"step","step":"stop"}`. A typical run writes `Begun`, then
//! `Step` and `Done` around each step, and `Finished`. Journals of older releases must stay readable.

use derive_more::Display;
use jiff::Timestamp;
use model::MemberId;
use serde::{Deserialize, Serialize};

use crate::{Choices, Kind, StepId};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub at: Timestamp,
    #[serde(flatten)]
    pub event: Event,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
#[allow(clippy::large_enum_variant)] // A journal has a few dozen events.
pub enum Event {
    /// The first event. Its fields are stored in [`Run`](super::Run), which describes them in full.
    Begun {
        run: String,
        /// This and `choices` are `None` only in older journals.
        operation: Option<Kind>,
        /// `user@machine`.
        who: String,
        member: String,
        /// The name that the user typed for `member`.
        named: String,
        cluster: String,
        /// The member that the run acts on, if any.
        old_id: Option<MemberId>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        survivors: Vec<(MemberId, String)>,
        /// Where the member's process runs.
        place: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        site: Option<String>,
        /// The timestamp in the names that old data gets when it is set aside.
        stamp: String,
        access_flags: Vec<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        aside_dir: Option<String>,
        /// Identifies the writing process in the run's locks.
        #[serde(default)]
        token: String,
        /// If the run was taken over from another machine, the last step that may have begun there.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        furthest: Option<StepId>,
        choices: Option<Box<Choices>>,
    },
    /// A new process continues the run. The fields mean the same as in `Begun`.
    Resumed {
        #[serde(default)]
        token: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        aside_dir: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        furthest: Option<StepId>,
        choices: Option<Box<Choices>>,
    },
    /// The member that this run added (`old_id`) is broken too, so the run starts again to replace it.
    BegunAgain {
        old_id: MemberId,
        stamp: String,
    },
    /// A step begins. If no `Done` follows, it may or may not have taken effect.
    Step {
        step: StepId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        member: Option<String>,
    },
    Done {
        step: StepId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        member: Option<String>,
    },
    /// Only in older journals, where a recovery wrote this instead of `Step` and `Done`.
    Recovery {
        step: StepId,
        done: bool,
    },
    /// A snapshot was saved on this machine and verified. The verification took `check_ms`.
    Snapshot {
        path: String,
        sha256: String,
        bytes: u64,
        /// The member that sent it.
        from: String,
        check_ms: u64,
    },
    /// The settings with which the member is started were saved beside the journal.
    Saved {
        restart_policy: String,
        was_running: bool,
    },
    /// A member's data was compared with the data that is kept, before it was set aside.
    Compared {
        member: String,
        containment: recovery::containment::Containment,
    },
    /// The member's old data was renamed on its node.
    SetAside {
        from: String,
        to: String,
    },
    /// The data that was set aside has a verified copy, and the original will be deleted.
    Copied {
        from: String,
        to: String,
    },
    Added {
        id: MemberId,
        learner: bool,
    },
    /// An alarm of this member was disarmed.
    Disarmed {
        id: MemberId,
    },
    Finished {
        outcome: Outcome,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "kebab-case")]
pub enum Outcome {
    Replaced,
    Recovered,
    Removed,
    Defragmented,
    /// The quota was raised.
    Raised,
    Promoted,
    /// The leadership was moved.
    Moved,
    Restarted,
    Stopped,
    Undeleted,
    /// A step was refused, and the previous state was restored.
    Refused,
    /// The user asked for a rollback, and the previous state was restored.
    #[display("rolled back")]
    RolledBack,
    /// The run was closed without reaching its goal, and the previous state could not be restored.
    #[serde(rename = "withdrawn")]
    #[display("withdrawn")]
    ClosedIncomplete,
    /// The run was closed as obsolete: the new member already votes, or the leadership has since moved.
    #[serde(rename = "overtaken")]
    #[display("overtaken")]
    Obsolete,
    /// The user closed the run without undoing anything.
    Abandoned,
}
