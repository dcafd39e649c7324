// SPDX-License-Identifier: Apache-2.0

//! Walks a bbolt subtree depth-first, checks each page, and passes the records to a [`Sink`].
//!
//! Damage does not end a walk. The walker records the fault and the key range that became
//! unreachable, and continues with the next page.

use super::branch::{MAX_BRANCH_BYTES, branch_keys};
use super::claim::{OpenPage, PageFault, claim_page, reopen_page};
use super::context::{LostRange, WalkContext, fault_location};
use super::leaf::{
    DiscardSink, HEAD_BYTES, MAX_BUCKETS, MAX_BUFFERED_BYTES, MAX_KEY_BYTES, PIECE_BYTES, Sink,
    element_messages, order_fault, out_of_bounds, visit_leaf_records,
};
use super::truncated_page::truncated_page_messages;
use super::unit::{Unit, UnitTally};
use crate::Progress;
use crate::fault::{EtcdMessage, Fault, FaultKind, FaultLog, TreePathStep, panic_messages};
use crate::layout::{
    BranchElement, LeafElement, PAGE_HEADER_BYTES, PageHeader, PageKind, is_all_zeros,
    misplaced_element, packed_end, page_type_name,
};
use crate::window::ReadAheadBuffer;

/// A full tree of this depth would not fit on any disk.
const MAX_DEPTH: usize = 48;
/// Limits the recorded lost ranges. Their faults are still counted.
const MAX_LOST_RANGES: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Checks each page, marks it as visited and collects faults.
    Verify,
    /// Reads records that an earlier walk has checked.
    Reread,
}

/// Walks subtrees on one thread.
pub(crate) struct Walker<'g, 'a> {
    context: &'g WalkContext<'a>,
    window: ReadAheadBuffer<'a>,
    mode: Mode,
    pub(crate) faults: FaultLog,
    pub(crate) lost_ranges: Vec<LostRange>,
    /// The name, value and path of each bucket within the walked bucket.
    pub(crate) nested_buckets: Vec<(Vec<u8>, Vec<u8>, Vec<TreePathStep>)>,
    bucket: String,
    bucket_order: u32,
    /// The number of leading steps of the current path that are in the root bucket.
    root_steps: usize,
    tally: UnitTally,
    split: Option<Split>,
}

/// Collects the pages at `depth` as units instead of walking them.
pub(crate) struct Split {
    pub(crate) depth: usize,
    pub(crate) units: Vec<Unit>,
}

/// The key range that a parent assigns to a page.
#[derive(Clone, Copy)]
struct KeyRange<'k> {
    from: Option<&'k [u8]>,
    to: Option<&'k [u8]>,
}

impl<'g, 'a> Walker<'g, 'a> {
    pub(crate) fn new(context: &'g WalkContext<'a>, mode: Mode) -> Self {
        Self {
            context,
            window: ReadAheadBuffer::new(context.source),
            mode,
            faults: FaultLog::default(),
            lost_ranges: Vec::new(),
            nested_buckets: Vec::new(),
            bucket: String::new(),
            bucket_order: 0,
            root_steps: 0,
            tally: UnitTally::default(),
            split: None,
        }
    }

    /// Walks the pages above `depth`, and returns those at `depth` as units.
    pub(crate) fn split_into_units(
        &mut self,
        name: &str,
        order: u32,
        root: &Unit,
        depth: usize,
    ) -> (Vec<Unit>, UnitTally) {
        self.split = Some(Split {
            depth,
            units: Vec::new(),
        });
        let tally = self.walk(name, order, root, &mut DiscardSink);
        (
            self.split
                .take()
                .map(|split| split.units)
                .unwrap_or_default(),
            tally,
        )
    }

