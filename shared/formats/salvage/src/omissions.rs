// SPDX-License-Identifier: Apache-2.0

//! Compares the result of a salvage with every input file, and names the files that show writes which the
//! result lacks. A `Log` is a part of a WAL without gaps. `inputs.logs[0]` is the most advanced. A restore
//! restarts the raft indexes and begins another *history*. A *comparable* database shares the WALs' history.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::Path;

use base::human::pluralize;

use crate::buckets::Trust;
use crate::input::Inputs;
use crate::lineage::logs_are_related;
use crate::log::Log;
use crate::salvage::Salvage;
use crate::summary::{Omission, Summary};

/// The raft indexes that the cluster is known to have reached, each with the file that shows it.
fn reached_indexes(inputs: &Inputs) -> impl Iterator<Item = (&Path, u64)> {
    let mut reached = Vec::new();
    for log in inputs.logs.iter().chain(&inputs.empty_logs) {
        reached.push((log.directory.as_path(), log.commit));
    }
    for (path, index) in &inputs.raft_snapshots {
        reached.push((path.as_path(), *index));
    }
    // Without a WAL, a restore may have restarted the indexes unnoticed, so ignore those of the databases.
    if !inputs.logs.is_empty() {
        for db in inputs.comparable_databases() {
            // Each bucket list is a version of bbolt's root bucket. Take the index from one that a meta
            // page points to, or else from one that can belong to the file's last commit.
            let list = match db.bucket_lists.first() {
                Some(list) if list.trust >= Trust::PreviousMeta => Some(list),
                _ => db.last_commit_lists().next(),
            };
            reached.extend(list.map(|list| (db.path.as_path(), list.consistent_index)));
        }
    }
    reached.into_iter()
}

pub(crate) fn highest_index(inputs: &Inputs) -> u64 {
    let end = inputs.logs.first().map_or(0, Log::last_index);
    reached_indexes(inputs)
        .map(|(_, index)| index)
        .fold(end, u64::max)
}

impl Salvage {
    /// Returns a database that `db` calls sound, if older records outside its tree leave the result incomplete.
    /// Those are usually deleted keys. They look the same as the lost start of a tree, so the user has to choose.
    pub fn sound_database_in_doubt(&self) -> Option<&Path> {
        let mut databases = self.inputs.authoritative_databases();
        let doubted = databases.find(|db| {
            let tree = &db.verified.tree;
            db.is_sound && tree.root_start.is_none() && !tree.runs.is_empty()
        });
        doubted
            .filter(|_| !self.plan.is_complete)
            .map(|db| db.path.as_path())
    }

    /// Returns the sound backup with the highest revision, if it goes beyond the `result`. Without a
    /// WAL, nothing shows whether it is newer or from before a restore, so only the user can prefer it.
    pub fn newer_backup(&self, result: &Summary) -> Option<&Path> {
        // Before the replay, each write can still add a revision.
        let pending = if result.is_final {
            0
        } else {
            result.replayed_writes
        };
        let revision = result.revision.saturating_add_unsigned(pending);
        let backups = self
            .inputs
            .databases
            .iter()
            .filter(|db| db.is_backup() && db.is_sound);
        let newest = backups.max_by_key(|db| db.verified.highest_revision)?;
        (newest.verified.highest_revision > revision).then_some(newest.path.as_path())
    }

    /// The sound backups with a lower revision than `revision`, if no WAL shows that they are older.
    pub(crate) fn unordered_backups(&self, revision: i64) -> Vec<String> {
        let unordered = self.inputs.databases.iter().filter(|db| {
            db.is_backup()
                && db.is_sound
                && self.inputs.logs.is_empty()
                && db.verified.highest_revision < revision
        });
        unordered.map(|db| db.path.display().to_string()).collect()
    }

