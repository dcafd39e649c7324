// SPDX-License-Identifier: Apache-2.0

//! Chooses the base of a salvage, and the part of a log that is replayed on it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::anchors::Anchor;
use crate::buckets::SmallBuckets;
use crate::error::SalvageError;
use crate::history::History;
use crate::input::{Database, Inputs};
use crate::keys::LeaseId;
use crate::log::{Entry, Log};
use crate::request::Request;
use crate::salvage::Replay;
use crate::settle::{Basis, Settled, leases, settle};

/// Records beyond the end of a log cannot be verified, and are dropped. If there are more than
/// this, the log is dropped instead.
const MAX_DROPPED_REVISIONS: i64 = 1000;

#[derive(Default)]
pub(crate) struct Plan {
    /// The revision of the base.
    pub revision: i64,
    /// The last entry that the base contains.
    pub applied_index: u64,
    /// The position in [`Inputs::logs`] of the log that continues the base.
    pub log: Option<usize>,
    pub keys: Settled,
    pub leases: BTreeMap<LeaseId, i64>,
    pub buckets: SmallBuckets,
    pub is_complete: bool,
}

pub(crate) struct Planner<'a> {
    pub inputs: &'a Inputs,
    pub highest_revision: i64,
    pub replay: Replay,
}

/// A moment in the history that can be the base.
struct Start {
    revision: i64,
    applied_index: u64,
    log: Option<usize>,
    buckets: SmallBuckets,
    is_complete: bool,
}

