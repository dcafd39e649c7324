// SPDX-License-Identifier: Apache-2.0

//! Walks a bbolt subtree depth-first, checks each page, and passes the records to a [`Sink`].
//!
//! Damage does not end a walk. The walker records the fault and the key range that became
//! unreachable, and continues with the next page.
//! Throughout, `messages` are what etcd is predicted to log for a fault.

use std::io;

use super::branch::{MAX_BRANCH_BYTES, branch_keys};
use super::bucket::BucketTree;
use super::claim::{OpenPage, claim_page, reopen_page};
use super::context::{LostRange, WalkContext, fault_location};
use super::leaf::{
    DiscardSink, HEAD_BYTES, KeyRange, MAX_BUCKETS, MAX_BUFFERED_BYTES, MAX_KEY_BYTES, PIECE_BYTES,
    Sink, element_messages, order_fault, out_of_bounds, visit_leaf_records,
};
use super::subtree::{Subtree, SubtreeTally};
use super::truncated_page::truncated_page_messages;
use crate::Progress;
use crate::fault::{EtcdMessage, Fault, FaultKind, FaultLog, TreePathStep, panic_messages};
use crate::layout::{
    BranchElement, LeafElement, PAGE_HEADER_BYTES, PageHeader, PageKind, is_all_zeros,
    misplaced_element, packed_end, page_type_name,
};
use crate::read_ahead::ReadAheadBuffer;

/// A full tree of this depth would not fit on any disk.
const MAX_DEPTH: usize = 48;
/// Limits the recorded lost ranges. Their faults are still counted.
const MAX_LOST_RANGES: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Checks each page, marks it as visited, collects faults, and adds the keys and values to `tally.crc`.
    Verify,
    /// Reads records that an earlier walk has checked. `tally.crc` is then incomplete and must not be used.
    Reread,
}

pub(crate) struct Walker<'g, 'a> {
    pub(super) context: &'g WalkContext<'a>,
    reader: ReadAheadBuffer<'a>,
    mode: Mode,
    pub(crate) faults: FaultLog,
    pub(crate) lost_ranges: Vec<LostRange>,
    pub(crate) nested_buckets: Vec<NestedBucket>,
    bucket_name: String,
    bucket_order: u32,
    /// How many leading steps of a path lie in bbolt's root bucket, before the walked bucket's own pages.
    root_bucket_steps: usize,
    tally: SubtreeTally,
    split: Option<Split>,
}

pub(crate) struct NestedBucket {
    pub(crate) name: Vec<u8>,
    pub(crate) value: Vec<u8>,
    pub(crate) path: Vec<TreePathStep>,
}

/// Collects the subtrees whose roots are at `depth`, instead of walking them.
pub(crate) struct Split {
    pub(crate) depth: usize,
    pub(crate) subtrees: Vec<Subtree>,
}

/// A page and its place in the tree, at which its faults are reported.
struct PageSite<'k> {
    id: u64,
    range: KeyRange<'k>,
    path: &'k [TreePathStep],
}

impl<'g, 'a> Walker<'g, 'a> {
    pub(crate) fn new(context: &'g WalkContext<'a>, mode: Mode) -> Self {
        Self {
            context,
            reader: ReadAheadBuffer::new(context.source),
            mode,
            faults: FaultLog::default(),
            lost_ranges: Vec::new(),
            nested_buckets: Vec::new(),
            bucket_name: String::new(),
            bucket_order: 0,
            root_bucket_steps: 0,
            tally: SubtreeTally::default(),
            split: None,
        }
    }

    /// Walks the pages above `depth`, and returns the subtrees that start at `depth` without walking them.
    pub(crate) fn split_into_subtrees(
        &mut self,
        bucket: &BucketTree,
        depth: usize,
    ) -> (Vec<Subtree>, SubtreeTally) {
        self.split = Some(Split {
            depth,
            subtrees: Vec::new(),
        });
        let root = bucket.as_subtree();
        let tally = self.walk(&bucket.name, bucket.order, &root, &mut DiscardSink);
        let subtrees = self.split.take().map(|split| split.subtrees);
        (subtrees.unwrap_or_default(), tally)
    }

