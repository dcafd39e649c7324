// SPDX-License-Identifier: Apache-2.0

//! The conclusions about one member. The *source* is the member whose data a recovery restores.

use serde::{Deserialize, Serialize};

use crate::model::{ClusterId, MemberId, Version};

/// A member as a possible source, with the conclusions that `assess` drew from its files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Candidate {
    pub name: String,
    pub role: Role,
    pub presence: Presence,
    /// The cluster that its WAL belongs to.
    pub cluster_id: Option<ClusterId>,
    /// The member's write-ahead log (WAL), unless that is missing or damaged.
    pub log: Option<Log>,
    /// Its database, unless that is missing or damaged.
    pub database: Option<AppliedState>,
    /// What the running process reports. It can be ahead of the files.
    pub live: Option<AppliedState>,
    /// Whether it is safe to start this member from its files.
    pub is_intact: bool,
    pub problems: Vec<String>,
    pub history: Lineage,
    /// Its id in the newest member list, or else in its WAL.
    #[serde(skip)]
    pub id: Option<MemberId>,
    #[serde(skip)]
    pub version: Option<Version>,
    /// Whether etcd can start from these files, and they hold all that the member confirmed.
    #[serde(skip)]
    pub has_sound_files: bool,
    /// Whether it is configured for another address than the one at which it is listed.
    #[serde(skip)]
    pub has_moved: bool,
    /// Whether a quorum removed it. It can still count as a voter of an older member list.
    #[serde(skip)]
    pub(super) is_retired: bool,
    /// Whether its WAL shares the source's history, and is not known to end before its database's state.
    #[serde(skip)]
    pub(super) is_database_verified: bool,
    /// The index of the last write that its WAL, even a damaged one, shows to be committed.
    #[serde(skip)]
    pub(super) last_committed_write: u64,
    /// Whether it may hold writes that the source lacks, if their histories differ.
    #[serde(skip)]
    pub(super) has_own_writes: bool,
    /// Whether its database differs from the source's, although their WALs agree.
    #[serde(skip)]
    pub(super) has_other_database: bool,
    /// Whether the WAL of the `--source` member has every write that this member's WAL has.
    #[serde(skip)]
    pub(super) is_log_in_source: bool,
    /// Its revision, or an estimate of it from its WAL, for comparing different histories.
    #[serde(skip)]
    pub(super) estimated_revision: u64,
}

impl Candidate {
    /// The role that decides whether it joins the recovered cluster.
    pub fn role_after_recovery(&self) -> Role {
        match self.is_retired {
            true => Role::Removed,
            false => self.role,
        }
    }
}

/// How a member's files relate to the source's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lineage {
    /// The WALs have an entry in common, and do not contradict each other.
    Same,
    /// There is nothing to compare.
    #[default]
    Unverified,
    /// The two members' files cannot both come from one uninterrupted cluster.
    Different,
}

/// A member's part in the old cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    #[default]
    Voter,
    Learner,
    /// The configuration names it, but the newest member list does not.
    Removed,
}

/// Whether a member's node was reached, and what etcd is doing there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Presence {
    Running,
    /// Stopped, paused or crashing.
    Down,
    /// The node was not reached, so etcd may be running there.
    #[default]
    Unreachable,
    /// Unreachable, and the user has stated that it will never start again.
    Destroyed,
}

impl Presence {
    /// Whether its files can be read and its process can be stopped.
    pub fn is_reached(self) -> bool {
        matches!(self, Self::Running | Self::Down)
    }
}

/// Ordered as in a raft election: by term, then by index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct LogPosition {
    pub term: u64,
    pub index: u64,
}

/// A write-ahead log that can be replayed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Log {
    pub end: LogPosition,
    /// The last entry that the member knew to be committed.
    pub commit: u64,
    /// A replay needs a database that has applied at least this entry. `None` if etcd cannot open
    /// the WAL at any point, because the raft snapshots are missing.
    pub replayable_from: Option<u64>,
    /// Whether it can be replayed into an empty database.
    pub has_full_history: bool,
    /// Whether it holds everything that this member ever confirmed to a leader.
    pub is_complete: bool,
}

/// The last WAL entry that a database has applied, and the resulting revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AppliedState {
    pub applied_index: u64,
    pub revision: i64,
}
