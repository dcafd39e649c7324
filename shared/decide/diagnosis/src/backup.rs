// SPDX-License-Identifier: Apache-2.0

//! What `preflight` says about the newest backup.

use jiff::{SignedDuration, Timestamp};
use recovery::fit::{Aspect, Check, Outcome};
use serde::Serialize;

use crate::report::Verdict;

/// A daily job has missed a run by then.
const MAX_AGE: SignedDuration = SignedDuration::from_hours(25);

#[derive(Clone, Debug, Serialize)]
pub struct BackupReport {
    /// The path that the user named.
    pub path: Option<String>,
    pub searched_nodes: usize,
    /// A sentence about backups that this user may not read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_searched: Option<String>,
    pub newest: Option<NewestBackup>,
    /// `None` without node access, and for a cluster that has no Kubernetes Leases.
    pub log: Option<LogReach>,
}

/// How far back `undelete` could search the members' logs.
#[derive(Clone, Debug, Serialize)]
pub struct LogReach {
    pub member: String,
    pub since: Timestamp,
    /// Whether it has every write since the newest backup. `None` without a usable one, or if that is unknown.
    pub reaches_backup: Option<bool>,
}

#[derive(Clone, Debug, Serialize)]
pub struct NewestBackup {
    pub location: String,
    pub bytes: u64,
    pub modified: Timestamp,
    /// From the objects in it. Unlike `modified`, a copy does not change this.
    pub last_written: Option<Timestamp>,
    pub revision: Option<i64>,
    #[serde(flatten)]
    pub condition: Condition,
    pub storage: Storage,
    /// `None` if its member list was not read.
    pub has_these_members: Option<bool>,
    /// Empty unless it is a sound backup of Kubernetes.
    pub fit: Vec<Check>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "condition", content = "reason", rename_all = "kebab-case")]
pub enum Condition {
    Sound,
    Damaged,
    WithoutChecksum,
    NotChecked(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Storage {
    EtcdDisk,
    OtherFileSystem,
    Unknown,
}

impl BackupReport {
    /// A backup changes the result only if the user has asked about it.
    pub fn objection(&self) -> Option<(Verdict, &'static str)> {
        self.path.as_ref()?;
        let Some(backup) = &self.newest else {
            return Some((Verdict::Warning, "no backup was found"));
        };
        match (&backup.condition, backup.fit_outcome()) {
            (Condition::Damaged | Condition::WithoutChecksum, _) => {
                Some((Verdict::Warning, "the newest backup cannot be restored"))
            }
            (_, Outcome::Differs | Outcome::Unreadable) => Some((
                Verdict::Warning,
                "the newest backup does not fit this cluster",
            )),
            (Condition::NotChecked(_), _) => {
                Some((Verdict::Unknown, "the newest backup was not checked"))
            }
            (Condition::Sound, _) => None,
        }
    }
}

impl NewestBackup {
    pub fn taken_at(&self) -> Timestamp {
        self.last_written.unwrap_or(self.modified)
    }

    pub fn is_old(&self, now: Timestamp) -> bool {
        now.duration_since(self.taken_at()) > MAX_AGE
    }

    pub fn fit_outcome(&self) -> Outcome {
        let of_members = match self.has_these_members {
            Some(true) => Outcome::Matches,
            Some(false) => Outcome::Differs,
            None => Outcome::NotChecked,
        };
        // Most backups have no token with which to check that key, and the report says so separately.
        let checks = self.fit.iter().filter(|it| {
            (it.aspect, it.outcome) != (Aspect::ServiceAccountKey, Outcome::NotChecked)
        });
        checks.map(|it| it.outcome).fold(of_members, Outcome::max)
    }
}
