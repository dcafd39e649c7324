// SPDX-License-Identifier: Apache-2.0

//! Checks whether a member that receives this log, and not this database, would end with the same data.
//!
//! A leader sends its log for as long as it has the first entry. `--force-new-cluster` drops the entries after the
//! commit index in the log. etcd does not sync its log for a commit alone, so after a crash that index can be behind
//! the database, which then keeps writes that the log no longer has.

use serde::{Deserialize, Serialize};

use super::facts::{Beginning, Condition};
use super::log::Effect;
use super::read::Contents;
use super::records::{DELETED, Records};
use super::replay::Replay;
use crate::ChangeKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogGap {
    /// The database has a change that the log lacks.
    Proved,
    /// A forced start dropped changes from the log, and it is unknown whether the database has them.
    Possible,
}

impl LogGap {
    /// A sentence without its full stop, about the files of `leader`.
    pub fn describe(self, leader: &str) -> String {
        match self {
            Self::Proved => format!(
                "the database of {leader} has writes that its log lacks, and a new member would receive only that log"
            ),
            Self::Possible => format!(
                "`--force-new-cluster` dropped writes from the log of {leader} that its database may have, and a new \
                 member would receive only that log"
            ),
        }
    }
}

impl Contents {
    /// `None` proves nothing, because damaged files and logs without their beginning are not judged.
    pub fn log_gap(&self) -> Option<LogGap> {
        let (facts, log) = (&self.facts, &self.log);
        let applied = facts.identity.consistent_index?;
        let entries = &log.entries[..log.entries.partition_point(|it| it.index <= applied)];
        // A founder that starts without its log writes a new one, which ends before its database.
        let end = match facts.log {
            Condition::Whole => applied.min(facts.last_index),
            _ => applied,
        };
        if facts.database != Condition::Whole
            || facts.beginning != Beginning::Empty
            || entries.len() as u64 != end
        {
            return None;
        }
        for record in &self.stored.all {
            if record.value != DELETED && log.first_put(record.content()).is_none() {
                return Some(LogGap::Proved);
            }
        }

        // A deletion, a lease or a compacted value leaves no such record, so only a replay shows them.
        if log.cuts.is_empty() {
            return None;
        }
        let replay = Replay::default().run(&Records::default(), 1, entries, applied);
        let mut is_exact = !(replay.has_guessed || replay.is_restricted || replay.has_auth_change);
        for effect in log.cuts.iter().flat_map(|cut| &cut.effects) {
            match effect {
                Effect::GrantLease(lease)
                    if self.stored.leases.contains(lease) && !log.grants(*lease) =>
                {
                    return Some(LogGap::Proved);
                }
                Effect::RevokeLease(lease)
                    if !self.stored.leases.contains(lease) && replay.leases.contains(lease) =>
                {
                    return Some(LogGap::Proved);
                }
                Effect::Auth | Effect::Alarm => is_exact = false,
                _ => {}
            }
        }
        if !is_exact {
            let is_forced = facts.member_changes.iter().any(|change| {
                change.kind == ChangeKind::ForcedRemove
                    && log.cuts.iter().any(|cut| cut.at == change.position.index)
            });
            return is_forced.then_some(LogGap::Possible);
        }
        let has_same_records = self.stored.all.iter().all(|record| {
            let replayed = replay.records.at(record.position());
            replayed.is_some_and(|replayed| replayed.content() == record.content())
        });
        (replay.committed_revision != facts.revision || !has_same_records).then_some(LogGap::Proved)
    }
}
