// SPDX-License-Identifier: Apache-2.0

//! Chooses the base of a salvage (the keys at one revision), and the WAL entries to replay on it.
//!
//! The planner prefers the last commit of a database with an undamaged tree. Lacking that, it builds a base
//! from the records on all pages, or replays the WAL from its first entry.
//!
//! For example, the pages hold every record up to revision 90, but only some later ones. The put at revision
//! 90 matches WAL entry 120. Such a revision, whose WAL entry is known, is an *anchor*. The plan takes the keys
//! at revision 90 as its base, and replays the entries after 120.
//!
//! The records come from a [`History`], which merges those of all files. The tree of its `primary` database
//! shows which records must exist.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use etcd_files::format::Revision;

use crate::anchors::Anchor;
use crate::auth::{self, AuthState};
use crate::base_keys::{BaseKeyInputs, BaseKeys, select_base_keys};
use crate::buckets::{BucketList, SmallBuckets, Trust};
use crate::copies::{Dispute, RecordEvidence};
use crate::database::Database;
use crate::error::SalvageError;
use crate::history::History;
use crate::input::Inputs;
use crate::keys::{KeyId, LeaseId};
use crate::leases::base_leases;
use crate::log::{Entry, Log};
use crate::pages::Record;
use crate::request::Request;
use crate::review::ReviewReason;
use crate::salvage::Replay;

/// A WAL is not used if its replay would end more than this many revisions before the newest verified record.
/// Records beyond the end of a WAL cannot be verified, so the result would lose them.
const MAX_DROPPED_REVISIONS: i64 = 1000;
/// The most bases that are tried in one WAL. Each has a different version of the authentication data.
const MAX_BASES: usize = 32;
/// The position in [`Inputs::logs`] of a *best* log: a gapless WAL part with the highest last term and index.
const BEST_LOG: usize = 0;

#[derive(Default)]
pub(crate) struct Plan {
    /// The revision of the base.
    pub revision: i64,
    /// The last compaction that the pages of the base show.
    pub compact_revision: i64,
    /// The last entry that the base is known to contain.
    pub applied_index: u64,
    /// The position in [`Inputs::logs`] of the WAL that continues the base.
    pub log_position: Option<usize>,
    pub keys: BaseKeys,
    /// The time to live of each lease, in seconds.
    pub leases: BTreeMap<LeaseId, i64>,
    pub buckets: SmallBuckets,
    pub auth: AuthState,
    /// A raft index at which authentication was off, or 0.
    pub auth_off_index: u64,
    /// An input of the key selection: whether it starts by assuming that no record of the base is lost.
    assumes_all_records: bool,
    /// The result: whether the evidence shows that no key of the base is missing or outdated.
    pub is_complete: bool,
    /// The position in [`Inputs::databases`] of the backup that the cluster was presumably restored from.
    pub assumed_backup: Option<usize>,
    /// The confirmed records after the base, which the replay must reproduce. A record is *confirmed* if a
    /// WAL entry or a tree that etcd evidently wrote vouches for it.
    pub later_records: Vec<(Revision, KeyId)>,
    /// The newest record that is probably real, even if unconfirmed. It shows how far the cluster got.
    pub last_plausible_record: Option<Record>,
}

pub(crate) struct Planner<'a> {
    pub inputs: &'a Inputs,
    pub replay: Replay,
}

