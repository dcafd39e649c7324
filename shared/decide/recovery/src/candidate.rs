// SPDX-License-Identifier: Apache-2.0

//! The conclusions that a recovery draws from one member's database and write-ahead log (WAL).
//!
//! Each member is compared with the *reference*: the member given with `--source`, or else the most
//! advanced one. For example, if A is the reference and B was wiped and has since accepted writes as
//! a new cluster, B's `history` is `Different` and `has_own_writes` is true.

use model::{ClusterId, MemberId, Version};
use serde::{Deserialize, Serialize};

/// A member whose data a recovery could restore. `Survey::evidence` builds one for each member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Candidate {
    pub name: String,
    /// The id from the newest member list, or else from the WAL.
    #[serde(skip)]
    pub id: Option<MemberId>,
    #[serde(skip)]
    pub version: Option<Version>,
    pub role: Role,
    /// Whether a quorum removed the member. `role` can still be `Voter`, from an older member list.
    #[serde(skip)]
    pub(super) is_retired: bool,
    pub presence: Presence,
    /// Whether the member's address differs from the one in the member list.
    #[serde(skip)]
    pub has_moved: bool,

    /// The cluster id in the WAL.
    pub cluster_id: Option<ClusterId>,
    /// `None` if the WAL is missing or damaged.
    pub log: Option<Log>,
    /// The raft index of the last committed write in the WAL. Unlike `log`, it is also set for a damaged WAL.
    #[serde(skip)]
    pub(super) last_committed_write: u64,
    /// `None` if the database is missing or damaged.
    pub database: Option<AppliedState>,
    /// What the running process reports. It can be ahead of the files.
    pub live: Option<AppliedState>,
    /// The revision, estimated from the WAL if it is unknown. It is used to compare different histories.
    #[serde(skip)]
    pub(super) estimated_revision: u64,

    /// Whether etcd can start from the files, and they hold every entry that the member acknowledged.
    #[serde(skip)]
    pub has_sound_files: bool,
    /// Whether a comparison has found its records in every other usable database of the reference's history.
    #[serde(skip)]
    pub records_agree: bool,
    /// Whether a start is also safe: the files are sound, the records agree, and nothing suggests a split cluster.
    pub is_intact: bool,
    pub problems: Vec<String>,

    pub history: Lineage,
    /// Whether the database counts as part of the reference's history. That needs `history` to be
    /// `Same`, and a WAL that is not known to end before the database's last applied entry.
    #[serde(skip)]
    pub(super) is_database_verified: bool,
    /// Whether the database differs from the reference's, although `history` is not `Different`.
    #[serde(skip)]
    pub(super) has_other_database: bool,
    /// Whether the member was restored from a snapshot, and shares its log with a member that was not.
    #[serde(skip)]
    pub(super) was_restored_alone: bool,
    /// Whether the member may hold writes that the reference lacks. This errs towards true: the WALs are
    /// compared only if `history` is `Different`, so otherwise a write that both hold can count too.
    #[serde(skip)]
    pub(super) has_own_writes: bool,
    /// Whether an interrupted replacement has locked the member.
    #[serde(skip)]
    pub is_being_replaced: bool,
    /// Whether both the database and the end of the WAL are damaged, so that the last write is unknown.
    #[serde(skip)]
    pub(super) has_unknown_end: bool,
    /// Whether every write in the WAL is also in the WAL of the `--source` member.
    #[serde(skip)]
    pub(super) is_log_in_source: bool,
}

impl Candidate {
    /// The role that decides whether the member joins the recovered cluster.
    pub fn role_after_recovery(&self) -> Role {
        match self.is_retired {
            true => Role::Removed,
            false => self.role,
        }
    }
}

/// How a member's files relate to the reference's.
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
    /// Whether the member's files can be read and its process can be stopped.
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
    /// The lowest raft index that a database must have applied for this WAL to be replayed on it. `None` if
    /// etcd cannot open the WAL at any point, because the raft snapshots are missing.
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
