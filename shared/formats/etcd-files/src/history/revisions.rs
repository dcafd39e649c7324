// SPDX-License-Identifier: Apache-2.0

//! Finds lost writes from gaps in the database's revisions, without the WAL.

use crate::check::WalkContext;
use crate::fault::{Fault, FaultKind};
use crate::lost_data::visit_unlinked_records;
use crate::mvcc::KeyContent;
use crate::state::Walk;

/// Checks that a well-formed tree reaches the compact revision and has every revision after it.
pub(crate) fn check_revisions(walk: &Walk<'_>) -> Option<Fault> {
    let kind = find_revision_fault(&walk.context, walk.content()?)?;
    Some(Fault::new(kind, None, 0))
}

fn find_revision_fault(context: &WalkContext<'_>, content: &KeyContent) -> Option<FaultKind> {
    let compact_revision = content.compact_revision;
    if let Some(revisions) = &content.missing_revisions {
        return Some(FaultKind::RevisionsMissing {
            first: *revisions.start(),
            last: *revisions.end(),
            compact_revision,
        });
    }
    // An empty store is at revision 1.
    let last_revision = content.last_revision.unwrap_or(1);
    if last_revision >= compact_revision {
        return None;
    }
    // A sound tree can end before the compact revision, because older releases compact away a final
    // deletion. But compaction keeps a record of every key that exists at the compact revision. So
    // look outside the tree for a key that existed then and was written after `last_revision`.
    let mut is_proved = false;
    visit_unlinked_records(context, compact_revision, |_, revision, kv| {
        let was_created_since =
            (last_revision + 1..=compact_revision).contains(&kv.create_revision);
        is_proved |=
            !revision.is_tombstone && (revision.main == compact_revision || was_created_since);
    });
    is_proved.then_some(FaultKind::EndsBeforeCompaction {
        last_revision,
        compact_revision,
    })
}