impl Planner<'_> {
    /// A sound database that the best log continues is preferred to anything that is pieced together.
    pub fn best(&self) -> Result<Plan, SalvageError> {
        let databases = self.inputs.databases.iter();
        let mut sound: Vec<_> = databases.filter(|db| db.sound_revision.is_some()).collect();
        sound.sort_by_key(|database| Reverse(database.sound_revision));
        for database in sound {
            if let Some(plan) = self.on_sound(database)?.filter(|plan| plan.is_complete) {
                return Ok(plan);
            }
        }
        match (self.on_pages(false), self.on_nothing()) {
            (Ok(plan), _) if plan.is_complete && self.is_up_to_date(&plan) => Ok(plan),
            (Err(error @ SalvageError::DifferentClusters { .. }), _) => Err(error),
            (plan, replayed) => replayed.map_or(plan, Ok),
        }
    }

    fn is_up_to_date(&self, plan: &Plan) -> bool {
        let best = self.inputs.logs.first().map(Log::rank);
        plan.log.map(|log| self.inputs.logs[log].rank()) == best
    }

    /// The logs that end where the most advanced one does.
    fn best_logs(&self) -> impl Iterator<Item = (usize, &Log)> {
        let best = self.inputs.logs.first().map(Log::rank);
        let logs = self.inputs.logs.iter().enumerate();
        logs.filter(move |(_, log)| Some(log.rank()) == best)
    }

    /// Whether `entries` can lead from `revision` close enough to the highest one.
    fn reaches(&self, revision: i64, entries: &[Entry]) -> bool {
        let writes = entries.iter().filter(|e| e.request.changes_keys()).count();
        revision + writes as i64 + MAX_DROPPED_REVISIONS >= self.highest_revision
    }

    fn on_sound(&self, database: &Database) -> Result<Option<Plan>, SalvageError> {
        let Some((revision, list)) = database.sound_revision.zip(database.lists.first()) else {
            return Ok(None);
        };
        let (applied_index, buckets) = (list.consistent_index, list.small_buckets(&database.bolt));
        let log = self.best_logs().find(|(_, log)| {
            let applied = log.count_until(applied_index);
            applied.is_some_and(|applied| self.reaches(revision, &log.entries[applied..]))
        });
        let is_ahead = self.best_logs().all(|(_, log)| log.end() < applied_index);
        let is_usable = match log {
            Some(_) if self.replay == Replay::Possible => true,
            _ => (log.is_some() || is_ahead) && revision >= self.highest_revision,
        };
        if !is_usable || !buckets.has_auth_data() {
            return Ok(None);
        }
        let history = History::of_sound(database, log.map(|(_, log)| log))?;
        // A disk can lose the page with the index, and keep the later records.
        let applied = log.and_then(|(_, log)| log.count_until(applied_index));
        let last = history.anchors.last().map(|anchor| anchor.entry);
        let start = Start {
            revision,
            applied_index,
            log: log.map(|(position, _)| position),
            buckets,
            is_complete: history.complete_until() >= Some(revision)
                && last.is_none_or(|last| Some(last) < applied),
        };
        Ok(Some(self.plan(&history, start)))
    }

    /// A log that reaches back to the first write needs no database.
    fn on_nothing(&self) -> Option<Plan> {
        let mut logs = self.best_logs().filter(|_| self.replay == Replay::Possible);
        let (log, _) =
            logs.find(|(_, log)| log.has_full_history && self.reaches(1, &log.entries))?;
        Some(Plan {
            revision: 1,
            log: Some(log),
            is_complete: true,
            ..Plan::default()
        })
    }

    /// `is_retry` chooses the newest base instead of the newest complete one. A shorter replay has
    /// fewer comparisons that a lost key can fail.
    pub fn on_pages(&self, is_retry: bool) -> Result<Plan, SalvageError> {
        for (position, log) in self.inputs.logs.iter().enumerate() {
            let history = History::of_all(self.inputs, Some(log))?;
            let mut usable = history.anchors.iter().rev().filter(|anchor| {
                anchor.revision >= history.compact_revision && history.is_whole(anchor.revision)
            });
            let end = history.complete_until().filter(|_| !is_retry);
            let exact = usable.clone().find(|anchor| Some(anchor.revision) <= end);
            let anchor = exact.or_else(|| usable.next());
            let anchor = anchor.filter(|a| self.reaches(a.revision, &log.entries[a.entry + 1..]));
            if let Some(anchor) = anchor {
                let (applied, buckets) = self.buckets_at(log, *anchor)?;
                let start = Start {
                    revision: anchor.revision,
                    applied_index: log.offset + applied as u64,
                    log: Some(position),
                    buckets,
                    is_complete: exact.is_some(),
                };
                return Ok(self.plan(&history, start));
            }
        }
        let history = History::of_all(self.inputs, None)?;
        if history.found.is_empty() {
            return Err(SalvageError::NoRecords);
        }
        let newest = self.lists().next().map(|(index, _)| index);
        let mut lists = self.lists().filter(|(index, _)| Some(*index) == newest);
        let list = lists.find(|(_, buckets)| buckets.has_auth_data());
        let (applied_index, buckets) = list.ok_or(SalvageError::AuthUnreadable)?;
        let start = Start {
            revision: self.highest_revision,
            applied_index,
            log: None,
            buckets,
            is_complete: !is_retry && history.complete_until() >= Some(self.highest_revision),
        };
        Ok(self.plan(&history, start))
    }

    /// Every version of the small buckets with its consistent index, the newest first.
    fn lists(&self) -> impl Iterator<Item = (u64, SmallBuckets)> {
        let databases = self.inputs.databases.iter();
        let lists = databases.flat_map(|db| db.lists.iter().map(move |list| (db, list)));
        let mut lists: Vec<_> = lists.collect();
        lists.sort_by_key(|(_, list)| Reverse(list.consistent_index));
        let lists = lists.into_iter();
        lists.map(|(db, list)| (list.consistent_index, list.small_buckets(&db.bolt)))
    }

    /// Finds a version of the small buckets whose authentication data is that of the base, because
    /// the log does not change it in between. Returns it with the number of entries in the base.
    fn buckets_at(&self, log: &Log, anchor: Anchor) -> Result<(usize, SmallBuckets), SalvageError> {
        let first = anchor.entry + 1;
        let keeps_revision = |entry: &&Entry| {
            !entry.request.changes_keys() && !matches!(entry.request, Request::Alarm)
        };
        let last = first
            + log.entries[first..]
                .iter()
                .take_while(keeps_revision)
                .count();
        let fitting = self.lists().find_map(|(index, buckets)| {
            let stored = log.count_until(index.min(log.end()))?;
            let applied = stored.clamp(first, last);
            let mut between = log.entries[stored.min(applied)..stored.max(applied)].iter();
            let is_current = !between.any(|entry| matches!(entry.request, Request::Auth));
            (is_current && buckets.has_auth_data()).then_some((applied, buckets))
        });
        let (applied, mut buckets) = fitting.ok_or(SalvageError::AuthUnreadable)?;
        // The anchor is a put, which an alarm would have rejected.
        buckets.clear_alarms();
        Ok((applied, buckets))
    }

    fn plan(&self, history: &History<'_>, start: Start) -> Plan {
        let log = start.log.map(|log| &self.inputs.logs[log]);
        let applied = log.and_then(|log| log.count_until(start.applied_index));
        let mut basis = Basis {
            history,
            keys: &self.inputs.keys,
            buckets: &start.buckets,
            revision: start.revision,
            entries: log.map_or(&[], |log| &log.entries),
            applied: applied.unwrap_or(0),
            is_complete: start.is_complete,
            is_replayed: self.replay == Replay::Possible,
        };
        let mut keys = settle(&basis);
        if basis.is_complete && keys.is_contradicted {
            // Now that something is known to be lost, the guesses from the log are worth their risk.
            basis.is_complete = false;
            keys = settle(&basis);
        }
        // etcd found that a member's data is wrong, which no page shows.
        let newest = self.lists().next();
        let has_diverged = newest.is_some_and(|(_, buckets)| buckets.has_corrupt_alarm());
        Plan {
            revision: start.revision,
            applied_index: start.applied_index,
            log: start.log,
            is_complete: basis.is_complete && !has_diverged,
            leases: leases(&basis, &keys.records),
            keys,
            buckets: start.buckets,
        }
    }
}
