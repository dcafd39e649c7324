// SPDX-License-Identifier: Apache-2.0

//! Whether a member may be started, or reconnected to its peers.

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

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Hazard {
    NoData,
    /// Its disk is not mounted, or its data is in another directory.
    Misplaced,
    /// It would tell its former peers that they were removed.
    Forced,
    OtherIdentity,
    /// It would apply the leader's entries to a database that may already have them.
    NewLog,
    /// The majority has gone back to older data.
    Ahead,
    DataDiffers,
    Damaged,
    Displaced,
    ForceFlag,
    /// A repair keeps its unit from starting.
    Blocked,
    Outside,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", content = "detail", rename_all = "kebab-case")]
pub enum Doubt {
    FilesUnread,
    LogNotCompared,
    /// Its log fits the leader's, but so does that of an older copy or of a restored member that has run since.
    DataNotCompared,
    /// Its own files look right, but only a comparison of all members' files can confirm that.
    NoQuorum,
    /// Its files may show a restore or a forced start, and no running member can confirm or refute that.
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

impl std::fmt::Display for Hazard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::NoData => "it has no data or no write-ahead log, and could form an empty cluster",
            Self::Forced => {
                "it was run with --force-new-cluster, and would make the other members exit"
            }
            Self::OtherIdentity => "its data is not that of the listed member",
            Self::NewLog => {
                "its data was restored or created again, so it would crash or serve different data"
            }
            Self::Ahead => {
                "it has entries that the running members lack, so they may have lost writes"
            }
            Self::DataDiffers => "the members hold different data",
            Self::Misplaced => "it would use the wrong disk or directory",
            Self::Damaged => "its data is damaged",
            Self::Displaced => "its data was deleted or moved while it was running",
            Self::ForceFlag => "it has force-new-cluster, so it would remove all other members",
            Self::Blocked => "its data may have been moved",
            Self::Outside => "it is not a member of the running cluster",
        })
    }
}

impl std::fmt::Display for Doubt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::FilesUnread => "the files were not checked",
            Self::LogNotCompared => "the log could not be compared with the leader's",
            Self::DataNotCompared => "its data was not compared with the cluster's",
            Self::NoQuorum => "no quorum confirms the data",
            Self::History => "the files may show a restore or a forced start",
            Self::Settings(why) => why,
        })
    }
}
