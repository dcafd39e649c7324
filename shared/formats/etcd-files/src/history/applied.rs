// SPDX-License-Identifier: Apache-2.0

//! Finds lost writes by comparing the database's B+tree with the WAL. The consistent index is the last entry
//! that the database counts as applied. etcd replays only later entries, so an earlier write that the tree
//! lacks is lost. An unlinked page is one that the tree does not reference.

use std::collections::BTreeMap;
use std::io;

use super::change::Change;
use super::tail::{AppliedLogTail, LastWrite};
use crate::Progress;
use crate::check::{BucketTree, Mode, Sink, WalkContext, Walker, walk_root_bucket};
use crate::fault::{Fault, FaultKind, Verdict};
use crate::layout::{KeyValue, Revision};
use crate::lost_data::visit_unlinked_records;
use crate::meta_pages::read_metas;
use crate::mvcc::KeyContent;
use crate::report::{DbReport, DbState};
use crate::source::Source;
use crate::wal::{Event, EventReader, Request, WalReport, Write, parse_segment_name};

/// How many entries up to the consistent index are compared. This check looks for a loss of the newest
/// writes, which shows in the last applied entries.
const COMPARED_ENTRIES: u64 = 1000;

/// Adds a fault to `report` if the WAL shows that `database` has lost its latest writes. `open` returns a
/// segment of `wal` by its name. If the WAL cannot be read, no fault is added.
pub fn compare_with_log<S: Source>(
    database: &dyn Source,
    report: &mut DbReport,
    wal: &WalReport,
    open: impl Fn(&str) -> io::Result<S>,
    progress: &(dyn Fn(Progress) + Sync),
) {
    let Some(state) = &report.state else { return };
    // A damaged or changing tree can lack records for other reasons.
    if report.verdict > Verdict::Warning {
        return;
    }
    let metas = read_metas(database);
    let fault = find_lost_write(database, state, wal, open, progress);
    // Drop the fault if a running member has committed to the file during the search.
    if let Some(fault) = fault
        && read_metas(database) == metas
    {
        report.add_fault(fault);
    }
}

/// Looks for an applied entry whose write the tree lacks. Returns `None` unless a loss is proved.
fn find_lost_write<S: Source>(
    database: &dyn Source,
    state: &DbState,
    wal: &WalReport,
    open: impl Fn(&str) -> io::Result<S>,
    progress: &(dyn Fn(Progress) + Sync),
) -> Option<Fault> {
    let (content, identity) = (state.content.as_ref()?, &state.identity);
    let consistent_index = identity.consistent_index?;
    let metas = read_metas(database).into_iter().flatten();
    let meta = metas.max_by_key(|meta| meta.txid);
    // Give up if the file's newest transaction is not the one that `state` describes.
    let meta = meta.filter(|meta| meta.txid == state.txid)?;
    let context = WalkContext::new(database, &meta, progress);
    let buckets = walk_root_bucket(&context, &meta).buckets;
    let bucket = buckets.iter().find(|bucket| bucket.name == "key")?;
    let last_write = last_write(&context, bucket, content)?;
    let tail = read_tail(wal, open, last_write, consistent_index)?;
    // `applied` holds the entries after the tree's last write, up to the consistent index.
    if tail.applied().is_empty() {
        return None;
    }
    // Find an applied entry that should have written a record. The search walks the tree and marks its pages
    // as visited, which `entry_with_unlinked_record` needs in order to tell which pages are unlinked.
    let writing_entry = first_entry_that_must_write(&context, bucket, &tail);
    // `writing_entry` proves a loss only if no alarm or authentication could have made etcd reject it. The
    // fallback proof is an applied entry whose record lies in an unlinked page.
    let is_unrestricted = identity.alarms.is_empty() && !identity.auth_is_enabled;
    let (entry, page) = match writing_entry {
        Some(entry) if is_unrestricted => (entry, None),
        _ => {
            let (entry, page) = entry_with_unlinked_record(&context, content, &tail)?;
            (entry, Some(page))
        }
    };
    // If an entry after the consistent index wrote the tree's last record, the records are current and the
    // consistent index is outdated. The disk has then lost the write of the page that stores that index.
    if let Some(entry) = tail.replayed_last_write_index {
        let kind = FaultKind::IndexBehindRecords {
            entry,
            consistent_index,
        };
        return Some(Fault::new(kind, /* page */ None, /* offset */ 0));
    }
    let kind = FaultKind::AppliedWriteMissing {
        entry,
        current_revision: content.current_revision,
        consistent_index,
    };
    let offset = page.map_or(0, |page| context.page_offset(page));
    Some(Fault::new(kind, page, offset))
}

