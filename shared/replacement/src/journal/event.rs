// SPDX-License-Identifier: Apache-2.0

use diagnosis::model::MemberId;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::step_id::StepId;

/// One line of a journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// When.
    pub at: Timestamp,
    /// What.
    #[serde(flatten)]
    pub event: Event,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Event {
    /// A run began.
    Begun {
        /// Run id.
        run: String,
        /// `user@machine`.
        who: String,
        /// Member name.
        member: String,
        /// What the user named it by.
        named: String,
        /// Cluster id, hex.
        cluster: String,
        /// The entry to remove; none where it was gone or unstarted already.
        old_id: Option<MemberId>,
        /// What and where its process is.
        place: String,
        /// Stamp in the names of what is set aside.
        stamp: String,
        /// Access flags in use.
        access_flags: Vec<String>,
        /// The folder of the node where the old data goes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        aside_dir: Option<String>,
        /// The process, as its locks name it.
        #[serde(default)]
        token: String,
        /// Of a run that was begun on another machine: how far it may have got there.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        furthest: Option<StepId>,
    },
    /// It goes on after an interruption.
    Resumed {
        /// The process, as its locks name it.
        #[serde(default)]
        token: String,
        /// The folder of the node where the old data goes, from now on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        aside_dir: Option<String>,
        /// How far another machine may have got with it meanwhile.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        furthest: Option<StepId>,
    },
    /// The member that it added is replaced in turn.
    BegunAgain {
        /// The entry to remove now.
        old_id: MemberId,
        /// Stamp in the names of what is set aside from here on.
        stamp: String,
    },
    /// A step begins: its effects may or may not have happened when no `done` follows.
    Step {
        /// The step.
        step: StepId,
    },
    /// A step is done.
    Done {
        /// The step.
        step: StepId,
    },
    /// A verified snapshot lies here.
    Snapshot {
        /// Path on this machine.
        path: String,
        /// sha256 of its pages, hex.
        sha256: String,
        /// Bytes.
        bytes: u64,
        /// The member that it came from.
        from: String,
        /// What its check took, in milliseconds.
        check_ms: u64,
    },
    /// The definition was saved beside this file.
    Saved {
        /// Restart policy before.
        restart_policy: String,
        /// Whether it ran.
        was_running: bool,
    },
    /// Data was set aside.
    SetAside {
        /// From.
        from: String,
        /// To.
        to: String,
    },
    /// A verified copy of it lies elsewhere, and the original goes.
    Copied {
        /// Where it was set aside.
        from: String,
        /// The copy, as the node names it.
        to: String,
    },
    /// The new entry.
    Added {
        /// Its id.
        id: MemberId,
        /// Whether it is a learner.
        learner: bool,
    },
    /// An alarm of a member that is gone was disarmed.
    Disarmed {
        /// Whose.
        id: MemberId,
    },
    /// A step of a recovery begins or is done.
    Recovery {
        /// Its name.
        step: String,
        /// False when it begins.
        done: bool,
    },
    /// The run ended.
    Finished {
        /// How.
        outcome: Outcome,
    },
}

/// How a run ended for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// Replaced and verified.
    Replaced,
    /// A lost quorum was restored.
    Recovered,
    /// Refused before anything that lasts; all is as before.
    Refused,
    /// Taken back; all is as before.
    RolledBack,
    /// Taken back as far as that goes: the old member is gone and no new one is there.
    Withdrawn,
    /// There was nothing to take back: a voter is in the old member's place.
    Overtaken,
}

impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            Self::Replaced => "replaced",
            Self::Recovered => "recovered",
            Self::Refused => "refused",
            Self::RolledBack => "rolled back",
            Self::Withdrawn => "withdrawn",
            Self::Overtaken => "overtaken",
        })
    }
}
