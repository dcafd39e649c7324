// SPDX-License-Identifier: Apache-2.0

//! The data directory of a failing member, as its node shows it.

use serde::{Deserialize, Serialize};

use super::{ClusterId, MemberId};

/// The member and the cluster that a write-ahead log belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalIdentity {
    pub member: MemberId,
    pub cluster: ClusterId,
}

impl WalIdentity {
    /// Reads the ids from the first bytes of a WAL file.
    pub fn parse(segment: &[u8]) -> Option<Self> {
        let identity = etcd_files::parse_wal_identity(segment).ok()?;
        Some(Self {
            member: MemberId(identity.member_id),
            cluster: ClusterId(identity.cluster_id),
        })
    }
}

/// The raft state in a member's files. The numbers are lower bounds, as only the WAL's end is read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredRaftState {
    pub log: LogContent,
    pub commit_index: u64,
    /// The term of the last entry.
    pub entry_term: u64,
    /// The member list in the database, or else in the log.
    #[serde(skip)]
    pub members: Vec<crate::ListedMember>,
    pub removed_members: Vec<MemberId>,
    /// Whether the database's list of removed members was read. If it was not, `removed_members` has only the
    /// removals that were found at the end of the write-ahead log.
    pub is_database_read: bool,
    /// Whether both meta pages of the database are invalid. Other damage is not detected.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_database_damaged: bool,
    /// Whether the node reported that the database file does not exist.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_database_missing: bool,
    /// Whether the log has the last entry that the database applied, if the end of the log shows that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_reaches_database: Option<bool>,
    /// The size that etcd compares with the quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database_bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_nospace_alarm: bool,
    /// The last committed entry. Left out of reports, because its checksum is derived from a stored value.
    #[serde(skip)]
    pub last_committed: Option<etcd_files::EntryId>,
    /// Whether the leader's log has `last_committed`. `None` if that could not be determined.
    pub is_in_leader_log: Option<bool>,
    /// The leader whose log has it, and that leader's term.
    #[serde(skip)]
    pub confirmed_by: Option<(MemberId, u64)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogContent {
    #[default]
    Absent,
    /// Only what a restore or a first start writes. No leader has added an entry.
    New,
    Used,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageFacts {
    /// The path on the node, which can differ from the one in a container.
    pub data_dir: String,
    pub wal_dir: Option<String>,
    /// Whether the database and the write-ahead log are both known to be absent.
    pub is_empty: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<WalIdentity>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft: Option<StoredRaftState>,
    /// Only read if etcd runs as a known user other than root.
    pub ownership: Option<Ownership>,
    /// Only read if etcd's log messages report a full disk.
    pub file_system: Option<FileSystem>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ownership {
    /// The name or id of the user that runs etcd.
    pub user: String,
    /// The existing directories in which every file should belong to that user.
    pub trees: Vec<String>,
    /// The first file or directory that has another owner, or that its owner cannot use.
    pub obstacle: Option<FileAccess>,
    /// The nearest directory above the data directory that this user cannot enter.
    pub closed_parent: Option<FileAccess>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileAccess {
    pub path: String,
    pub owner: String,
    pub mode: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSystem {
    pub mount_point: String,
    pub total_bytes: u64,
    /// The space that an unprivileged user can still write.
    pub free_bytes: u64,
    pub is_out_of_inodes: bool,
    /// The largest files and directories other than the member's data, the largest first.
    pub largest: Vec<DiskEntry>,
    /// Whether every entry was measured in time.
    pub is_fully_measured: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskEntry {
    pub path: String,
    pub bytes: u64,
}

impl StorageFacts {
    /// The file in a data directory that names the run which is changing the member.
    pub const LOCK_FILE: &str = ".kubectl-etcd-replace.lock";

    /// Whether etcd's user cannot write to the data directory, as after a restore by root.
    pub fn is_unwritable(&self) -> bool {
        let obstacle = self.ownership.as_ref().and_then(|it| it.obstacle.as_ref());
        // 0o022 are the write permissions of the group and of other users.
        obstacle.is_some_and(|file| file.path == self.data_dir && file.mode & 0o022 == 0)
    }
}
