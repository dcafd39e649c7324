// SPDX-License-Identifier: Apache-2.0

//! Walks all buckets under one meta page, and collects the database's state and faults.
//!
//! A fault carries the panic text that etcd is predicted to print for it (`etcd_says`). A *lost* range holds
//! the keys below a damaged page.

use std::collections::BTreeMap;
use std::iter::zip;

use super::check::{
    BucketTree, DiscardSink, LostRange, Mode, RootBucket, SubtreeTally, WalkContext, Walker,
    append_crc, check_freelist, fault_location, format_key, walk_root_bucket,
};
use super::fault::{BboltVersions, EtcdMessage, Fault, FaultKind, FaultLog, panic_messages};
use super::identity::{Identity, SmallBucket, SmallBucketSink, read_identity};
use super::layout::{Meta, PAGE_HEADER_BYTES, PageHeader};
use super::mvcc::{Compaction, HashOptions, HashOutcome, KeyContent, scan_keys};
use super::progress::{CheckPhase, Progress};
use super::read_ahead::ReadAheadBuffer;
use super::report::{BucketUse, DbState, Sizes};
use super::source::Source;

/// The buckets whose records are kept in memory, each as a `SmallBucket`, and decoded.
const METADATA_BUCKETS: [&str; 7] = [
    "meta",
    "members",
    "members_removed",
    "cluster",
    "alarm",
    "auth",
    "authUsers",
];

/// The result of walking the tree of one meta page.
pub(crate) struct Walk<'a> {
    pub(crate) context: WalkContext<'a>,
    pub(crate) state: DbState,
    pub(crate) faults: FaultLog,
    pub(crate) lost_ranges: Vec<LostRange>,
    pub(crate) key_bucket: Option<BucketTree>,
}

/// Walks the tree of `meta`. If two parts of the tree claim the same page, the fault is reported for the part
/// that is walked second, which depends on the timing of the threads. In that case the walk is repeated on
/// one thread, so that the report is always the same.
pub(crate) fn walk_state<'a>(
    source: &'a dyn Source,
    meta: &Meta,
    hash: HashOptions,
    threads: usize,
    progress: &'a (dyn Fn(Progress) + Sync),
) -> Walk<'a> {
    let walk = walk_once(source, meta, hash, threads, progress);
    // The message predicted for an overflow also depends on which pages were already claimed.
    let depends_on_walk_order = ["multiple_references", "overflow_out_of_bounds"]
        .iter()
        .any(|name| walk.faults.has_kind(name));
    if threads > 1 && depends_on_walk_order {
        progress(Progress::PhaseStarted {
            phase: CheckPhase::PagesAgain,
            bytes: source.len(),
        });
        return walk_once(source, meta, hash, /* threads */ 1, progress);
    }
    walk
}

/// Checks every bucket and the free list, and computes the sizes and hashes.
fn walk_once<'a>(
    source: &'a dyn Source,
    meta: &Meta,
    hash: HashOptions,
    threads: usize,
    progress: &'a (dyn Fn(Progress) + Sync),
) -> Walk<'a> {
    let context = WalkContext::new(source, meta, progress);
    let RootBucket {
        buckets,
        mut faults,
        mut lost,
    } = walk_root_bucket(&context, meta);
    if context.file_pages < context.high_water {
        faults.push(truncation_fault(&context));
    }

    let mut tallies = vec![SubtreeTally::default(); buckets.len()];
    // The parent and the name of each nested bucket.
    let mut nested = Vec::new();
    let mut walker = Walker::new(&context, Mode::Verify);
    let (identity, compaction) =
        walk_buckets_except_key(&mut walker, &buckets, &mut tallies, &mut nested);

    // The bucket `key` is walked last, because its scan needs the stored compact revision.
    let key_index = buckets.iter().position(|bucket| bucket.name == "key");
    let mut content = None;
    let mut hash_kv = HashOutcome::NotComputed;
    if let Some(index) = key_index {
        let bucket = &buckets[index];
        let scan = scan_keys(&context, bucket, compaction, hash, threads);
        tallies[index] = scan.tally;
        content = Some(scan.content);
        hash_kv = scan.hash;
        faults.merge(scan.faults);
        lost.extend(scan.lost);
        nested.extend(scan.nested.into_iter().map(|name| (bucket, name)));
    }
    faults.merge(walker.faults);
    lost.extend(walker.lost_ranges);

    for (parent, name) in nested {
        faults.push(nested_bucket_fault(parent, &name));
    }
    report_missing_buckets(&buckets, &lost, &mut faults);
    check_freelist(&context, &mut faults);

    let is_sound = !faults.is_damaged();
    if !is_sound {
        hash_kv = HashOutcome::NotComputed;
    }
    let state = DbState {
        txid: meta.txid,
        sizes: sizes(&context),
        buckets: zip(&buckets, &tallies).map(bucket_use).collect(),
        content,
        hash_kv,
        snapshot_status_hash: is_sound.then(|| snapshot_status_hash(&buckets, &tallies)),
        identity,
    };
    Walk {
        context,
        state,
        faults,
        lost_ranges: lost,
        key_bucket: buckets.into_iter().find(|bucket| bucket.name == "key"),
    }
}