    /// Walks one subtree of the bucket `name`. `order` is the bucket's position, by which faults are sorted.
    pub(crate) fn walk(
        &mut self,
        name: &str,
        order: u32,
        subtree: &Subtree,
        sink: &mut dyn Sink,
    ) -> SubtreeTally {
        if self.bucket_name != name {
            name.clone_into(&mut self.bucket_name);
        }
        self.bucket_order = order;
        self.root_bucket_steps = subtree.root_bucket_steps;
        self.tally = SubtreeTally::default();
        let mut path = subtree.path.to_vec();
        let range = KeyRange {
            from: subtree.from.as_deref(),
            to: subtree.to.as_deref(),
        };
        self.walk_page(subtree.root, range, &mut path, /* depth */ 0, sink);
        let bytes = self.tally.pages().saturating_mul(self.context.page_bytes);
        (self.context.progress)(Progress::Bytes(bytes));
        self.tally
    }

    /// Walks page `id` and everything below it. `depth` counts from the subtree's root. During
    /// `split_into_subtrees`, a page at the split depth is only collected.
    fn walk_page(
        &mut self,
        id: u64,
        range: KeyRange<'_>,
        path: &mut Vec<TreePathStep>,
        depth: usize,
        sink: &mut dyn Sink,
    ) {
        if let Some(split) = &mut self.split
            && split.depth == depth
        {
            split.subtrees.push(Subtree {
                root: id,
                from: range.from.map(Box::from),
                to: range.to.map(Box::from),
                path: path.as_slice().into(),
                root_bucket_steps: self.root_bucket_steps,
            });
            return;
        }
        let site = &PageSite { id, range, path };
        let Some(open_page) = self.open(site) else {
            return;
        };
        self.tally.overflow_pages += (open_page.bytes / self.context.page_bytes).saturating_sub(1);
        if open_page.header.kind() == PageKind::Branch {
            self.tally.branch_pages += 1;
            self.walk_branch(id, open_page, range, path, depth, sink);
        } else {
            self.tally.leaf_pages += 1;
            let result = match open_page.bytes <= MAX_BUFFERED_BYTES {
                true => self.walk_leaf(site, open_page, sink),
                false => self.walk_large_leaf(site, open_page, sink),
            };
            if let Err(error) = result {
                self.report_unreadable(site, &error);
            }
        }
    }

    /// Opens a page and reports the faults of its header. Returns `None` if it cannot be walked.
    fn open(&mut self, site: &PageSite<'_>) -> Option<OpenPage> {
        let PageSite { id, range, path } = *site;
        if self.mode == Mode::Reread {
            return reopen_page(self.context, &mut self.reader, id);
        }
        let mut page_faults = Vec::new();
        let root_bucket_steps = self.root_bucket_steps;
        // The page ids from the bucket's root to this page, which bbolt prints in its messages.
        let stack = || -> Vec<u64> {
            let pages = path.iter().skip(root_bucket_steps).map(|step| step.page);
            pages.chain(std::iter::once(id)).collect()
        };
        let open_page = claim_page(self.context, &mut self.reader, id, &stack, &mut page_faults);
        for fault in page_faults {
            let messages = match fault.kind {
                FaultKind::BeyondFile { .. } if self.file_ends_within(id) => {
                    truncated_page_messages(self.context, id, range, &stack())
                }
                _ => fault.messages,
            };
            // The fault can be in an overflow page.
            let id = fault.page;
            self.report_fault(&PageSite { id, range, path }, fault.kind, messages, None);
        }
        if open_page.is_none() {
            self.mark_lost(site);
        }
        open_page
    }

    fn file_ends_within(&self, id: u64) -> bool {
        let context = self.context;
        id == context.file_pages && context.source.len() > context.page_offset(id)
    }

