// SPDX-License-Identifier: Apache-2.0

//! Whether a recovery loses acknowledged writes, and the sentences in which its report says so.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Loss {
    /// It is proved that no acknowledged write is missing.
    None,
    AtLeast {
        revisions: u64,
    },
    Unknown {
        reason: Uncertainty,
    },
}

/// Why a loss cannot be ruled out. Each list holds the names of the members concerned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Uncertainty {
    LogsNotRead(Vec<String>),
    LogsNotReplayed(Vec<String>),
    LogsChanged(Vec<String>),
    DatabasesDisagree,
    SnapshotOrigin,
    HistoriesDiffer(Vec<String>),
    HistoriesUnverified(Vec<String>),
    MembersLeftBehind(Vec<String>),
    VotedWithoutData(Vec<String>),
    Forced,
    NoFsync(Vec<String>),
    /// These members run an etcd release that can lose writes in a crash, or their release is unknown.
    UnsafeRelease(Vec<String>),
    /// The plugins may misread the files of these members.
    NewerRelease(Vec<String>),
    Salvaged,
    OtherCluster,
    /// The v2 store has keys, or was not read in full.
    V2Store,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("No acknowledged write is missing."),
            Self::AtLeast { revisions: 1 } => f.write_str("At least 1 revision is missing."),
            Self::AtLeast { revisions } if *revisions > super::REVISION_BUMP.unsigned_abs() / 2 => {
                write!(
                    f,
                    "The members' revision was {revisions} higher. A recovery or a restore can add a billion \
                 without any write, so the number of missing writes is unknown."
                )
            }
            Self::AtLeast { revisions } => write!(f, "At least {revisions} revisions are missing."),
            Self::Unknown { reason } => write!(
                f,
                "It cannot be known whether acknowledged writes are missing, because {reason}."
            ),
        }
    }
}

impl fmt::Display for Uncertainty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (text, names) = match self {
            Self::DatabasesDisagree => return f.write_str("the members' databases differed"),
            Self::SnapshotOrigin => {
                return f.write_str("a snapshot does not record which log it belongs to");
            }
            Self::Salvaged => return f.write_str("the data was salvaged from damaged files"),
            Self::OtherCluster => {
                return f.write_str("the other cluster may have accepted writes after this backup");
            }
            Self::V2Store => {
                return f.write_str("a recovery does not keep the v2 store, which may have keys");
            }
            Self::Forced => {
                return f.write_str("a member was started with --force-new-cluster");
            }
            Self::LogsNotRead(names) => ("these logs were not read in full", names),
            Self::LogsNotReplayed(names) => ("these logs were not replayed", names),
            Self::LogsChanged(names) => ("these logs changed after they were read", names),
            Self::HistoriesDiffer(names) => ("these members record a different history", names),
            Self::HistoriesUnverified(names) => (
                "nothing shows that the files of these members record the same history",
                names,
            ),
            Self::MembersLeftBehind(names) => (
                "the cluster may have been created again without these members",
                names,
            ),
            Self::VotedWithoutData(names) => (
                "these members voted in an election while they had no data",
                names,
            ),
            Self::NewerRelease(names) => (
                "these members have a newer etcd than this release of the plugins knows, so their logs are not replayed",
                names,
            ),
            Self::NoFsync(names) => ("these members run with --unsafe-no-fsync", names),
            Self::UnsafeRelease(names) => (
                "the etcd release of these members may lose writes in a crash",
                names,
            ),
        };
        write!(f, "{text}: {}", names.join(", "))
    }
}
