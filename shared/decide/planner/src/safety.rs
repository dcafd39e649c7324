// SPDX-License-Identifier: Apache-2.0

//! Whether a member may be started, or reconnected to its peers.

use derive_more::Display;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "kebab-case")]
pub enum StartSafety {
    /// There is evidence that a start does no harm. It does not promise that the start succeeds.
    Safe,
    Unsafe {
        hazard: Hazard,
        evidence: String,
    },
    Unknown {
        doubt: Doubt,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
pub enum Hazard {
    #[display("it has no data or no write-ahead log, and could form an empty cluster")]
    NoData,
    /// Its disk is not mounted, or its data is in another directory.
    #[display("it would use the wrong disk or directory")]
    Misplaced,
    /// It would tell its former peers that they were removed.
    #[display("it was run with --force-new-cluster, and would make the other members exit")]
    Forced,
    #[display("its data is not that of the listed member")]
    OtherIdentity,
    /// It would apply the leader's entries to a database that may already have them.
    #[display("its data was restored or created again, so it would crash or serve different data")]
    NewLog,
    /// The majority has gone back to older data.
    #[display("it has entries that the running members lack, so they may have lost writes")]
    Ahead,
    #[display("the members hold different data")]
    DataDiffers,
    #[display("its data is damaged")]
    Damaged,
    #[display("its data was deleted or moved while it was running")]
    Displaced,
    #[display("it has force-new-cluster, so it would remove all other members")]
    ForceFlag,
    /// A repair keeps its unit from starting.
    #[display("its data may have been moved")]
    Blocked,
    #[display("it is not a member of the running cluster")]
    Outside,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(tag = "kind", content = "detail", rename_all = "kebab-case")]
pub enum Doubt {
    #[display("the files were not checked")]
    FilesUnread,
    #[display("the log could not be compared with the leader's")]
    LogNotCompared,
    /// Its log fits the leader's, but so does that of an older copy or of a restored member that has run since.
    #[display("its data was not compared with the cluster's")]
    DataNotCompared,
    /// Its own files look right, but only a comparison of all members' files can confirm that.
    #[display("no quorum confirms the data")]
    NoQuorum,
    /// Its files may show a restore or a forced start, and no running member can confirm or refute that.
    #[display("the files may show a restore or a forced start")]
    History,
    Settings(String),
}

impl StartSafety {
    pub fn is_safe(&self) -> bool {
        *self == Self::Safe
    }

    pub fn hazard(&self) -> Option<Hazard> {
        match self {
            Self::Unsafe { hazard, .. } => Some(*hazard),
            _ => None,
        }
    }

    pub fn doubt(&self) -> Option<&Doubt> {
        match self {
            Self::Unknown { doubt } => Some(doubt),
            _ => None,
        }
    }

    /// The doubt that a repair has to settle first. A supervisor that keeps starting a member does not wait for a
    /// comparison of its data.
    pub fn doubt_before_repair(&self, activity: crate::Activity) -> Option<&Doubt> {
        let is_stopped = activity == crate::Activity::Stopped;
        self.doubt()
            .filter(|doubt| is_stopped || **doubt != Doubt::DataNotCompared)
    }

    /// Whether the member's data endangers the others as soon as it reaches them, with or without a start.
    pub fn must_stay_stopped(&self) -> bool {
        use Hazard::{Ahead, DataDiffers, Forced, Misplaced, NewLog, NoData, OtherIdentity};
        matches!(
            self.hazard(),
            Some(NoData | Misplaced | Forced | OtherIdentity | NewLog | Ahead | DataDiffers)
        )
    }
}
