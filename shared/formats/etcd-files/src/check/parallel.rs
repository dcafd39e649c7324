// SPDX-License-Identifier: Apache-2.0

//! Distributes the subtrees of a bucket among threads and merges their results.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::Builder;

use super::bucket::BucketTree;
use super::context::{LostRange, WalkContext};
use super::leaf::Sink;
use super::subtree::{Subtree, SubtreeTally};
use super::walker::{Mode, Walker};
use crate::fault::FaultLog;

/// Each thread takes about this many batches of subtrees, so that all finish at a similar time.
const BATCHES_PER_THREAD: usize = 16;

pub(crate) struct WalkResults<K> {
    /// One per subtree, in key order.
    pub(crate) tallies: Vec<SubtreeTally>,
    pub(crate) faults: FaultLog,
    pub(crate) lost: Vec<LostRange>,
    /// The names of nested buckets, which etcd never creates.
    pub(crate) nested: Vec<Vec<u8>>,
    pub(crate) sinks: Vec<K>,
}

/// Walks the subtrees of `bucket` that `is_wanted` selects by index.
/// Each thread passes its records to its own sink from `make_sink`.
pub(crate) fn walk_subtrees<K: Sink>(
    context: &WalkContext<'_>,
    mode: Mode,
    bucket: &BucketTree,
    subtrees: &[Subtree],
    threads: usize,
    is_wanted: impl Fn(usize) -> bool + Sync,
    make_sink: impl Fn() -> K + Sync,
) -> WalkResults<K> {
    if mode == Mode::Reread {
        context.revisited.clear();
    }
    // Give each thread adjacent subtrees, so that the pages it reads ahead are not read again by another.
    let batch_size = (subtrees.len() / (threads.max(1) * BATCHES_PER_THREAD)).max(1);
    let next = AtomicUsize::new(0);
    let work = || {
        let mut walker = Walker::new(context, mode);
        let mut sink = make_sink();
        let mut tallies = Vec::new();
        loop {
            let first = next.fetch_add(batch_size, Ordering::Relaxed);
            if first >= subtrees.len() {
                break;
            }
            for (index, subtree) in subtrees.iter().enumerate().skip(first).take(batch_size) {
                if is_wanted(index) {
                    sink.begin_subtree(index);
                    let tally = walker.walk(&bucket.name, bucket.order, subtree, &mut sink);
                    tallies.push((index, tally));
                }
            }
        }
        (walker, sink, tallies)
    };
    let results: Vec<_> = std::thread::scope(|scope| {
        // The current thread is one of the workers, and does all the work if no other can be spawned.
        let handles: Vec<_> = (1..threads)
            .map_while(|_| Builder::new().spawn_scoped(scope, work).ok())
            .collect();
        let mut results = vec![work()];
        for handle in handles {
            match handle.join() {
                Ok(result) => results.push(result),
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        results
    });
    let mut merged = WalkResults {
        tallies: vec![SubtreeTally::default(); subtrees.len()],
        faults: FaultLog::default(),
        lost: Vec::new(),
        nested: Vec::new(),
        sinks: Vec::new(),
    };
    for (walker, sink, tallies) in results {
        for (index, tally) in tallies {
            if let Some(slot) = merged.tallies.get_mut(index) {
                *slot = tally;
            }
        }
        merged.faults.merge(walker.faults);
        merged.lost.extend(walker.lost_ranges);
        merged
            .nested
            .extend(walker.nested_buckets.into_iter().map(|it| it.name));
        merged.sinks.push(sink);
    }
    merged
}