    /// Checks a branch's layout and key order, and walks each child, even one whose key is damaged.
    fn walk_branch(
        &mut self,
        id: u64,
        open_page: OpenPage,
        range: KeyRange<'_>,
        path: &mut Vec<TreePathStep>,
        depth: usize,
        sink: &mut dyn Sink,
    ) {
        let site = &PageSite { id, range, path };
        if depth >= MAX_DEPTH {
            return self.report_lost(site, FaultKind::TooDeep, Vec::new());
        }
        let open_page = OpenPage {
            bytes: open_page.bytes.min(MAX_BRANCH_BYTES),
            ..open_page
        };
        let read_bytes = usize::try_from(open_page.bytes).unwrap_or(0);
        let page = match self.reader.read(open_page.offset, read_bytes) {
            Ok(bytes) => bytes.to_vec(),
            Err(error) => return self.report_unreadable(site, &error),
        };
        let count = self.elements_that_fit(site, open_page, BranchElement::BYTES);
        if count == 0 {
            // Only old bbolt versions panic on a branch without children. Newer ones see an empty tree.
            let message = EtcdMessage::for_old_bbolt("index out of range [0] with length 0");
            self.report_lost(site, FaultKind::EmptyBranch, vec![message]);
        }
        let keys = branch_keys(&page, count);
        // Look for gaps and trailing data only if all keys are readable. The loop reports unreadable keys.
        if count > 0
            && keys.iter().all(Option::is_some)
            && let Some(index) = misplaced_element(&page, count)
        {
            let kind = FaultKind::PageLayout { index, count };
            self.report_element_fault(site, kind, Vec::new(), index);
        }
        let mut previous_key = None;
        for (index, &key) in (0..count).zip(&keys) {
            let Some(element) = BranchElement::parse(&page, index) else {
                break;
            };
            if self.mode == Mode::Verify {
                let fault = match key {
                    None => Some(FaultKind::ElementOutOfBounds {
                        index,
                        end: element.key_offset + u64::from(element.key_bytes),
                        page_bytes: open_page.bytes,
                    }),
                    Some(key) => order_fault(index, key, previous_key, range),
                };
                if let Some(kind) = fault {
                    let child = element.child;
                    let message = key.and_then(|key| {
                        panic_messages::key_order(&kind, PageKind::Branch, child, key)
                    });
                    let site = &PageSite { id, range, path };
                    self.report_fault(site, kind, Vec::from_iter(message), Some(index));
                }
            }
            previous_key = key.or(previous_key);
            // A child's range ends at the next key. The last child's range ends where this page's does.
            let next = keys.get(usize::from(index) + 1);
            let to = next.map_or(range.to, |next| *next);
            let child_range = KeyRange { from: key, to };
            path.push(TreePathStep {
                page: id,
                element: u32::from(index),
            });
            self.walk_page(element.child, child_range, path, depth + 1, sink);
            path.pop();
        }
    }

    /// Reads a leaf at once, passes its records to `sink`, and records its buckets and faults.
    fn walk_leaf(
        &mut self,
        site: &PageSite<'_>,
        open_page: OpenPage,
        sink: &mut dyn Sink,
    ) -> io::Result<()> {
        let PageSite { id, range, .. } = *site;
        let count = self.elements_that_fit(site, open_page, LeafElement::BYTES);
        let read_bytes = usize::try_from(open_page.bytes).unwrap_or(0);
        let page = self.reader.read(open_page.offset, read_bytes)?;
        let verify = self.mode == Mode::Verify;
        let findings = visit_leaf_records(id, page, count, range, verify, &mut self.tally, sink);
        for (index, name, value) in findings.buckets {
            if !self.add_nested_bucket(site, index, name, value) {
                break;
            }
        }
        for (index, kind, messages) in findings.faults {
            self.report_element_fault(site, kind, messages, index);
        }
        Ok(())
    }

    /// Records a nested bucket. Returns false if there are too many.
    fn add_nested_bucket(
        &mut self,
        site: &PageSite<'_>,
        index: u16,
        name: Vec<u8>,
        value: Vec<u8>,
    ) -> bool {
        if self.nested_buckets.len() >= MAX_BUCKETS {
            let kind = FaultKind::TooManyBuckets;
            self.report_element_fault(site, kind, Vec::new(), index);
            return false;
        }
        let step = TreePathStep {
            page: site.id,
            element: u32::from(index),
        };
        let path = site.path.iter().copied().chain([step]).collect();
        self.nested_buckets.push(NestedBucket { name, value, path });
        true
    }