impl Planner<'_> {
    /// Returns the first of these plans that exists. *Exact* means that the keys are complete, and that the
    /// raft index of the authentication data is known.
    /// 1. An exact plan from a database's last commit, or else from the pages and a best WAL.
    /// 2. A replay of a whole WAL, or else any plan from the pages.
    pub fn best_plan(&self) -> Result<Plan, SalvageError> {
        let is_exact = |plan: &Plan| plan.is_complete && matches!(plan.auth, AuthState::AtIndex(_));
        let databases = self.databases_newest_first();
        for database in databases.filter(|db| db.is_sound || db.verified.tree.is_whole()) {
            if let Some(plan) = self.plan_from_last_commit(database)?.filter(is_exact) {
                return Ok(plan);
            }
        }
        let is_best_log =
            |position: Option<usize>| self.best_logs().any(|(best, _)| position == Some(best));
        let from_pages = self.plan_from_pages(/* is_retry */ false);
        let pages_give_base = match &from_pages {
            Ok(plan) if is_exact(plan) && is_best_log(plan.log_position) => return from_pages,
            Ok(plan) => plan.log_position.is_some() && plan.auth != AuthState::Lost,
            Err(SalvageError::DifferentClusters { .. }) => return from_pages,
            Err(_) => false,
        };
        let from_whole_log = self.plan_from_whole_log(pages_give_base)?;
        from_whole_log.map_or(from_pages, Ok)
    }

    /// Sorts the databases that can decide the result by revision, because a restore resets raft indexes.
    fn databases_newest_first(&self) -> impl Iterator<Item = &Database> {
        let mut databases: Vec<_> = self.inputs.authoritative_databases().collect();
        databases.sort_by_key(|db| {
            let index = db.bucket_lists.first().map(|list| list.consistent_index);
            Reverse((db.verified.highest_revision, !db.is_backup(), index))
        });
        databases.into_iter()
    }

    /// The WALs that end where [`BEST_LOG`] does. Several members can have one.
    fn best_logs(&self) -> impl Iterator<Item = (usize, &Log)> {
        let best = self.inputs.logs.first().map(Log::last_term_and_index);
        let logs = self.inputs.logs.iter().enumerate();
        logs.filter(move |(_, log)| Some(log.last_term_and_index()) == best)
    }

    /// Whether `entries` can raise `revision` to within [`MAX_DROPPED_REVISIONS`] of the highest in a tree.
    fn nears_verified_revision(&self, revision: i64, entries: &[Entry]) -> bool {
        revision + count_writes(entries) + MAX_DROPPED_REVISIONS >= self.inputs.verified_revision()
    }

    /// Returns `None` if the last commit cannot be a base.
    fn plan_from_last_commit(&self, database: &Database) -> Result<Option<Plan>, SalvageError> {
        // A restore restarts the raft indexes, so those of an older file do not match the WALs.
        if !database.has_comparable_indexes || database.last_commit_lists().next().is_none() {
            return Ok(None);
        }
        let history = History::build(self.inputs, Some(database), self.inputs.logs.first())?;
        let base = database
            .last_commit_lists()
            .find_map(|list| self.base_at_commit(&history, list));
        Ok(base.map(|base| self.add_keys_and_leases(&history, base)))
    }

    /// Takes the commit that wrote `list`, a version of bbolt's root bucket, as the base. If the commit may lack
    /// writes, prefers the last anchor at or before its revision. Returns `None` if the commit is too old, or if
    /// the WAL contradicts the list's consistent index, which can be damaged or come from another commit.
    fn base_at_commit(&self, history: &History<'_>, list: &BucketList) -> Option<Plan> {
        let (database, index) = (history.primary, list.consistent_index);
        let revision = database.revision();
        let can_replay = self.replay == Replay::Possible;
        let best_log = self.inputs.logs.first();
        let continuing_log = best_log.filter(|log| index <= log.last_index());
        // An older commit is usable only if a replay can bring it close to the newest revision.
        let catches_up = |log: &Log| {
            can_replay && self.nears_verified_revision(revision, log.entries_after(index))
        };
        if revision < self.inputs.verified_revision() && !continuing_log.is_some_and(catches_up) {
            return None;
        }
        let has_all_records = history.complete_until() >= Some(revision);
        let index_check = best_log.map(|log| check_index(history, log, index));
        if matches!(index_check, Some(IndexCheck::Rejected)) {
            return None;
        }
        if let Some(IndexCheck::ExtraWrites { anchor, entries }) = index_check {
            // The extra writes either failed or lost their records. A replay from the anchor shows which.
            let mut base = self.base_at_anchor(history, BEST_LOG, anchor);
            let is_replayable = anchor.revision >= history.compact_revision
                && !entries.iter().any(|entry| entry.is_force_removed);
            if can_replay && is_replayable && base.auth != AuthState::Lost {
                base.assumes_all_records = has_all_records;
                return Some(base);
            }
            // Without a replay, assume that the writes failed, unless the commit is past the WAL, or the file
            // is damaged although its meta page is readable.
            let has_damaged_commit = !database.is_sound && database.bolt.meta.is_some();
            if continuing_log.is_none() || has_damaged_commit {
                return None;
            }
        }
        // If the file has a later commit whose tree is lost, only a WAL can make the result complete. Another
        // list shows such a commit if a meta page points to it, or if it is at least as trusted as `list`.
        let trust_to_show_commit = list.trust.min(Trust::PreviousMeta);
        let has_later_commit = database
            .bucket_lists
            .iter()
            .any(|other| other.trust >= trust_to_show_commit && other.consistent_index > index);
        let auth_data = self.auth_at_commit(history, index, continuing_log);
        let (auth, auth_buckets) = auth_data.unwrap_or((AuthState::Lost, SmallBuckets::default()));
        let buckets = list.small_buckets(&database.bolt);
        Some(Plan {
            revision,
            applied_index: index,
            log_position: continuing_log.map(|_| BEST_LOG),
            assumes_all_records: has_all_records && (continuing_log.is_some() || !has_later_commit),
            auth,
            buckets: buckets.with_auth_data_of(&auth_buckets),
            ..Plan::default()
        })
    }

    /// Finds the authentication data for the commit at `index`, and decides whether it is as new as the keys.
    fn auth_at_commit(
        &self,
        history: &History<'_>,
        index: u64,
        continuing_log: Option<&Log>,
    ) -> Option<(AuthState, SmallBuckets)> {
        if let Some(log) = continuing_log {
            let (anchors, applied) = (&history.timeline.anchors, log.count_until(index)?);
            let (_, buckets) = auth::buckets_at(self.inputs, log, anchors, applied..=applied)?;
            return Some((AuthState::AtIndex(index), buckets));
        }
        let (database, revision) = (history.primary, history.primary.revision());
        let (auth_index, buckets) = auth::newest_buckets(self.inputs, database)?;
        let last = history.last_plausible_record(revision);
        let has_later_records =
            !database.is_sound && last.is_some_and(|last| last.record.revision.main > revision);
        match auth_index >= index && !has_later_records {
            true => Some((AuthState::AtIndex(index), buckets)),
            false => Some((AuthState::Outdated, buckets)),
        }
    }

    /// Plans a replay from the WAL's first entry, or returns `None` if no WAL allows that. The base is empty,
    /// unless the WAL begins with a restore, which is assumed to have used the newest backup. No backup is
    /// assumed if the pages already give a base.
    fn plan_from_whole_log(&self, pages_give_base: bool) -> Result<Option<Plan>, SalvageError> {
        let whole_log = self.best_logs().find(|(_, it)| it.index_before_first == 0);
        let (Some((log_position, log)), Replay::Possible) = (whole_log, self.replay) else {
            return Ok(None);
        };
        let mut base = Plan {
            revision: 1,
            log_position: Some(log_position),
            auth: AuthState::AtIndex(0),
            ..Plan::default()
        };
        if !log.is_restored {
            if let Ok(history) = History::build(self.inputs, /* primary */ None, Some(log)) {
                // A member whose WAL was deleted begins a new one beside its old database.
                if log_lacks_most_puts(&history) {
                    return Ok(None);
                }
                self.add_evidence(&history, &mut base);
            }
            base.is_complete = true;
            let is_long_enough = self.nears_verified_revision(1, &log.entries);
            return Ok(is_long_enough.then(|| self.flag_force_removed_writes(base)));
        }
        if pages_give_base {
            return Ok(None);
        }
        // The restored backup predates the restore, so its raft indexes are not those of the WAL.
        let backups = self.inputs.databases.iter().enumerate();
        let backups = backups.filter(|(_, db)| db.is_sound && !db.has_comparable_indexes);
        let Some((backup_position, database)) = backups.max_by_key(|(_, db)| db.revision()) else {
            return Ok(None);
        };
        let Some((_, buckets)) = auth::newest_buckets(self.inputs, database) else {
            return Ok(None);
        };
        let base = Plan {
            revision: database.revision(),
            buckets,
            assumed_backup: Some(backup_position),
            assumes_all_records: true,
            ..base
        };
        let history = History::build(self.inputs, Some(database), Some(log))?;
        let mut plan = self.add_keys_and_leases(&history, base);
        // The cluster may have been restored from another backup.
        plan.is_complete = false;
        Ok(Some(plan))
    }

    /// Builds the base from the records on all pages. After a failed replay, `is_retry` chooses the newest
    /// base, even if it is incomplete: a shorter replay has fewer transactions that may depend on a lost key.
    pub fn plan_from_pages(&self, is_retry: bool) -> Result<Plan, SalvageError> {
        for (log_position, log) in self.inputs.logs.iter().enumerate() {
            let history = History::build(self.inputs, /* primary */ None, Some(log))?;
            let usable = history.timeline.anchors.iter().rev().filter(|anchor| {
                anchor.revision >= history.compact_revision
                    && history.has_whole_revision(anchor.revision)
            });
            // Prefer the anchors whose state is known in full.
            let complete_until = history.complete_until().filter(|_| !is_retry);
            let complete = usable
                .clone()
                .filter(|anchor| Some(anchor.revision) <= complete_until);
            let anchors = complete.chain(usable).copied();
            if let Some(mut base) = self.choose_base(&history, log_position, anchors) {
                base.assumes_all_records = Some(base.revision) <= complete_until;
                return Ok(self.add_keys_and_leases(&history, base));
            }
        }
        // No WAL has a usable anchor, so accept a last commit even if its tree is damaged.
        let newest = self.databases_newest_first().next();
        match self.plan_from_last_commit(newest.ok_or(SalvageError::NoRecords)?)? {
            Some(plan) => Ok(plan),
            None => self.plan_without_log(),
        }
    }

    /// Returns the first base at one of `anchors` whose authentication data survives, or else the first tried.
    fn choose_base(
        &self,
        history: &History<'_>,
        log_position: usize,
        anchors: impl Iterator<Item = Anchor>,
    ) -> Option<Plan> {
        let entries = &self.inputs.logs[log_position].entries;
        let mut bases_without_auth = Vec::new();
        // Try one anchor for each version of the authentication data, because some may be lost.
        let mut tried_auth_range = 0..0;
        for anchor in anchors {
            if tried_auth_range.contains(&anchor.entry) {
                continue;
            }
            tried_auth_range = auth::unchanged_auth_range(entries, anchor.entry);
            if !self.nears_verified_revision(anchor.revision, &entries[anchor.entry + 1..]) {
                continue;
            }
            let base = self.base_at_anchor(history, log_position, anchor);
            if base.auth != AuthState::Lost {
                return Some(base);
            }
            bases_without_auth.push(base);
            if bases_without_auth.len() == MAX_BASES {
                break;
            }
        }
        bases_without_auth.into_iter().next()
    }

    /// Takes the state after the entry of `anchor` as the base.
    fn base_at_anchor(&self, history: &History<'_>, log_position: usize, anchor: Anchor) -> Plan {
        let (log, min_entry_count) = (&self.inputs.logs[log_position], anchor.entry + 1);
        // The base may include entries that change no key or alarm, to reach readable authentication data.
        let keeps_keys_and_alarms = |entry: &&Entry| {
            !entry.request.changes_keys() && !matches!(entry.request, Request::Alarm { .. })
        };
        let later = log.entries[min_entry_count..].iter();
        let max_entry_count = min_entry_count + later.take_while(keeps_keys_and_alarms).count();
        let anchors = &history.timeline.anchors;
        let auth_data =
            auth::buckets_at(self.inputs, log, anchors, min_entry_count..=max_entry_count);
        let index_after = |count: usize| log.index_before_first + count as u64;
        let (applied, auth, mut buckets) = match auth_data {
            Some((count, buckets)) => (count, AuthState::AtIndex(index_after(count)), buckets),
            None => (min_entry_count, AuthState::Lost, SmallBuckets::default()),
        };
        // No alarm was active at the anchor, because etcd would have rejected the anchor's put.
        buckets.clear_alarms();
        Plan {
            revision: anchor.revision,
            applied_index: index_after(applied),
            log_position: Some(log_position),
            buckets,
            auth,
            ..Plan::default()
        }
    }

    /// Builds a base with no replay. This is the last resort, when no WAL continues the records.
    fn plan_without_log(&self) -> Result<Plan, SalvageError> {
        let log = self.inputs.logs.first();
        let history = History::build(self.inputs, /* primary */ None, log)?;
        let records = history.records.iter();
        let mut in_leaves = records.filter(|found| found.evidence > RecordEvidence::Fragment);
        // Skip deletions: only a put repeats its revision in its value, which exposes a flipped bit.
        let last_put = in_leaves.rfind(|found| found.is_put());
        let last_put = last_put.ok_or(SalvageError::NoRecords)?;
        let verified = self.inputs.verified_revision();
        // Without a list of buckets, the compact revision is unknown, and any gap can be normal.
        let mut databases = self.inputs.authoritative_databases();
        let lacks_bucket_list =
            databases.any(|db| db.bucket_lists.is_empty() && !db.pages.nodes.is_empty());
        let known_revision = match lacks_bucket_list {
            true => verified.max(last_put.record.revision.main),
            false => verified,
        };
        // A WAL can reveal later authentication changes. Without one, only a member's last commit is current.
        let has_reliable_index = |db: &Database| {
            let is_current = db.bucket_lists[0].trust == Trust::CurrentMeta && !db.is_backup();
            db.has_comparable_indexes && (log.is_some() || is_current)
        };
        let auth_data = self.databases_newest_first().find_map(|db| {
            let (index, buckets) = auth::newest_buckets(self.inputs, db)?;
            match has_reliable_index(db) {
                true => Some((AuthState::AtIndex(index), buckets)),
                false => Some((AuthState::Outdated, buckets)),
            }
        });
        let (auth, buckets) = auth_data.unwrap_or((AuthState::Lost, SmallBuckets::default()));
        let anchor = log.zip(history.timeline.anchors.last());
        let last_record = history.last_plausible_record(known_revision);
        let base = Plan {
            revision: last_record.map_or(known_revision, |last| last.record.revision.main),
            applied_index: anchor.map_or(0, |(log, anchor)| {
                log.index_before_first + anchor.entry as u64 + 1
            }),
            auth,
            buckets,
            ..Plan::default()
        };
        Ok(self.add_keys_and_leases(&history, base))
    }

    /// Adds the keys, leases and evidence to a plan. A key in doubt or a CORRUPT alarm makes it incomplete.
    fn add_keys_and_leases(&self, history: &History<'_>, mut plan: Plan) -> Plan {
        let log = plan.log_position.map(|log| &self.inputs.logs[log]);
        let applied_count = log.and_then(|log| log.count_until(plan.applied_index));
        let mut key_inputs = BaseKeyInputs {
            history,
            keys: &self.inputs.keys,
            buckets: &plan.buckets,
            revision: plan.revision,
            entries: log.map_or(&[], |log| &log.entries),
            applied: applied_count.unwrap_or(0),
            is_complete: plan.assumes_all_records,
            can_replay: self.replay == Replay::Possible,
        };
        plan.keys = select_base_keys(&key_inputs);
        if key_inputs.is_complete && !plan.keys.is_confirmed() {
            // The base is incomplete after all. Select again, now allowing guesses from the WAL.
            key_inputs.is_complete = false;
            let mut doubts = std::mem::take(&mut plan.keys).doubts;
            plan.keys = select_base_keys(&key_inputs);
            doubts.append(&mut plan.keys.doubts);
            plan.keys.doubts = doubts;
        }
        // A CORRUPT alarm means that a member's data is wrong, even if its pages are intact.
        let newest_buckets = self
            .databases_newest_first()
            .find_map(|db| Some(db.bucket_lists.first()?.small_buckets(&db.bolt)));
        plan.is_complete = key_inputs.is_complete
            && !newest_buckets.is_some_and(|buckets| buckets.has_corrupt_alarm());
        plan.compact_revision = history.compact_revision;
        plan.leases = base_leases(&key_inputs, &plan.keys.records);
        self.add_evidence(history, &mut plan);
        self.flag_force_removed_writes(plan)
    }

    /// Marks the plan incomplete if `--force-new-cluster` removed writes after the base, and lists their
    /// keys for review. The WAL cannot show whether etcd had applied those writes.
    fn flag_force_removed_writes(&self, mut plan: Plan) -> Plan {
        let log = plan.log_position.map(|log| &self.inputs.logs[log]);
        let entries = log.map_or(&[][..], |log| log.entries_after(plan.applied_index));
        for entry in entries.iter().filter(|entry| entry.is_force_removed) {
            plan.is_complete = false;
            for write in entry.request.writes() {
                let doubts = &mut plan.keys.doubts;
                doubts.insert(write.key, ReviewReason::ForceRemoved);
            }
        }
        plan
    }

    /// Adds the later records and the authentication evidence that the result is checked against.
    fn add_evidence(&self, history: &History<'_>, plan: &mut Plan) {
        let later =
            history.records[history.position(Revision::first_of(plan.revision + 1))..].iter();
        // Only keys are compared, so skip a record if it is damaged or its copies name different keys.
        let later = later.filter(|found| {
            found.is_confirmed() && !found.is_damaged && found.dispute < Dispute::Key
        });
        plan.later_records = later
            .map(|found| (found.record.revision, found.record.key))
            .collect();
        plan.last_plausible_record = history
            .last_plausible_record(self.inputs.verified_revision())
            .map(|found| *found.record);
        let log = self.inputs.logs.get(plan.log_position.unwrap_or(BEST_LOG));
        plan.auth_off_index = log.map_or(0, |log| {
            auth::last_anonymous_write(log, &history.timeline.anchors)
        });
    }
}

