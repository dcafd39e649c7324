// SPDX-License-Identifier: Apache-2.0

//! Decides whether two files record one history, so that their raft indexes can be compared. A restore
//! restarts the indexes but can keep the cluster id and the member ids, so only the content reveals it.

use crate::buckets::Trust;
use crate::database::{Database, DatabaseKind};
use crate::keys::LeaseId;
use crate::log::Log;

/// A file that is ahead of a WAL must hold one of this many puts at the WAL's end. Clients repeat
/// some puts after a restore, so a match elsewhere in the WAL is not enough.
const LAST_PUTS: usize = 16;

/// Whether `database` belongs to the history that `logs` record, with no restore between them.
///
/// `logs` begins with the most advanced WAL. For each record of the database, `logged_at` has the
/// raft index of the first entry that puts its value, or 0 if no WAL has such an entry.
pub(crate) fn has_comparable_indexes(database: &Database, logged_at: &[u64], logs: &[Log]) -> bool {
    // The consistent index comes from the most trusted version of bbolt's root bucket.
    let lists = &database.bucket_lists;
    let list = lists.first().filter(|list| list.trust > Trust::Unlinked);
    let Some((list, best_log)) = list.zip(logs.first()) else {
        // Without a trusted index and a WAL, nothing can show a restore.
        return true;
    };
    let applied_index = list.consistent_index;
    // A leased put can fail or expire and leave no record, so only the others count.
    let entries = best_log.indexed_entries().filter(|(_, entry)| {
        let mut puts = entry.request.puts();
        puts.any(|(_, content)| content.lease == LeaseId::NONE)
    });
    let puts = Vec::from_iter(entries.map(|(index, _)| index));
    let should_hold_logged_put = puts.first().is_some_and(|first| *first <= applied_index);
    let last_held_put_index = logged_at.iter().copied().fold(0, u64::max);
    let holds_logged_put = last_held_put_index > 0;
    let is_past_last_entry = applied_index > best_log.last_index();
    // A WAL that has lost its last entries can still record a higher commit index.
    let is_past_known_indexes = is_past_last_entry && applied_index > best_log.commit;
    match database.kind {
        // The leader sent this snapshot.
        DatabaseKind::Received => true,
        // Operators can copy an old database into a data directory. A file without any logged put looks like
        // such a copy if its index is past the WAL, or if it should have applied a logged put. If the WAL
        // begins with a restore, either sign rejects the file. Otherwise, both are needed.
        DatabaseKind::Member if holds_logged_put => true,
        DatabaseKind::Member if best_log.is_restored => {
            !(is_past_known_indexes || should_hold_logged_put)
        }
        DatabaseKind::Member => !(is_past_known_indexes && should_hold_logged_put),
        // A file from outside a data directory needs evidence that it
        // belongs to this history. If it is ahead of the WAL, it must hold one of the last puts.
        DatabaseKind::Standalone | DatabaseKind::Backup { .. } if is_past_last_entry => {
            let first_recent_put = puts.get(puts.len().saturating_sub(LAST_PUTS));
            let holds_recent_put =
                first_recent_put.is_some_and(|first| last_held_put_index >= *first);
            let may_predate_restore = best_log.is_restored && is_past_known_indexes;
            holds_recent_put && !may_predate_restore
        }
        // Otherwise the file's newest put must be logged, unless the file is damaged or predates `puts`.
        DatabaseKind::Standalone | DatabaseKind::Backup { .. } => {
            let is_put = |record: &usize| !database.pages.records[*record].revision.is_tombstone;
            let newest_put = database.verified.tree.records().rfind(is_put);
            let is_newest_put_logged =
                newest_put.is_some_and(|record| (1..=applied_index).contains(&logged_at[record]));
            let may_have_lost_newest_put = !database.is_backup() && !database.is_sound;
            let precedes_first_put =
                applied_index >= best_log.index_before_first && !should_hold_logged_put;
            is_newest_put_logged
                || (may_have_lost_newest_put && holds_logged_put)
                || (precedes_first_put && !best_log.is_restored)
        }
    }
}

/// Whether two WALs record different histories. They do if they differ where raft forbids it: within one
/// term, or at a committed index. They also do if both start at entry 1 and only one begins with a restore.
pub(crate) fn logs_contradict(a: &Log, b: &Log) -> bool {
    let both_start_at_first_entry = a.index_before_first == 0 && b.index_before_first == 0;
    if both_start_at_first_entry && a.is_restored != b.is_restored {
        return true;
    }
    a.indexed_entries().any(|(index, ours)| {
        b.entry(index).is_some_and(|theirs| {
            let must_be_equal = ours.term == theirs.term || index <= a.commit.min(b.commit);
            let changes_data = ours.request.needs_replay() || theirs.request.needs_replay();
            must_be_equal && changes_data && ours.checksum != theirs.checksum
        })
    })
}

/// Whether two logs are parts of one WAL, or share a request. Request ids rule out a match by chance.
pub(crate) fn logs_are_related(a: &Log, b: &Log) -> bool {
    a.directory == b.directory
        || a.indexed_entries().any(|(index, our_entry)| {
            our_entry.request.needs_replay()
                && b.entry(index)
                    .is_some_and(|other| other.checksum == our_entry.checksum)
        })
}