    /// Walks an inline bucket, whose page is stored in the bucket's value.
    pub(crate) fn walk_inline(&mut self, bucket: &BucketTree, sink: &mut dyn Sink) -> SubtreeTally {
        let page = bucket.inline_page.as_slice();
        self.bucket_name.clone_from(&bucket.name);
        self.bucket_order = bucket.order;
        self.root_bucket_steps = bucket.path.len();
        self.tally = SubtreeTally::default();
        // An inline page has no id, so its faults are reported at the leaf that contains it.
        let id = bucket.path.last().map_or(0, |step| step.page);
        let site = &PageSite {
            id,
            range: KeyRange::default(),
            path: &bucket.path,
        };
        let mut report_broken = |why: String| {
            self.report_lost(site, FaultKind::InlineBucketBroken { why }, Vec::new());
        };
        let Some(header) = PageHeader::parse(page) else {
            report_broken("it ends within its page header".to_owned());
            return self.tally;
        };
        if header.kind() != PageKind::Leaf || header.overflow != 0 {
            let kind = page_type_name(header.flags);
            report_broken(format!("its page is of type {kind}, not leaf"));
            return self.tally;
        }
        let open_page = OpenPage {
            header,
            offset: self.context.page_offset(id),
            bytes: page.len() as u64,
        };
        let count = self.elements_that_fit(site, open_page, LeafElement::BYTES);
        // Verifying is harmless in `Mode::Reread`, where `report_element_fault` records nothing.
        let (range, verify) = (site.range, true);
        let findings = visit_leaf_records(id, page, count, range, verify, &mut self.tally, sink);
        for (index, kind, messages) in findings.faults {
            self.report_element_fault(site, kind, messages, index);
        }
        self.tally
    }

    /// The counterpart of `walk_leaf` for a leaf that is too large to hold in memory, and is read in pieces.
    fn walk_large_leaf(
        &mut self,
        site: &PageSite<'_>,
        open_page: OpenPage,
        sink: &mut dyn Sink,
    ) -> io::Result<()> {
        let PageSite { id, range, .. } = *site;
        let count = self.elements_that_fit(site, open_page, LeafElement::BYTES);
        let table_bytes = PAGE_HEADER_BYTES + usize::from(count) * LeafElement::BYTES;
        let table = self.reader.read(open_page.offset, table_bytes)?.to_vec();
        let mut bytes_left = open_page.bytes.saturating_sub(table_bytes as u64);
        let mut previous_key: Option<Vec<u8>> = None;
        for index in 0..count {
            let Some(element) = LeafElement::parse(&table, index) else {
                break;
            };
            let is_out_of_bounds = element.end_offset() > open_page.bytes
                || element.key_offset < table_bytes as u64
                || element.key_bytes > MAX_KEY_BYTES;
            if is_out_of_bounds {
                let kind = out_of_bounds(index, element, open_page.bytes);
                let messages = element_messages(&kind);
                self.report_element_fault(site, kind, messages, index);
                continue;
            }
            // Records that need more space than the page has must overlap.
            let Some(left) = bytes_left.checked_sub(element.record_bytes()) else {
                let kind = out_of_bounds(index, element, open_page.bytes);
                self.report_element_fault(site, kind, Vec::new(), index);
                continue;
            };
            bytes_left = left;
            let key_offset = open_page.offset + element.key_offset;
            let key_bytes = element.key_bytes as usize;
            let key = self.reader.read(key_offset, key_bytes)?.to_vec();
            if self.mode == Mode::Verify {
                if let Some(kind) = order_fault(index, &key, previous_key.as_deref(), range) {
                    let message = panic_messages::key_order(&kind, PageKind::Leaf, id, &key);
                    self.report_element_fault(site, kind, Vec::from_iter(message), index);
                }
                self.tally.crc = crc32c::crc32c_append(self.tally.crc, &key);
            }
            self.tally.records += 1;
            self.tally.key_bytes += u64::from(element.key_bytes);
            self.tally.value_bytes += u64::from(element.value_bytes);
            let value_offset = open_page.offset + element.value_offset();
            let value_bytes = element.value_bytes as usize;
            let head_bytes = HEAD_BYTES.min(value_bytes);
            let head = self.reader.read(value_offset, head_bytes)?;
            if element.is_bucket {
                let (name, head) = (key.clone(), head.to_vec());
                if self.mode == Mode::Verify && !self.add_nested_bucket(site, index, name, head) {
                    return Ok(());
                }
            } else {
                self.tally.crc = crc32c::crc32c_append(self.tally.crc, head);
                if let Some(kind) = sink.record(&key, head, value_bytes as u64) {
                    let messages = element_messages(&kind);
                    self.report_element_fault(site, kind, messages, index);
                }
                for start in (head_bytes..value_bytes).step_by(PIECE_BYTES) {
                    let piece_bytes = PIECE_BYTES.min(value_bytes - start);
                    let piece = self.reader.read(value_offset + start as u64, piece_bytes)?;
                    self.tally.crc = crc32c::crc32c_append(self.tally.crc, piece);
                    sink.continue_value(piece);
                }
                let hashed_bytes = self.tally.key_bytes + self.tally.value_bytes;
                sink.end_record(self.tally.crc, hashed_bytes);
            }
            previous_key = Some(key);
        }
        let index = match packed_end(&table, count) {
            Err(misplaced_index) => misplaced_index,
            // Only zeros may follow the records. Other data is reported at the index after the last element.
            Ok(end) if self.has_data_after(open_page, end) => count,
            Ok(_) => return Ok(()),
        };
        let kind = FaultKind::PageLayout { index, count };
        self.report_element_fault(site, kind, Vec::new(), index);
        Ok(())
    }