/// Reads the WAL from shortly before the consistent index. Returns `None` if a read fails.
fn read_tail<S: Source>(
    wal: &WalReport,
    open: impl Fn(&str) -> io::Result<S>,
    last_write: LastWrite,
    consistent_index: u64,
) -> Option<AppliedLogTail> {
    // Skip the entries up to the last snapshot: a leader's snapshot can leave stale entries in the WAL.
    let snapshot_index = wal.last_snapshot.map_or(0, |snapshot| snapshot.index);
    let after = consistent_index
        .saturating_sub(COMPARED_ENTRIES)
        .max(snapshot_index);
    let first_segment = wal.segments.iter().rposition(|segment| {
        parse_segment_name(&segment.name).is_some_and(|(_, first_index)| first_index <= after)
    });
    let mut tail = AppliedLogTail::new(last_write, consistent_index);
    for segment in wal.segments.iter().skip(first_segment.unwrap_or(0)) {
        let source = open(&segment.name).ok()?;
        let read = EventReader::default().read_checked(&source, segment.used_bytes, |event| {
            if let Event::Append(entry, _) = event
                && entry.index > after
            {
                tail.add(
                    entry.index,
                    entry.request().map(Request::from).unwrap_or_default(),
                );
            }
            Ok(())
        });
        read.ok()?;
    }
    Some(tail)
}

/// Finds the tree's last write by reading only its last subtree. Returns `Compacted` if the newest record is
/// older than the compact revision, because the compaction has then removed the record of the last write.
fn last_write(
    context: &WalkContext<'_>,
    bucket: &BucketTree,
    content: &KeyContent,
) -> Option<LastWrite> {
    if content.last_revision < Some(content.compact_revision) {
        return Some(LastWrite::Compacted);
    }
    let mut change = None;
    let mut sink = CallbackSink(|revision: Revision, kv: KeyValue<'_>| {
        if Some(revision.main) == content.last_revision {
            change = Change::from_record(revision, &kv);
        }
    });
    let mut walker = Walker::new(context, Mode::Reread);
    if bucket.is_inline() {
        bucket.walk(&mut walker, &mut sink);
    } else {
        let (subtrees, _) = walker.split_into_subtrees(bucket, bucket.split_depth(context));
        walker.walk(&bucket.name, bucket.order, subtrees.last()?, &mut sink);
    }
    change.map(LastWrite::Record)
}

/// Returns the first entry of `tail.applied()` that should have written a record. Such an entry writes a
/// single key (`simple_write`), either unconditionally or on a condition that the tree satisfies. It follows
/// the tree's last write, so unless etcd rejected the entry, its record is lost.
fn first_entry_that_must_write(
    context: &WalkContext<'_>,
    bucket: &BucketTree,
    tail: &AppliedLogTail,
) -> Option<u64> {
    // The latest revision of each key that such a write names, or 0 if the key does not exist.
    let mut revisions: BTreeMap<&[u8], i64> = BTreeMap::new();
    for (_, request) in tail.applied() {
        if let Some(write) = &request.simple_write {
            revisions.insert(write.key.as_slice(), 0);
        }
    }
    let mut sink = CallbackSink(|revision: Revision, kv: KeyValue<'_>| {
        if let Some(latest) = revisions.get_mut(kv.key) {
            *latest = if revision.is_tombstone {
                0
            } else {
                revision.main
            };
        }
    });
    bucket.walk(&mut Walker::new(context, Mode::Verify), &mut sink);
    tail.applied().iter().find_map(|(entry, request)| {
        let write = request.simple_write.as_ref()?;
        let latest = *revisions.get(write.key.as_slice())?;
        let condition_holds = write.if_revision.is_none_or(|expected| expected == latest);
        condition_holds.then_some(*entry)
    })
}

/// Finds an applied entry whose record is newer than the tree and lies in an unlinked page. Returns
/// the entry's index and the page. A newer record alone proves nothing: unfinished transactions and
/// pages reused while a snapshot was sent also leave such records, but their entries follow the
/// consistent index.
fn entry_with_unlinked_record(
    context: &WalkContext<'_>,
    content: &KeyContent,
    tail: &AppliedLogTail,
) -> Option<(u64, u64)> {
    let mut changes = BTreeMap::new();
    let mut range_deletions = Vec::new();
    for (entry, request) in tail.applied() {
        for write in &request.writes {
            if let Some(change) = Change::from_write(write) {
                changes.insert(change, *entry);
            } else if matches!(write, Write::Delete { .. }) {
                range_deletions.push((write, *entry));
            }
        }
    }
    // Limit the work below, which compares every unlinked tombstone with every range.
    range_deletions.truncate(COMPARED_ENTRIES as usize);
    let mut found = None;
    let next_revision = content.current_revision.checked_add(1)?;
    visit_unlinked_records(context, next_revision, |page, revision, kv| {
        let Some(change) = Change::from_record(revision, &kv) else {
            return;
        };
        // A record proves no loss if an entry after the consistent index may have written it.
        if found.is_some() || tail.may_replay(&change) {
            return;
        }
        if let Some(entry) = changes.get(&change) {
            found = Some((*entry, page));
        } else if revision.is_tombstone {
            let deletion = range_deletions.iter().find(|(it, _)| it.deletes(kv.key));
            found = deletion.map(|(_, entry)| (*entry, page));
        }
    });
    found
}

struct CallbackSink<F>(F);

impl<F: FnMut(Revision, KeyValue<'_>) + Send> Sink for CallbackSink<F> {
    fn record(&mut self, key: &[u8], head: &[u8], value_bytes: u64) -> Option<FaultKind> {
        let Self(visit) = self;
        visit(Revision::parse(key)?, KeyValue::parse(head, value_bytes)?);
        None
    }
}
