// SPDX-License-Identifier: Apache-2.0

//! What files show about their own state and origin.

use serde::{Deserialize, Serialize};

use crate::{ChangeKind, Identity, MemberChange, WalIdentity};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    #[default]
    Absent,
    Whole,
    Damaged,
}

/// The data to which a log's first entry was applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Beginning {
    /// The first entries were purged, or a leader sent its database in their place.
    #[default]
    Unknown,
    Empty,
    Restored,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Facts {
    pub database: Condition,
    pub log: Condition,
    pub identity: Identity,
    pub log_identity: Option<WalIdentity>,
    pub beginning: Beginning,
    pub member_changes: Vec<MemberChange>,
    /// The revision of the database, without the writes that are only in the log.
    pub revision: i64,
    pub compact_revision: i64,
    pub stored_records: usize,
    /// Whether etcd created the database but ended before it could store keys, as it does in a failed join.
    pub is_database_unused: bool,
    /// Whether a leader sent a newer database (`INDEX.snap.db`) that has not replaced this one. It is not read.
    pub has_received_database: bool,
    /// Whether a directory that the user named has no log, which `--wal-dir` may have put elsewhere.
    #[serde(default)]
    pub may_have_log_elsewhere: bool,
    /// A digest of the users, the roles and whether authentication is enabled.
    pub auth: Option<u64>,
    /// Rises with each change of the users or roles.
    pub auth_revision: u64,
    pub last_index: u64,
    pub commit_index: u64,
    pub last_write_index: u64,
    /// The terms in which the member voted for another one, and so did not lead.
    pub follower_terms: Vec<u64>,
    /// Whether the log ends in damage, which may hide later entries.
    pub has_unread_end: bool,
    /// Whether the log has the request that wrote the database's newest value, or has no request that could.
    pub is_database_from_log: bool,
    /// Whether a whole database and the log come from different clusters or histories, as far as they show.
    pub has_unrelated_log: bool,
    /// Whether the effect of every entry in the log is known.
    pub is_replay_exact: bool,
}

impl Facts {
    pub fn applied_index(&self) -> u64 {
        self.identity.consistent_index.unwrap_or(0)
    }

    /// Whether the log ends before the database. etcd would then skip the leader's entries in between.
    pub fn is_database_ahead_of_log(&self) -> bool {
        self.log != Condition::Absent && self.applied_index() > self.last_index
    }

    /// Whether the database lists members, but neither it nor the log knows the one that wrote the log.
    pub(super) fn is_log_of_stranger(&self) -> bool {
        let Some(owner) = self.log_identity.map(|it| it.member_id) else {
            return false;
        };
        let (id, members) = (format!("{owner:x}"), &self.identity.members);
        // A new member's log adds that member after the entries that its database has applied.
        let mut unapplied = self
            .member_changes
            .iter()
            .filter(|it| it.position.index > self.applied_index());
        !members.is_empty()
            && members.iter().all(|it| it.id != id)
            && !self.identity.removed_members.contains(&id)
            && !unapplied.any(|it| it.member_id == owner)
    }

    /// The index of the last entry that `--force-new-cluster` wrote.
    pub fn forced_at(&self) -> Option<u64> {
        let mut changes = self.member_changes.iter();
        Some(
            changes
                .rfind(|change| change.kind == ChangeKind::ForcedRemove)?
                .position
                .index,
        )
    }

    /// Says why the keys that were read may not be exactly those that the files once held.
    pub fn limits(&self) -> Vec<&'static str> {
        let mut limits = Vec::new();
        match self.database {
            Condition::Damaged => limits.push("its database is damaged"),
            Condition::Absent if !self.is_replay_exact => limits.push("its database is missing"),
            _ => {}
        }
        if self.log == Condition::Damaged {
            limits.push("its write-ahead log is damaged");
        }
        if self.may_have_log_elsewhere {
            limits.push("it has no write-ahead log, which could hold later writes");
        }
        if self.has_received_database {
            limits.push("its newer .snap.db file was not read");
        }
        if self.has_unrelated_log {
            limits.push("its database and its write-ahead log may not belong together");
        }
        if limits.is_empty() && !self.is_replay_exact {
            limits.push("the effect of some requests in its write-ahead log is unknown");
        }
        limits
    }
}