/// How the WAL's entries up to a commit's consistent index compare with the commit's records.
enum IndexCheck<'a> {
    /// The WAL gives no reason to doubt the index.
    Plausible,
    /// The WAL contradicts the index or begins after it.
    Rejected,
    /// The `entries` between `anchor` and the index have more writes than the commit has revisions for.
    ExtraWrites {
        anchor: Anchor,
        entries: &'a [Entry],
    },
}

/// Checks a commit's consistent `index` against the anchors on both sides of its revision.
fn check_index<'a>(history: &History<'_>, log: &'a Log, index: u64) -> IndexCheck<'a> {
    let (anchors, revision) = (&history.timeline.anchors, history.primary.revision());
    let Some(applied) = log.count_until(index.min(log.last_index())) else {
        return IndexCheck::Rejected;
    };
    let (before, after) = anchors.split_at(anchors.partition_point(|a| a.revision <= revision));
    if after.first().is_some_and(|next| next.entry < applied) {
        return IndexCheck::Rejected;
    }
    let Some(&anchor) = before.last() else {
        return IndexCheck::Plausible;
    };
    let Some(entries) = log.entries.get(anchor.entry + 1..applied) else {
        return IndexCheck::Rejected;
    };
    let (logged_writes, stored_revisions) = (count_writes(entries), revision - anchor.revision);
    if logged_writes < stored_revisions || has_unlogged_put(history, &anchor, revision) {
        // Only a database that is ahead of the WAL can have records that the WAL lacks.
        match index > log.last_index() {
            true => IndexCheck::Plausible,
            false => IndexCheck::Rejected,
        }
    } else if logged_writes > stored_revisions {
        IndexCheck::ExtraWrites { anchor, entries }
    } else {
        IndexCheck::Plausible
    }
}

fn count_writes(entries: &[Entry]) -> i64 {
    let writes = entries.iter().filter(|entry| entry.request.changes_keys());
    writes.count() as i64
}

/// Whether the pages hold a confirmed put after `anchor` and up to `revision` that no entry asks for.
fn has_unlogged_put(history: &History<'_>, anchor: &Anchor, revision: i64) -> bool {
    let [first, end] =
        [anchor.revision, revision].map(|main| history.position(Revision::first_of(main + 1)));
    history.records[first..end].iter().any(|found| {
        found.is_confirmed() && found.is_put() && !history.timeline.may_put(found.record)
    })
}

/// Whether the WAL lacks more than half of the puts that the trees hold up to its last anchor.
fn log_lacks_most_puts(history: &History<'_>) -> bool {
    let timeline = &history.timeline;
    let last_logged_revision = timeline.anchors.last().map_or(i64::MAX, |a| a.revision);
    let records = history.records.iter();
    let puts = records.filter(|found| found.evidence >= RecordEvidence::Linked && found.is_put());
    let puts = puts.take_while(|found| found.record.revision.main <= last_logged_revision);
    let unlogged = puts.clone().filter(|found| !timeline.may_put(found.record));
    2 * unlogged.count() > puts.count()
}
