// SPDX-License-Identifier: Apache-2.0
//! The events of a journal, which is stored as one JSON object per line.
//!
//! "Format 1" is the first journal format, which must remain readable.

use diagnosis::model::MemberId;
use jiff::Timestamp;
use node::MemberDefinition;
use serde::{Deserialize, Serialize};

use crate::{Choices, Kind, StepId};

/// One line of a journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub at: Timestamp,
    #[serde(flatten)]
    pub event: Event,
}

/// What happened in a run. [`Run`](super::Run) describes the fields of `Begun` and `Resumed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Event {
    Begun {
        run: String,
        /// Missing in format 1.
        #[serde(default)]
        operation: Option<Kind>,
        who: String,
        member: String,
        named: String,
        cluster: String,
        old_id: Option<MemberId>,
        place: String,
        stamp: String,
        access_flags: Vec<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        aside_dir: Option<String>,
        #[serde(default)]
        token: String,
        /// How far another machine may have got with the run.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        furthest: Option<StepId>,
        /// Missing in format 1.
        #[serde(default)]
        choices: Option<Box<Choices>>,
    },
    Resumed {
        #[serde(default)]
        token: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        aside_dir: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        furthest: Option<StepId>,
        #[serde(default)]
        choices: Option<Box<Choices>>,
    },
    /// The run starts again, this time to replace the member that it added. `old_id` is that member.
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
    /// A step of a recovery in format 1, which used this instead of `Step` and `Done`.
    Recovery {
        step: StepId,
        done: bool,
    },
    /// A snapshot was saved on this machine and verified.
    Snapshot {
        path: String,
        sha256: String,
        bytes: u64,
        /// The member that sent it.
        from: String,
        check_ms: u64,
    },
    /// The member's definition was saved beside the journal.
    Saved {
        restart_policy: String,
        was_running: bool,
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
    /// The new member was added to the member list.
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

impl Event {
    pub fn saved(definition: &MemberDefinition) -> Self {
        Self::Saved {
            restart_policy: definition.restart_policy.clone(),
            was_running: definition.was_running,
        }
    }
}

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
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
    /// A step was refused, and the previous state was restored.
    Refused,
    /// The previous state was restored.
    RolledBack,
    /// The run was closed without reaching its goal, and the previous state could not be restored.
    Withdrawn,
    /// Something else has done the run's work: a new voter, or a later leadership transfer.
    Overtaken,
    /// The user closed the run without undoing anything.
    Abandoned,
}

impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            Self::Replaced => "replaced",
            Self::Recovered => "recovered",
            Self::Removed => "removed",
            Self::Defragmented => "defragmented",
            Self::Raised => "raised",
            Self::Promoted => "promoted",
            Self::Moved => "moved",
            Self::Refused => "refused",
            Self::RolledBack => "rolled back",
            Self::Withdrawn => "withdrawn",
            Self::Overtaken => "overtaken",
            Self::Abandoned => "abandoned",
        })
    }
}