/// Checks every bucket except `key`, and returns what the [`METADATA_BUCKETS`] record. It also stores each
/// bucket's counts in `tallies`, and adds any nested buckets to `nested`.
fn walk_buckets_except_key<'b>(
    walker: &mut Walker<'_, '_>,
    buckets: &'b [BucketTree],
    tallies: &mut [SubtreeTally],
    nested: &mut Vec<(&'b BucketTree, Vec<u8>)>,
) -> (Identity, Compaction) {
    let mut metadata_buckets: BTreeMap<&str, SmallBucket> = BTreeMap::new();
    for (bucket, tally) in zip(buckets, &mut *tallies).filter(|(bucket, _)| bucket.name != "key") {
        if METADATA_BUCKETS.contains(&bucket.name.as_str()) {
            let mut sink = SmallBucketSink::new(&bucket.name);
            *tally = bucket.walk(walker, &mut sink);
            metadata_buckets.insert(&bucket.name, sink.records);
        } else {
            *tally = bucket.walk(walker, &mut DiscardSink);
        }
        let inner = walker.nested_buckets.drain(..);
        nested.extend(inner.map(|it| (bucket, it.name)));
    }
    let lease_index = buckets.iter().position(|bucket| bucket.name == "lease");
    let leases = lease_index.map_or(0, |index| tallies[index].records);
    read_identity(|name| metadata_buckets.get(name), leases)
}

fn report_missing_buckets(buckets: &[BucketTree], lost: &[LostRange], faults: &mut FaultLog) {
    // If the root bucket, whose name is empty, is damaged, its faults already explain a missing bucket.
    let has_all_bucket_names = lost.iter().all(|lost| !lost.bucket.is_empty());
    for name in ["key", "meta"] {
        if has_all_bucket_names && !buckets.iter().any(|bucket| bucket.name == name) {
            let kind = FaultKind::BucketMissing { name: name.into() };
            faults.push(Fault::new(kind, /* page */ None, /* offset */ 0));
        }
    }
}

/// Computes the hash of `etcdutl snapshot status`: each bucket's name, then its records.
fn snapshot_status_hash(buckets: &[BucketTree], tallies: &[SubtreeTally]) -> u32 {
    zip(buckets, tallies).fold(0, |hash, (bucket, tally)| {
        let hash = crc32c::crc32c_append(hash, &bucket.raw_name);
        append_crc(hash, tally.crc, tally.key_bytes + tally.value_bytes)
    })
}

fn bucket_use((bucket, tally): (&BucketTree, &SubtreeTally)) -> BucketUse {
    BucketUse {
        name: bucket.name.clone(),
        records: tally.records,
        key_bytes: tally.key_bytes,
        value_bytes: tally.value_bytes,
        branch_pages: tally.branch_pages,
        leaf_pages: tally.leaf_pages,
        overflow_pages: tally.overflow_pages,
        is_inline: bucket.is_inline(),
    }
}

fn truncation_fault(context: &WalkContext<'_>) -> Fault {
    let source = context.source;
    let offset = context.page_offset(context.file_pages);
    let kind = FaultKind::Truncated {
        file_bytes: source.len(),
        expected_bytes: context.page_offset(context.high_water),
    };
    let lacks_a_meta_page = source.len() < 2 * context.page_bytes;
    let messages = if lacks_a_meta_page {
        EtcdMessage::for_all_versions("file size too small")
    } else {
        Vec::new()
    };
    Fault::new(kind, /* page */ None, offset).with_messages(messages)
}

fn nested_bucket_fault(parent: &BucketTree, name: &[u8]) -> Fault {
    let name = format_key(&parent.name, name);
    // Only the bucket is known, so the location has no page path or key range.
    let location = fault_location(&parent.name, &[], None, None);
    Fault::new(
        FaultKind::NestedBucket { name },
        /* page */ None,
        /* offset */ 0,
    )
    .with_location(location, vec![parent.order])
    .with_messages(EtcdMessage::for_all_versions("index out of range"))
}

fn sizes(context: &WalkContext<'_>) -> Sizes {
    // The two meta pages are in use, but no walk visits them.
    let used_pages = context.visited.count() + 2;
    Sizes {
        page_bytes: context.page_bytes,
        db_bytes: context.page_offset(context.high_water),
        in_use_bytes: used_pages.saturating_mul(context.page_bytes),
        free_pages: context.high_water.saturating_sub(used_pages),
    }
}

impl Walk<'_> {
    /// Adds to each `WrongPageId` fault the panic that bbolt before 1.3.7 would print. Those releases mark
    /// the wrong id as used, and then fail at the page that really has that id. Whether that page is in use
    /// is known only after the whole walk.
    pub(crate) fn add_old_bbolt_messages(&self, faults: &mut [Fault]) {
        let mut reader = ReadAheadBuffer::new(self.context.source);
        for fault in faults {
            let FaultKind::WrongPageId { found } = fault.kind else {
                continue;
            };
            // A message's `age` is the range of bbolt versions that print it.
            let mut predicted = fault.etcd_says.iter();
            let has_old_bbolt_message = predicted.any(|it| it.age == BboltVersions::Before137);
            if has_old_bbolt_message || !self.context.visited.get(found) {
                continue;
            }
            let bytes = reader.read(fault.offset, PAGE_HEADER_BYTES).ok();
            let header = bytes.and_then(PageHeader::parse);
            let Some(header) = header else { continue };
            let high_water = self.context.high_water;
            let is_id_in_use = true;
            // The page stack is left empty, because only newer versions print it.
            let mut messages =
                panic_messages::for_page_header(found, header, high_water, is_id_in_use, &[]);
            messages.retain(|message| message.age == BboltVersions::Before137);
            fault.etcd_says.splice(0..0, messages);
        }
    }

    pub(crate) fn content(&self) -> Option<&KeyContent> {
        self.state.content.as_ref()
    }
}
