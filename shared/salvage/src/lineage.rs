// SPDX-License-Identifier: Apache-2.0

//! Decides whether the raft indexes of two files can be compared. A restore starts the indexes again
//! and can keep the cluster id and the member ids, so only the content of the files shows that.

use crate::buckets::Trust;
use crate::database::{Database, DatabaseKind};
use crate::keys::LeaseId;
use crate::log::Log;

/// A backup that is ahead of a log must hold one of the log's last 16 puts. Clients repeat some puts after a
/// restore, so a match elsewhere in the log is not enough.
const LAST_PUTS: usize = 16;

/// Whether `database` belongs to the history that `logs` record. `logged_at` has the index of the
/// first entry that puts each of its records, or 0.
pub(crate) fn has_comparable_indexes(database: &Database, logged_at: &[u64], logs: &[Log]) -> bool {
    let list = database
        .bucket_lists
        .first()
        .filter(|list| list.trust > Trust::Unlinked);
    let Some((list, best_log)) = list.zip(logs.first()) else {
        return true;
    };
    let index = list.consistent_index;
    // Ignore puts with a lease, because they can fail or expire without leaving a record.
    let puts = best_log
        .indexed_entries()
        .filter(|(_, entry)| entry.request.puts().any(|put| put.1.lease == LeaseId::NONE));
    let puts: Vec<_> = puts.map(|(index, _)| index).collect();
    let has_applied_puts = puts.first().is_some_and(|first| *first <= index);
    let is_ahead = index > best_log.last_index().max(best_log.commit);
    let last_logged = logged_at.iter().copied().fold(0, u64::max);
    let has_logged_record = last_logged > 0;
    match database.kind {
        DatabaseKind::Received => true,
        // Operators also copy an old database into a data directory.
        DatabaseKind::Member if best_log.is_restored => {
            has_logged_record || !(is_ahead || has_applied_puts)
        }
        DatabaseKind::Member => has_logged_record || !(is_ahead && has_applied_puts),
        _ if index > best_log.last_index() => {
            let recent = puts.get(puts.len().saturating_sub(LAST_PUTS));
            recent.is_some_and(|recent| last_logged >= *recent)
                && !(best_log.is_restored && is_ahead)
        }
        _ => {
            let mut records = database.verified.tree.records();
            let newest =
                records.rfind(|position| !database.pages.records[*position].revision.is_tombstone);
            let is_newest_put_logged =
                newest.is_some_and(|position| (1..=index).contains(&logged_at[position]));
            let is_damaged_database = !database.is_backup() && !database.is_sound;
            let precedes_first_put = index >= best_log.index_before_first && !has_applied_puts;
            is_newest_put_logged
                || (is_damaged_database && has_logged_record)
                || (precedes_first_put && !best_log.is_restored)
        }
    }
}

/// Whether two logs differ where raft forbids it: within one term, or at a committed index.
pub(crate) fn logs_contradict(a: &Log, b: &Log) -> bool {
    let has_other_start =
        a.index_before_first == 0 && b.index_before_first == 0 && a.is_restored != b.is_restored;
    has_other_start
        || a.indexed_entries().any(|(index, our_entry)| {
            b.entry(index).is_some_and(|other| {
                other.checksum != our_entry.checksum
                    && (our_entry.request.is_replayed() || other.request.is_replayed())
                    && (other.term == our_entry.term || index <= a.commit.min(b.commit))
            })
        })
}

/// Whether two logs are parts of one, or have a request in common. Each request has a unique id.
pub(crate) fn logs_are_related(a: &Log, b: &Log) -> bool {
    a.directory == b.directory
        || a.indexed_entries().any(|(index, our_entry)| {
            our_entry.request.is_replayed()
                && b.entry(index)
                    .is_some_and(|other| other.checksum == our_entry.checksum)
        })
}
