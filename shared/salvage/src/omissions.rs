// SPDX-License-Identifier: Apache-2.0

//! Compares the result of a salvage with every input, and names the files with writes that it lacks.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::Path;

use base::human::pluralize;

use crate::buckets::Trust;
use crate::input::Inputs;
use crate::lineage::logs_are_related;
use crate::log::Log;
use crate::salvage::Salvage;
use crate::summary::Omission;

/// The raft indexes that the cluster is known to have reached, each with the file that shows it.
fn reached_indexes(inputs: &Inputs) -> impl Iterator<Item = (&Path, u64)> {
    let logs = inputs.logs.iter().chain(&inputs.empty_logs);
    let snapshots = inputs
        .raft_snapshots
        .iter()
        .map(|(path, index)| (path.as_path(), *index));
    // Without a log, nothing shows that two databases count their indexes alike.
    let databases = inputs
        .databases
        .iter()
        .filter(|db| db.has_comparable_indexes && !inputs.logs.is_empty());
    let stored = databases.filter_map(|db| {
        let list = db
            .bucket_lists
            .first()
            .filter(|list| list.trust >= Trust::PreviousMeta)
            .or_else(|| db.last_commit_lists().next())?;
        Some((db.path.as_path(), list.consistent_index))
    });
    logs.map(|log| (log.directory.as_path(), log.commit))
        .chain(snapshots)
        .chain(stored)
}

pub(crate) fn highest_index(inputs: &Inputs) -> u64 {
    let end = inputs.logs.first().map_or(0, Log::last_index);
    reached_indexes(inputs)
        .map(|(_, index)| index)
        .fold(end, u64::max)
}

impl Salvage {
    /// The number of logged writes that a result at `revision` lacks, and the files that show any loss.
    pub(crate) fn omissions(&self, revision: i64) -> (u64, Vec<Omission>) {
        let (inputs, last_index) = (&self.inputs, self.last_index());
        let mut reasons = BTreeMap::new();
        // Most entries change no key, so a higher index counts as a loss only if no log holds its entry. The
        // entries that a log holds are examined below.
        let continuing = inputs
            .logs
            .iter()
            .filter(|log| log.index_before_first <= last_index);
        let readable_until = continuing.map(Log::last_index).fold(last_index, u64::max);
        for (path, index) in reached_indexes(inputs).filter(|(_, index)| *index > readable_until) {
            reasons.insert(path, format!("shows that the cluster reached raft index {index}, which the result does not reach"));
        }
        let logs = inputs.logs.iter().chain(&inputs.empty_logs);
        for log in logs.filter(|log| log.has_unreadable_end) {
            let is_replaced = |other: &Log| {
                !other.has_unreadable_end && other.last_term_and_index() > log.last_term_and_index()
            };
            if !inputs.logs.iter().any(is_replaced) {
                reasons.insert(
                    &log.directory,
                    "ends with damaged records, which may hold later writes".to_owned(),
                );
            }
        }
        let mut left_out: BTreeMap<&Path, BTreeSet<u64>> = BTreeMap::new();
        for log in &inputs.logs {
            // The result contains no entry of a log from another history.
            let applied = if self.is_in_history(log) {
                last_index
            } else {
                0
            };
            let best_log = &inputs.logs[0];
            if applied == 0 && log.is_restored && log.last_index() < best_log.index_before_first {
                reasons.insert(
                    &log.directory,
                    "begins with a restore, which may be newer than the result".to_owned(),
                );
            }
            let later = log.indexed_entries().filter(|(index, entry)| {
                // A later leader has discarded the entries of an earlier term that its own log lacks.
                let is_discarded = *index > best_log.last_index().max(log.commit)
                    && entry.term < best_log.last_term_and_index().0;
                *index > applied && entry.request.changes_keys() && !is_discarded
            });
            left_out
                .entry(&log.directory)
                .or_default()
                .extend(later.map(|(index, _)| index));
        }
        for (path, indexes) in left_out.iter().filter(|(_, indexes)| !indexes.is_empty()) {
            reasons.insert(
                path,
                format!(
                    "holds {} that the result may lack",
                    pluralize(indexes.len() as u64, "write")
                ),
            );
        }
        let verified = inputs
            .databases
            .iter()
            .map(|db| (db, db.verified.highest_revision));
        let last_plausible = self
            .plan
            .last_plausible_record
            .map(|r| (&inputs.databases[usize::from(r.database)], r.revision.main));
        for (database, highest) in verified
            .chain(last_plausible)
            .filter(|(_, highest)| *highest > revision)
        {
            let origin = match database.has_comparable_indexes {
                true => "",
                false => ". No log confirms it, so it is either newer or from before a restore",
            };
            reasons.insert(
                &database.path,
                format!("holds revision {highest}, which the result does not reach{origin}"),
            );
        }
        let writes: BTreeSet<_> = left_out.into_values().flatten().collect();
        let omissions = reasons.into_iter().map(|(path, reason)| Omission {
            file: path.display().to_string(),
            reason,
        });
        (writes.len() as u64, omissions.collect())
    }

    /// Whether the indexes of `log` can be compared with those of the result. A member that fell far
    /// behind has no entry in common with the others, but their trees hold some of its puts.
    fn is_in_history(&self, log: &Log) -> bool {
        let planned_log = &self.inputs.logs[self.plan.log_position.unwrap_or(0)];
        let mut planned_parts = self
            .inputs
            .logs
            .iter()
            .filter(|part| part.directory == planned_log.directory);
        planned_parts.any(|part| logs_are_related(log, part)) || {
            let puts: HashSet<_> = log
                .entries
                .iter()
                .flat_map(|entry| entry.request.puts())
                .collect();
            let newer = self.inputs.authoritative_databases().filter(|db| {
                db.bucket_lists
                    .first()
                    .is_some_and(|list| list.consistent_index >= planned_log.index_before_first)
            });
            let mut records = newer.flat_map(|db| {
                db.verified
                    .tree
                    .records()
                    .map(|position| &db.pages.records[position])
            });
            log.last_index() <= planned_log.index_before_first
                && records.any(|record| puts.contains(&(record.key, record.content)))
        }
    }
}