    /// Returns how many logged writes a result at `revision` may lack, and the files that show a
    /// loss. Each file gets one reason, so a later check overwrites an earlier one.
    pub(crate) fn omissions(&self, revision: i64) -> (u64, Vec<Omission>) {
        let (inputs, result_index) = (&self.inputs, self.last_index());
        let mut reasons = BTreeMap::new();
        // Most entries change no key, so a higher index counts as a loss only if no WAL holds its entry. The
        // entries that a WAL holds are examined below.
        let mut readable_until = result_index;
        for log in &inputs.logs {
            if log.index_before_first <= result_index {
                readable_until = readable_until.max(log.last_index());
            }
        }
        for (path, index) in reached_indexes(inputs).filter(|(_, index)| *index > readable_until) {
            reasons.insert(path, format!("shows that the cluster reached raft index {index}, which the result does not reach"));
        }
        let logs = inputs.logs.iter().chain(&inputs.empty_logs);
        for log in logs.filter(|log| log.has_unreadable_end) {
            let is_intact_and_newer = |other: &Log| {
                !other.has_unreadable_end && other.last_term_and_index() > log.last_term_and_index()
            };
            if !inputs.logs.iter().any(is_intact_and_newer) {
                let reason = "ends with damaged records, which may hold later writes";
                reasons.insert(&log.directory, reason.to_owned());
            }
        }

        // Name the WALs that hold later writes.
        let mut left_out: BTreeMap<&Path, BTreeSet<u64>> = BTreeMap::new();
        for log in &inputs.logs {
            // The result contains no entry of a WAL from another history.
            let shares_history = self.shares_history(log);
            let applied = if shares_history { result_index } else { 0 };
            let best_log = &inputs.logs[0];
            // A WAL outside the result may be newer despite low indexes, because a restore restarts them.
            if applied == 0 && log.is_restored && log.last_index() < best_log.index_before_first {
                let reason = "begins with a restore, which may be newer than the result";
                reasons.insert(&log.directory, reason.to_owned());
            }
            let indexes = left_out.entry(&log.directory).or_default();
            // Add the writes after `applied` that the cluster may have committed.
            for (index, entry) in log.indexed_entries() {
                // A later leader has discarded the entries of an earlier term that its own WAL lacks.
                let is_discarded = index > best_log.last_index().max(log.commit)
                    && entry.term < best_log.last_term();
                if index > applied && entry.request.changes_keys() && !is_discarded {
                    indexes.insert(index);
                }
            }
        }
        for (path, indexes) in left_out.iter().filter(|(_, indexes)| !indexes.is_empty()) {
            let writes = pluralize(indexes.len() as u64, "write");
            reasons.insert(path, format!("holds {writes} that the result may lack"));
        }

        // Name the databases with a later revision, in a verified tree or in a probably real record.
        let databases = &inputs.databases;
        let verified_revisions = databases
            .iter()
            .map(|db| (db, db.verified.highest_revision));
        let last_record = self.plan.last_plausible_record;
        let plausible_revision =
            last_record.map(|r| (&databases[usize::from(r.database)], r.revision.main));
        let highest_revisions = verified_revisions.chain(plausible_revision);
        for (database, highest) in highest_revisions.filter(|(_, highest)| *highest > revision) {
            let origin = match database.has_comparable_indexes {
                true => "",
                false => ". No log confirms it, so it is either newer or from before a restore",
            };
            let reason =
                format!("holds revision {highest}, which the result does not reach{origin}");
            reasons.insert(&database.path, reason);
        }
        let writes: BTreeSet<_> = left_out.into_values().flatten().collect();
        let omissions = reasons.into_iter().map(|(path, reason)| Omission {
            file: path.display().to_string(),
            reason,
        });
        (writes.len() as u64, omissions.collect())
    }

    /// Whether the raft indexes of `log` can be compared with those of the result. Either of these is enough:
    /// - `log` shares a directory or a request with the WAL chosen for replay (`planned_log`).
    /// - `log` ends before `planned_log` begins, as a lagging member's WAL does, and a newer database holds a
    ///   put from `log`.
    fn shares_history(&self, log: &Log) -> bool {
        let planned_log = &self.inputs.logs[self.plan.log_position.unwrap_or(0)];
        let logs = self.inputs.logs.iter();
        let mut planned_parts = logs.filter(|part| part.directory == planned_log.directory);
        if planned_parts.any(|part| logs_are_related(log, part)) {
            return true;
        }
        let puts: HashSet<_> = log.entries.iter().flat_map(|e| e.request.puts()).collect();
        let newer_databases = self.inputs.authoritative_databases().filter(|db| {
            let list = db.bucket_lists.first();
            list.is_some_and(|list| list.consistent_index >= planned_log.index_before_first)
        });
        let mut records = newer_databases.flat_map(|db| {
            let positions = db.verified.tree.records();
            positions.map(|position| &db.pages.records[position])
        });
        log.last_index() <= planned_log.index_before_first
            && records.any(|record| puts.contains(&(record.key, record.content)))
    }
}