    fn has_data_after(&mut self, page: OpenPage, end: u64) -> bool {
        let Some(bytes_left) = page.bytes.checked_sub(end) else {
            return false;
        };
        let read_bytes = bytes_left.min(MAX_BUFFERED_BYTES) as usize;
        let padding = self.reader.read(page.offset + end, read_bytes);
        padding.is_ok_and(|padding| !is_all_zeros(padding))
    }

    /// Returns how many of the header's elements fit in the page, and reports any excess.
    fn elements_that_fit(
        &mut self,
        site: &PageSite<'_>,
        page: OpenPage,
        element_bytes: usize,
    ) -> u16 {
        let capacity = page.bytes.saturating_sub(PAGE_HEADER_BYTES as u64) / element_bytes as u64;
        let count = page.header.count;
        let fits = u16::try_from(capacity).unwrap_or(u16::MAX).min(count);
        if fits < count {
            let kind = FaultKind::ElementsOutOfPage { count, fits };
            let messages = EtcdMessage::any_of(&["unexpected fault address", "out of range"]);
            self.report_fault(site, kind, messages, None);
        }
        fits
    }

    /// Reports a fault of element `index`. A misplaced element also marks the page's keys as lost.
    fn report_element_fault(
        &mut self,
        site: &PageSite<'_>,
        kind: FaultKind,
        messages: Vec<EtcdMessage>,
        index: u16,
    ) {
        if let FaultKind::ElementOutOfBounds { .. } | FaultKind::PageLayout { .. } = kind {
            self.mark_lost(site);
        }
        self.report_fault(site, kind, messages, Some(index));
    }

    fn report_unreadable(&mut self, site: &PageSite<'_>, error: &io::Error) {
        let (error, messages) = (error.to_string(), EtcdMessage::beyond_file());
        self.report_lost(site, FaultKind::Unreadable { error }, messages);
    }

    /// Reports a fault that makes all keys of the page unreachable.
    fn report_lost(&mut self, site: &PageSite<'_>, kind: FaultKind, messages: Vec<EtcdMessage>) {
        self.report_fault(site, kind, messages, None);
        self.mark_lost(site);
    }

    fn mark_lost(&mut self, site: &PageSite<'_>) {
        let (page, range) = (site.id, site.range);
        // Record a page only once, even if many of its elements are damaged.
        let is_reported = self.lost_ranges.last().is_some_and(|lost| {
            let lost_range = (lost.from.as_deref(), lost.to.as_deref());
            lost.page == page
                && lost.bucket == self.bucket_name
                && lost_range == (range.from, range.to)
        });
        if self.mode == Mode::Verify && !is_reported && self.lost_ranges.len() < MAX_LOST_RANGES {
            self.lost_ranges.push(LostRange {
                bucket: self.bucket_name.clone(),
                page,
                from: range.from.map(Box::from),
                to: range.to.map(Box::from),
            });
        }
    }

    /// Records a fault. Does nothing in `Mode::Reread`, because the first walk has already recorded it.
    fn report_fault(
        &mut self,
        site: &PageSite<'_>,
        kind: FaultKind,
        messages: Vec<EtcdMessage>,
        element: Option<u16>,
    ) {
        if self.mode != Mode::Verify {
            return;
        }
        if self.faults.is_full() {
            self.faults.count_only(&kind);
            return;
        }
        let PageSite { id, range, path } = *site;
        // This sort key puts the faults in the order in which etcd's own walk would reach them.
        let mut sort_key = vec![self.bucket_order];
        let steps_in_bucket = path.iter().skip(self.root_bucket_steps);
        sort_key.extend(steps_in_bucket.map(|step| step.element));
        sort_key.extend(element.map(u32::from));
        let location = fault_location(&self.bucket_name, path, range.from, range.to);
        let fault = Fault::new(kind, Some(id), self.context.page_offset(id));
        let fault = fault.with_location(location, sort_key);
        self.faults.push(fault.with_messages(messages));
    }
}