    /// Walks one unit of the bucket with this name and [`order`](super::BucketTree::order).
    pub(crate) fn walk(
        &mut self,
        name: &str,
        order: u32,
        unit: &Unit,
        sink: &mut dyn Sink,
    ) -> UnitTally {
        if self.bucket != name {
            name.clone_into(&mut self.bucket);
        }
        self.bucket_order = order;
        self.root_steps = unit.root_steps;
        self.tally = UnitTally::default();
        let mut path = unit.path.to_vec();
        let range = KeyRange {
            from: unit.from.as_deref(),
            to: unit.to.as_deref(),
        };
        self.walk_page(unit.page, range, &mut path, 0, sink);
        let bytes = self.tally.pages().saturating_mul(self.context.page_bytes);
        (self.context.progress)(Progress::Bytes(bytes));
        self.tally
    }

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
            split.units.push(Unit {
                page: id,
                from: range.from.map(Box::from),
                to: range.to.map(Box::from),
                path: path.as_slice().into(),
                root_steps: self.root_steps,
            });
            return;
        }
        let Some(open_page) = self.open(id, range, path) else {
            return;
        };
        self.tally.depth = self.tally.depth.max(depth as u64);
        self.tally.overflow_pages += (open_page.bytes / self.context.page_bytes).saturating_sub(1);
        if open_page.header.kind() == PageKind::Branch {
            self.tally.branch_pages += 1;
            self.walk_branch(id, open_page, range, path, depth, sink);
        } else {
            self.tally.leaf_pages += 1;
            if open_page.bytes <= MAX_BUFFERED_BYTES {
                self.walk_leaf(id, open_page, range, path, sink);
            } else {
                self.walk_large_leaf(id, open_page, range, path, sink);
            }
        }
    }

    /// Opens a page and reports the faults of its header.
    fn open(&mut self, id: u64, range: KeyRange<'_>, path: &[TreePathStep]) -> Option<OpenPage> {
        if self.mode == Mode::Reread {
            return reopen_page(self.context, &mut self.window, id);
        }
        let mut page_faults = Vec::new();
        let root_steps = self.root_steps;
        let stack = || -> Vec<u64> {
            let pages = path.iter().skip(root_steps).map(|step| step.page);
            pages.chain(std::iter::once(id)).collect()
        };
        let open_page = claim_page(self.context, &mut self.window, id, &stack, &mut page_faults);
        for PageFault {
            kind,
            page,
            mut messages,
        } in page_faults
        {
            if self.is_truncated(id) && matches!(kind, FaultKind::BeyondFile { .. }) {
                messages =
                    truncated_page_messages(self.context, id, (range.from, range.to), &stack());
            }
            self.report_fault(kind, page, messages, range, path, None);
        }
        if open_page.is_none() {
            self.mark_lost(id, range);
        }
        open_page
    }

    /// Whether the file ends within this page.
    fn is_truncated(&self, id: u64) -> bool {
        let context = self.context;
        id == context.file_pages && context.source.len() > context.page_offset(id)
    }

    fn walk_branch(
        &mut self,
        id: u64,
        open_page: OpenPage,
        range: KeyRange<'_>,
        path: &mut Vec<TreePathStep>,
        depth: usize,
        sink: &mut dyn Sink,
    ) {
        if depth >= MAX_DEPTH {
            self.report_fault(FaultKind::TooDeep, id, Vec::new(), range, path, None);
            self.mark_lost(id, range);
            return;
        }
        let open_page = OpenPage {
            bytes: open_page.bytes.min(MAX_BRANCH_BYTES),
            ..open_page
        };
        let read_bytes = usize::try_from(open_page.bytes).unwrap_or(0);
        let page = match self.window.read(open_page.offset, read_bytes) {
            Ok(bytes) => bytes.to_vec(),
            Err(error) => return self.report_unreadable(id, &error, range, path),
        };
        let element_count =
            self.elements_that_fit(id, open_page, BranchElement::BYTES, range, path);
        if element_count == 0 {
            // Newer bbolt versions treat this as an empty tree.
            let messages = vec![EtcdMessage::for_old_bbolt(
                "index out of range [0] with length 0",
            )];
            self.report_fault(FaultKind::EmptyBranch, id, messages, range, path, None);
            self.mark_lost(id, range);
        }
        let keys = branch_keys(&page, element_count);
        if element_count > 0
            && keys.iter().all(Option::is_some)
            && let Some(index) = misplaced_element(&page, element_count)
        {
            let kind = FaultKind::PageLayout {
                index,
                count: element_count,
            };
            self.report_element_fault(kind, Vec::new(), id, range, path, index);
        }
        let mut previous = None;
        for (index, &key) in (0..element_count).zip(&keys) {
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
                    Some(key) => order_fault(index, key, previous, range.from, range.to),
                };
                if let Some(kind) = fault {
                    let child = element.child;
                    let messages = key.and_then(|key| {
                        panic_messages::key_order(&kind, PageKind::Branch, child, key)
                    });
                    self.report_fault(
                        kind,
                        id,
                        messages.into_iter().collect(),
                        range,
                        path,
                        Some(index),
                    );
                }
            }
            previous = key.or(previous);
            // A child's range ends at the next key. That of the last child ends with this page's range.
            let next = keys.get(usize::from(index) + 1);
            path.push(TreePathStep {
                page: id,
                element: u32::from(index),
            });
            self.walk_page(
                element.child,
                KeyRange {
                    from: key,
                    to: next.map_or(range.to, |next| *next),
                },
                path,
                depth + 1,
                sink,
            );
            path.pop();
        }
    }

    fn walk_leaf(
        &mut self,
        id: u64,
        open_page: OpenPage,
        range: KeyRange<'_>,
        path: &[TreePathStep],
        sink: &mut dyn Sink,
    ) {
        let element_count = self.elements_that_fit(id, open_page, LeafElement::BYTES, range, path);
        let read_bytes = usize::try_from(open_page.bytes).unwrap_or(0);
        let page = match self.window.read(open_page.offset, read_bytes) {
            Ok(page) => page,
            Err(error) => return self.report_unreadable(id, &error, range, path),
        };
        let verify = self.mode == Mode::Verify;
        let findings = visit_leaf_records(
            (id, page),
            element_count,
            (range.from, range.to),
            verify,
            &mut self.tally,
            sink,
        );
        for (index, name, value) in findings.buckets {
            if !self.add_nested_bucket((name, value), id, range, path, index) {
                break;
            }
        }
        for (index, kind, messages) in findings.faults {
            self.report_element_fault(kind, messages, id, range, path, index);
        }
    }

    /// Records a nested bucket. Returns false if there are too many.
    fn add_nested_bucket(
        &mut self,
        (name, value): (Vec<u8>, Vec<u8>),
        id: u64,
        range: KeyRange<'_>,
        path: &[TreePathStep],
        index: u16,
    ) -> bool {
        if self.nested_buckets.len() >= MAX_BUCKETS {
            let kind = FaultKind::TooManyBuckets;
            self.report_element_fault(kind, Vec::new(), id, range, path, index);
            return false;
        }
        let step = TreePathStep {
            page: id,
            element: u32::from(index),
        };
        let bucket_path = path.iter().copied().chain(std::iter::once(step)).collect();
        self.nested_buckets.push((name, value, bucket_path));
        true
    }

    /// Walks an inline bucket, whose page is stored in the bucket's value.
    pub(crate) fn walk_inline(
        &mut self,
        name: &str,
        order: u32,
        bucket_path: &[TreePathStep],
        page: &[u8],
        sink: &mut dyn Sink,
    ) -> UnitTally {
        name.clone_into(&mut self.bucket);
        self.bucket_order = order;
        self.root_steps = bucket_path.len();
        self.tally = UnitTally::default();
        let id = bucket_path.last().map_or(0, |step| step.page);
        let unbounded = KeyRange {
            from: None,
            to: None,
        };
        let mut report_broken = |why: &str| {
            let kind = FaultKind::InlineBucketBroken {
                why: why.to_owned(),
            };
            self.report_fault(kind, id, Vec::new(), unbounded, bucket_path, None);
            self.mark_lost(id, unbounded);
        };
        let Some(header) = PageHeader::parse(page) else {
            report_broken("it ends within its page header");
            return self.tally;
        };
        if header.kind() != PageKind::Leaf || header.overflow != 0 {
            report_broken(&format!(
                "its page is of type {}, not leaf",
                page_type_name(header.flags)
            ));
            return self.tally;
        }
        let open_page = OpenPage {
            header,
            offset: self.context.page_offset(id),
            bytes: page.len() as u64,
        };
        let element_count =
            self.elements_that_fit(id, open_page, LeafElement::BYTES, unbounded, bucket_path);
        let findings = visit_leaf_records(
            (id, page),
            element_count,
            (None, None),
            /* verify */ true,
            &mut self.tally,
            sink,
        );
        for (index, kind, messages) in findings.faults {
            self.report_element_fault(kind, messages, id, unbounded, bucket_path, index);
        }
        self.tally
    }

    /// Walks a leaf in pieces, because it is too large to hold in memory.
    fn walk_large_leaf(
        &mut self,
        id: u64,
        open_page: OpenPage,
        range: KeyRange<'_>,
        path: &[TreePathStep],
        sink: &mut dyn Sink,
    ) {
        let element_count = self.elements_that_fit(id, open_page, LeafElement::BYTES, range, path);
        let table_bytes = PAGE_HEADER_BYTES + usize::from(element_count) * LeafElement::BYTES;
        let table = match self.window.read(open_page.offset, table_bytes) {
            Ok(bytes) => bytes.to_vec(),
            Err(error) => return self.report_unreadable(id, &error, range, path),
        };
        let mut unclaimed_bytes = open_page.bytes.saturating_sub(table_bytes as u64);
        let mut previous: Option<Vec<u8>> = None;
        for index in 0..element_count {
            let Some(element) = LeafElement::parse(&table, index) else {
                break;
            };
            let outside = element.end_offset() > open_page.bytes
                || element.key_offset < table_bytes as u64
                || element.key_bytes > MAX_KEY_BYTES;
            if outside {
                let kind = out_of_bounds(index, element, open_page.bytes);
                self.report_element_fault(
                    kind.clone(),
                    element_messages(&kind),
                    id,
                    range,
                    path,
                    index,
                );
                continue;
            }
            // Records that need more space than the page has must overlap.
            let Some(left) = unclaimed_bytes.checked_sub(element.record_bytes()) else {
                let kind = out_of_bounds(index, element, open_page.bytes);
                self.report_element_fault(kind, Vec::new(), id, range, path, index);
                continue;
            };
            unclaimed_bytes = left;
            let key_offset = open_page.offset + element.key_offset;
            let key = match self.window.read(key_offset, element.key_bytes as usize) {
                Ok(bytes) => bytes.to_vec(),
                Err(error) => return self.report_unreadable(id, &error, range, path),
            };
            if self.mode == Mode::Verify {
                let fault = order_fault(index, &key, previous.as_deref(), range.from, range.to);
                if let Some(kind) = fault {
                    let messages = panic_messages::key_order(&kind, PageKind::Leaf, id, &key);
                    let messages = messages.into_iter().collect();
                    self.report_element_fault(kind, messages, id, range, path, index);
                }
                self.tally.crc = crc32c::crc32c_append(self.tally.crc, &key);
            }
            self.tally.records += 1;
            self.tally.key_bytes += u64::from(element.key_bytes);
            self.tally.value_bytes += u64::from(element.value_bytes);
            let mut piece_offset = open_page.offset + element.value_offset();
            let mut left = element.value_bytes as usize;
            let mut piece_bytes = HEAD_BYTES.min(left);
            if element.is_bucket {
                let head = match self.window.read(piece_offset, piece_bytes) {
                    Ok(head) => head.to_vec(),
                    Err(error) => return self.report_unreadable(id, &error, range, path),
                };
                let nested_bucket = (key.clone(), head);
                if self.mode == Mode::Verify
                    && !self.add_nested_bucket(nested_bucket, id, range, path, index)
                {
                    return;
                }
                previous = Some(key);
                continue;
            }
            let mut is_head = true;
            while is_head || left > 0 {
                let piece = match self.window.read(piece_offset, piece_bytes) {
                    Ok(piece) => piece,
                    Err(error) => return self.report_unreadable(id, &error, range, path),
                };
                self.tally.crc = crc32c::crc32c_append(self.tally.crc, piece);
                let mut fault = None;
                if is_head {
                    fault = sink.record(&key, piece, u64::from(element.value_bytes));
                } else {
                    sink.continue_value(piece);
                }
                if let Some(kind) = fault {
                    let messages = element_messages(&kind);
                    self.report_element_fault(kind, messages, id, range, path, index);
                }
                is_head = false;
                piece_offset += piece_bytes as u64;
                left -= piece_bytes;
                piece_bytes = PIECE_BYTES.min(left);
            }
            sink.end_record(
                self.tally.crc,
                self.tally.key_bytes + self.tally.value_bytes,
            );
            previous = Some(key);
        }
        // `packed_end` fails with the index of a misplaced element. Otherwise only zeros may follow the last
        // record, and any other data is reported at the index after the last element.
        let misplaced = packed_end(&table, element_count).map_or_else(Some, |end| {
            let bytes = open_page.bytes.checked_sub(end)?.min(MAX_BUFFERED_BYTES) as usize;
            let padding = self.window.read(open_page.offset + end, bytes).ok()?;
            (!is_all_zeros(padding)).then_some(element_count)
        });
        if let Some(index) = misplaced {
            let kind = FaultKind::PageLayout {
                index,
                count: element_count,
            };
            self.report_element_fault(kind, Vec::new(), id, range, path, index);
        }
    }

    /// Returns how many of the header's elements fit in the page, and reports any excess.
    fn elements_that_fit(
        &mut self,
        id: u64,
        open_page: OpenPage,
        element_bytes: usize,
        range: KeyRange<'_>,
        path: &[TreePathStep],
    ) -> u16 {
        let capacity =
            open_page.bytes.saturating_sub(PAGE_HEADER_BYTES as u64) / element_bytes as u64;
        let count = open_page.header.count;
        let fits = u16::try_from(capacity).unwrap_or(u16::MAX).min(count);
        if fits < count {
            self.report_fault(
                FaultKind::ElementsOutOfPage { count, fits },
                id,
                EtcdMessage::any_of(&["unexpected fault address", "out of range"]),
                range,
                path,
                None,
            );
        }
        fits
    }

    fn report_element_fault(
        &mut self,
        kind: FaultKind,
        messages: Vec<EtcdMessage>,
        id: u64,
        range: KeyRange<'_>,
        path: &[TreePathStep],
        index: u16,
    ) {
        if matches!(
            kind,
            FaultKind::ElementOutOfBounds { .. } | FaultKind::PageLayout { .. }
        ) {
            self.mark_lost(id, range);
        }
        self.report_fault(kind, id, messages, range, path, Some(index));
    }

    fn report_unreadable(
        &mut self,
        id: u64,
        error: &std::io::Error,
        range: KeyRange<'_>,
        path: &[TreePathStep],
    ) {
        let kind = FaultKind::Unreadable {
            error: error.to_string(),
        };
        self.report_fault(kind, id, EtcdMessage::beyond_file(), range, path, None);
        self.mark_lost(id, range);
    }

    fn mark_lost(&mut self, page: u64, range: KeyRange<'_>) {
        // Record a page only once, even if many of its elements are damaged.
        let is_reported = self.lost_ranges.last().is_some_and(|lost| {
            let lost_range = (lost.from.as_deref(), lost.to.as_deref());
            lost.page == page && lost.bucket == self.bucket && lost_range == (range.from, range.to)
        });
        if self.mode == Mode::Verify && !is_reported && self.lost_ranges.len() < MAX_LOST_RANGES {
            self.lost_ranges.push(LostRange {
                bucket: self.bucket.clone(),
                page,
                from: range.from.map(Box::from),
                to: range.to.map(Box::from),
            });
        }
    }

    fn report_fault(
        &mut self,
        kind: FaultKind,
        page: u64,
        messages: Vec<EtcdMessage>,
        range: KeyRange<'_>,
        path: &[TreePathStep],
        element: Option<u16>,
    ) {
        if self.mode != Mode::Verify {
            return;
        }
        if self.faults.is_full() {
            self.faults.count(&kind);
            return;
        }
        // This sort key puts the faults in the order in which etcd's own walk would reach them.
        let mut order = vec![self.bucket_order];
        order.extend(path.iter().skip(self.root_steps).map(|step| step.element));
        order.extend(element.map(u32::from));
        let place = fault_location(&self.bucket, path, range.from, range.to);
        let fault = Fault::new(kind, Some(page), self.context.page_offset(page));
        self.faults
            .push(fault.with_location(place, order).with_messages(messages));
    }
}
