// SPDX-License-Identifier: Apache-2.0

//! The names of the files that `--keep` rotates. They are all that is stored about those files.

use std::fmt;

use base::stamp::{parse_stamp, stamp};
use jiff::Timestamp;
use model::ClusterId;

/// The command that wrote a file. Each deletes only its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Job {
    Backup,
    Defrag,
}

impl Job {
    pub const ALL: [Self; 2] = [Self::Backup, Self::Defrag];

    pub fn prefix(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Defrag => "defrag",
        }
    }
}

/// Numbers the histories of one cluster id in one directory. A wipe or a restore begins the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct History(pub u32);

/// `JOB-CLUSTER-TIME-rREVISION-hHISTORY.db`, or with `unconfirmed` in place of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RotatedName {
    pub job: Job,
    pub cluster: ClusterId,
    pub time: Timestamp,
    pub revision: i64,
    /// `None` unless a quorum was seen to hold the same data, and no member other data.
    pub history: Option<History>,
}

impl RotatedName {
    /// Accepts only a name that we would write, so that renaming a file protects it.
    pub fn parse(name: &str) -> Option<Self> {
        let parts = Vec::from_iter(name.strip_suffix(".db")?.split('-'));
        let [job, cluster, time, revision, history] = parts[..] else {
            return None;
        };
        let parsed = Self {
            job: Job::ALL.into_iter().find(|it| it.prefix() == job)?,
            cluster: cluster.parse().ok()?,
            time: parse_stamp(time)?,
            revision: revision.strip_prefix('r')?.parse().ok()?,
            history: match history.strip_prefix('h') {
                Some(number) => Some(History(number.parse().ok()?)),
                None => None,
            },
        };
        (parsed.to_string() == name).then_some(parsed)
    }
}

impl fmt::Display for RotatedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (job, time) = (self.job.prefix(), stamp(self.time));
        write!(f, "{job}-{}-{time}-r{}-", self.cluster, self.revision)?;
        match self.history {
            Some(History(number)) => write!(f, "h{number}.db"),
            None => write!(f, "unconfirmed.db"),
        }
    }
}
