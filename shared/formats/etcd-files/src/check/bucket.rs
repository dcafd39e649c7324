// SPDX-License-Identifier: Apache-2.0

//! Lists the top-level buckets, and splits each into subtrees for threads to walk in parallel.

use super::context::{LostRange, WalkContext, fault_location, format_key};
use super::leaf::Sink;
use super::subtree::{Subtree, SubtreeTally};
use super::walker::{Mode, Walker};
use crate::fault::{Fault, FaultKind, FaultLog, TreePathStep};
use crate::layout::{BranchElement, BucketHeader, Meta, PAGE_HEADER_BYTES, PageHeader, PageKind};
use crate::read_ahead::ReadAheadBuffer;

/// Limits the memory used by a bucket's list of subtrees.
const MAX_SUBTREES: usize = 100_000;
/// Limits the total size of the subtrees' boundary keys. Each subtree stores two.
const MAX_SUBTREE_KEY_BYTES: u64 = 8 * 1024 * 1024;
/// This many subtrees keep any number of threads busy.
const ENOUGH_SUBTREES: usize = 256;
const ENOUGH_SUBTREES_ABOVE_LEAVES: usize = 8;
const MAX_SPLIT_DEPTH: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct BucketTree {
    /// The name's bytes, for hashing.
    pub(crate) raw_name: Vec<u8>,
    pub(crate) name: String,
    /// The bucket's position among the top-level buckets, starting at 1.
    pub(crate) order: u32,
    /// The path from the file's root page to the bucket.
    pub(crate) path: Vec<TreePathStep>,
    /// The root page, 0 when inline.
    pub(crate) root: u64,
    /// The only page of an *inline* bucket, which is small enough for bbolt to store in its parent's value.
    pub(crate) inline_page: Vec<u8>,
}

/// The top-level buckets, and the faults found in the root bucket that lists them.
#[derive(Debug, Default)]
pub(crate) struct RootBucket {
    pub(crate) buckets: Vec<BucketTree>,
    pub(crate) faults: FaultLog,
    pub(crate) lost: Vec<LostRange>,
}

/// Rejects plain records, because the root bucket may contain only buckets.
struct OnlyBuckets;

impl Sink for OnlyBuckets {
    fn record(&mut self, _key: &[u8], _head: &[u8], _value_bytes: u64) -> Option<FaultKind> {
        Some(FaultKind::NotABucket)
    }
}

/// Checks the root bucket of the commit `meta`, and lists the buckets in it. A bucket whose header
/// is cut short is recorded as lost.
pub(crate) fn walk_root_bucket(context: &WalkContext<'_>, meta: &Meta) -> RootBucket {
    let mut walker = Walker::new(context, Mode::Verify);
    let root = Subtree {
        root: meta.root.root,
        from: None,
        to: None,
        path: Box::new([]),
        root_bucket_steps: 0,
    };
    // The root bucket has no name, and its order of 0 puts it before all others.
    walker.walk("", 0, &root, &mut OnlyBuckets);
    let mut root_bucket = RootBucket {
        lost: walker.lost_ranges,
        ..RootBucket::default()
    };
    root_bucket.faults.merge(walker.faults);
    for (index, nested) in walker.nested_buckets.into_iter().enumerate() {
        let (value, path) = (nested.value, nested.path);
        let name = format_key(/* bucket */ "", &nested.name);
        let order = u32::try_from(index).unwrap_or(u32::MAX).saturating_add(1);
        match BucketHeader::parse(&value) {
            Some(header) => root_bucket.buckets.push(BucketTree {
                inline_page: Vec::from(value.get(BucketHeader::BYTES..).unwrap_or_default()),
                root: header.root,
                raw_name: nested.name,
                name,
                order,
                path,
            }),
            None => {
                let page = path.last().map_or(0, |step| step.page);
                let kind = FaultKind::BucketTooShort {
                    bytes: value.len() as u64,
                };
                let fault = Fault::new(kind, Some(page), context.page_offset(page));
                root_bucket.faults.push(
                    fault.with_location(fault_location(&name, &path, None, None), vec![order]),
                );
                root_bucket.lost.push(LostRange {
                    bucket: name,
                    page,
                    from: None,
                    to: None,
                });
            }
        }
    }
    root_bucket
}

impl BucketTree {
    pub(crate) fn is_inline(&self) -> bool {
        self.root == 0
    }

    pub(crate) fn as_subtree(&self) -> Subtree {
        Subtree {
            root: self.root,
            from: None,
            to: None,
            path: self.path.as_slice().into(),
            root_bucket_steps: self.path.len(),
        }
    }

    /// Walks the whole bucket on this thread.
    pub(crate) fn walk(&self, walker: &mut Walker<'_, '_>, sink: &mut dyn Sink) -> SubtreeTally {
        if self.is_inline() {
            walker.walk_inline(self, sink)
        } else {
            walker.walk(&self.name, self.order, &self.as_subtree(), sink)
        }
    }

    /// Splits the bucket into subtrees, and also returns the totals of the pages above them. With one
    /// thread, the bucket stays whole, so that pages are visited in the same order as by etcd.
    pub(crate) fn split(
        &self,
        walker: &mut Walker<'_, '_>,
        threads: usize,
    ) -> (Vec<Subtree>, SubtreeTally) {
        let depth = match threads {
            0 | 1 => 0,
            _ => self.split_depth(walker.context),
        };
        walker.split_into_subtrees(self, depth)
    }

    /// Chooses the depth whose pages are the subtree roots. Descends until a level has enough pages, or
    /// the next level would use too much memory.
    pub(crate) fn split_depth(&self, context: &WalkContext<'_>) -> usize {
        let mut reader = ReadAheadBuffer::new(context.source);
        let mut level = vec![self.root];
        for depth in 0..MAX_SPLIT_DEPTH {
            if level.len() >= ENOUGH_SUBTREES {
                return depth;
            }
            let mut next_level = Vec::new();
            let mut key_bytes = 0;
            for &page in &level {
                let Some(children) = children(context, &mut reader, page) else {
                    // This level has a leaf or a damaged page.
                    return depth;
                };
                for element in children {
                    key_bytes += u64::from(element.key_bytes);
                    next_level.push(element.child);
                }
                if next_level.len() > MAX_SUBTREES || key_bytes > MAX_SUBTREE_KEY_BYTES {
                    return depth;
                }
            }
            let Some(&first_child) = next_level.first() else {
                return depth;
            };
            // Avoid subtrees of one leaf: the overhead of a subtree exceeds the cost of walking a leaf.
            let is_above_leaves = children(context, &mut reader, first_child).is_none();
            if is_above_leaves && level.len() >= ENOUGH_SUBTREES_ABOVE_LEAVES {
                return depth;
            }
            level = next_level;
        }
        MAX_SPLIT_DEPTH
    }
}

/// Returns `None` unless `page` is a readable branch page without overflow pages.
fn children(
    context: &WalkContext<'_>,
    reader: &mut ReadAheadBuffer<'_>,
    page: u64,
) -> Option<Vec<BranchElement>> {
    if page >= context.page_limit() {
        return None;
    }
    let bytes = usize::try_from(context.page_bytes).ok()?;
    let offset = context.page_offset(page);
    let header = PageHeader::parse(reader.read(offset, PAGE_HEADER_BYTES).ok()?)?;
    if header.kind() != PageKind::Branch || header.overflow != 0 {
        return None;
    }
    let page = reader.read(offset, bytes).ok()?;
    let elements = (0..header.count).map_while(|index| BranchElement::parse(page, index));
    Some(elements.collect())
}
