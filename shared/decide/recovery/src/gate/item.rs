// SPDX-License-Identifier: Apache-2.0

//! What an operation has found, before it is judged.

use etcd_files::WalHistory;
use etcd_files::contents::Facts;
use etcd_files::inventory::Fate;

use crate::containment::{Containment, Judgement, Sign};

#[derive(Clone, Debug)]
pub struct Item {
    pub member: String,
    pub files: Files,
    pub reading: Reading,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Files {
    /// The database and the log that the member's etcd would open.
    Current,
    /// Files from which the kept data is made.
    Source,
    /// Anything else in or beside the data directory.
    Other { path: String, fate: Fate },
}

#[derive(Clone, Debug, Default)]
pub enum Reading {
    #[default]
    NotCompared,
    /// The machine is unreachable or gone.
    Unreached,
    Unreadable {
        reason: String,
        sign: Option<Sign>,
    },
    Compared {
        containment: Containment,
        unconfirmed_writes: usize,
    },
    /// Nothing is at stake, so there is nothing to compare.
    Exempt(Exemption),
}

/// Why an item holds no write that the operation must keep. None of these says that the kept data has its writes,
/// which only a comparison can show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exemption {
    NoData,
    /// A member that has never voted has only what the voters sent it.
    NeverVoted,
    /// It belongs to another cluster, and stays where it is.
    Unrelated,
    /// The operator has given it up before.
    GivenUp,
}

impl Item {
    pub fn current(member: &str, reading: Reading) -> Self {
        Self {
            member: member.to_owned(),
            files: Files::Current,
            reading,
        }
    }

    /// The name that `--source` takes.
    pub fn name(&self) -> String {
        match &self.files {
            Files::Other { path, .. } => format!("{}:{path}", self.member),
            Files::Current | Files::Source => self.member.clone(),
        }
    }
}

impl Reading {
    /// `facts` is `None` if the files could not be read.
    pub fn of(judgement: &Judgement, facts: Option<&Facts>) -> Self {
        match (judgement.containment.clone(), facts) {
            (Containment::Unknown { reason, sign }, None) => Self::Unreadable { reason, sign },
            (containment, _) => Self::Compared {
                containment,
                unconfirmed_writes: judgement.unconfirmed_writes,
            },
        }
    }

    /// The result of a comparison of all keys and values, of which this many differ.
    pub fn of_differing_keys(count: usize) -> Self {
        Self::from(match count {
            0 => Containment::Contained,
            at_least => Containment::OwnWrites { at_least },
        })
    }

    /// Judges files that a restore of the kept data has made, by their log. It must be whole, and have no write.
    pub fn of_restored_log(history: Option<&WalHistory>) -> Self {
        match history {
            Some(log) if log.offset() == 0 && !log.has_writes() => Containment::Contained.into(),
            _ => Self::NotCompared,
        }
    }

    pub fn unreadable(cause: &str) -> Self {
        Self::Unreadable {
            reason: format!("it could not be read ({cause})"),
            sign: None,
        }
    }
}

impl From<Containment> for Reading {
    fn from(containment: Containment) -> Self {
        Self::Compared {
            containment,
            unconfirmed_writes: 0,
        }
    }
}
