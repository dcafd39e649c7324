// SPDX-License-Identifier: Apache-2.0

//! Reads every page of a database, without trusting any yet. It collects *nodes*, which are branches and
//! leaves of the bucket `key`, their records, and *bucket lists*, which are versions of bbolt's root bucket.
//! It also finds records that have lost their leaf, and repairs duplicate child pointers. A record's `flaw`
//! is the strongest sign that it is damaged, up to `Flaw::Certain`.

use std::ops::Range;

use etcd_files::format::{
    BranchElement, BucketHeader, KeyValue, LeafElement, PAGE_HEADER_BYTES, PageHeader, PageKind,
    ReadAheadBuffer, Revision, is_all_zeros, misplaced_element, packed_end,
};
use etcd_files::{CheckPhase, Progress, Source as _};
use prost::encoding::encoded_len_varint;

use crate::ProgressCallback;
use crate::bolt::BoltFile;
use crate::error::SalvageError;
use crate::fragments::Fragment;
use crate::keys::{ContentDigest, KeyInterner};
use crate::memory::{MemoryBudget, RECORD_BYTES};
use crate::overflow::{Flaw, detect_flaw, ends_leaf, matching_header};
use crate::pages::{
    Leaf, Node, Pages, Record, is_before, next_child_start, parse_plausible_revision,
};

/// Limits the scan, because a sparse file can claim any size. No real etcd database has more pages.
const MAX_PAGES: u64 = 1 << 26;
/// Limits the size of a page with its overflow pages, because a damaged header can claim any size.
const MAX_NODE_BYTES: usize = 128 << 20;
const PROGRESS_PAGES: u64 = 4096;
/// Limits the repairs of child pointers, because each one searches all pages.
const MAX_REPAIRS: usize = 16;

struct Scan<'a> {
    pages: Pages,
    page_bytes: usize,
    database: u16,
    keys: &'a mut KeyInterner,
    memory: &'a mut MemoryBudget,
    /// Limits the reads of nodes that overlap another, because every page could claim the whole file.
    overlap_bytes_left: u64,
}

/// Scans all pages. `database` is the position of the file among the inputs.
pub(crate) fn scan_pages(
    bolt: &BoltFile,
    database: u16,
    keys: &mut KeyInterner,
    memory: &mut MemoryBudget,
    progress: ProgressCallback<'_>,
) -> Result<Pages, SalvageError> {
    let file_bytes = bolt.source.len();
    progress(Progress::PhaseStarted {
        phase: CheckPhase::AllPages,
        bytes: file_bytes,
    });
    let mut scan = Scan {
        pages: Pages::default(),
        page_bytes: bolt.page_bytes as usize,
        database,
        keys,
        memory,
        overlap_bytes_left: file_bytes,
    };
    let mut reader = ReadAheadBuffer::new(&bolt.source);
    let mut overlap_reader = ReadAheadBuffer::new(&bolt.source);
    // A *run* is the content of the pages since the last header, and `claimed_bytes` is the size that the
    // header states. Pages 0 and 1 are the meta pages.
    let (mut run, mut run_first_page, mut claimed_bytes) = (Vec::new(), 2, 0);
    for page in 2..file_bytes.div_ceil(bolt.page_bytes).min(MAX_PAGES) {
        if page % PROGRESS_PAGES == 0 {
            progress(Progress::Bytes(PROGRESS_PAGES * bolt.page_bytes));
        }
        let offset = page * bolt.page_bytes;
        let length = bolt.page_bytes.min(file_bytes - offset);
        let bytes = reader.read(offset, length as usize).unwrap_or_default();
        let header = matching_header(bytes, page);
        let is_unused = run.len() >= claimed_bytes && is_all_zeros(bytes);
        // A run ends at the next header, an unreadable page, an unused page or the size limit.
        if header.is_some() || bytes.is_empty() || is_unused || run.len() >= MAX_NODE_BYTES {
            scan.read_page_run(run_first_page, &run, claimed_bytes, &mut overlap_reader)?;
            run.clear();
            let pages = header.map_or(0, |header| u64::from(header.overflow) + 1);
            claimed_bytes = (pages * bolt.page_bytes).min(MAX_NODE_BYTES as u64) as usize;
        }
        if run.is_empty() {
            run_first_page = page;
        }
        if !is_unused {
            run.extend_from_slice(bytes);
        }
    }
    scan.read_page_run(run_first_page, &run, claimed_bytes, &mut overlap_reader)?;
    scan.pages.records.shrink_to_fit();
    repair_pointers(&mut scan.pages);
    Ok(scan.pages)
}

impl Scan<'_> {
    /// Reads the node whose header claims `claimed_bytes`. Then searches the rest of `run` for
    /// fragments, which are records that have lost their leaf.
    fn read_page_run(
        &mut self,
        page: u64,
        run: &[u8],
        claimed_bytes: usize,
        overlap_reader: &mut ReadAheadBuffer<'_>,
    ) -> Result<(), SalvageError> {
        let first_record = self.pages.records.len();
        let file_offset = page * self.page_bytes as u64;
        let mut node = run.get(..claimed_bytes);
        // If another header cut the run short, read the node's full size from the file.
        if node.is_none() && self.overlap_bytes_left >= claimed_bytes as u64 {
            self.overlap_bytes_left -= claimed_bytes as u64;
            node = overlap_reader.read(file_offset, claimed_bytes).ok();
        }
        self.read_node(page, node.unwrap_or(run));
        let records = &self.pages.records[first_record..];
        self.memory
            .reserve(records.len() * RECORD_BYTES, self.keys)?;
        // Search from the page after the last record that may be intact.
        let last = records.iter().rfind(|record| record.flaw < Flaw::Certain);
        let end = last.map_or(0, |last| last.offset + u64::from(last.bytes) - file_offset);
        let mut search_from = (end as usize).next_multiple_of(self.page_bytes);
        while let Some(fragment) = Fragment::find_whole(run, search_from, self.page_bytes) {
            search_from = fragment.record.end;
            let record = self.read_record(run, file_offset, fragment.revision, fragment.record);
            self.pages
                .fragments
                .extend(record.filter(|record| record.flaw < Flaw::Certain));
            self.memory.reserve(RECORD_BYTES, self.keys)?;
        }
        Ok(())
    }

    /// Adds the node or bucket list at `page`. This method and the next three return `Option<()>` only so
    /// that `?` can skip an invalid page.
    fn read_node(&mut self, page: u64, bytes: &[u8]) -> Option<()> {
        let header = PageHeader::parse(bytes)?;
        let first = LeafElement::parse(bytes, 0)?;
        let first_revision = || first.key(bytes).and_then(parse_plausible_revision);
        match header.kind() {
            PageKind::Branch => self.read_branch(page, bytes),
            // A key that is a revision shows a leaf of the bucket `key`, whatever its bucket flag says.
            PageKind::Leaf if first.is_bucket && first_revision().is_none() => {
                self.read_bucket_list(page, header.count, bytes)
            }
            PageKind::Leaf => self.read_leaf(page, /* offset_in_page */ 0, bytes),
            _ => None,
        }
    }

    /// Adds a branch as a node if its layout is valid and its keys are ascending revisions, or as a possible
    /// bucket list if its first key is `alarm`.
    fn read_branch(&mut self, page: u64, bytes: &[u8]) -> Option<()> {
        let first = BranchElement::parse(bytes, 0)?;
        // `alarm` sorts first among etcd's buckets, so this branch can be the root of a bucket list.
        if first.key(bytes)? == b"alarm" {
            self.pages.bucket_lists.push(page);
        }
        let count = verified_count(bytes, first.key_offset)?;
        let children = (0..count).map(|index| {
            let element = BranchElement::parse(bytes, index)?;
            let revision = parse_plausible_revision(element.key(bytes)?)?;
            Some((revision, element.child))
        });
        let children: Vec<_> = children.collect::<Option<_>>()?;
        if misplaced_element(bytes.get(..self.page_bytes)?, count).is_none()
            && children.is_sorted_by(|(a, _), (b, _)| is_before(*a, *b))
        {
            self.pages.nodes.insert(page, Node::Branch(children));
        }
        Some(())
    }

    /// Records a leaf of a bucket list, and reads etcd's `key` bucket if it is stored inline there.
    fn read_bucket_list(&mut self, page: u64, count: u16, bytes: &[u8]) -> Option<()> {
        self.pages.bucket_lists.push(page);
        let mut elements = (0..count).map_while(|index| LeafElement::parse(bytes, index));
        let element = elements.find(|element| element.key(bytes) == Some(b"key"))?;
        let value = element.record(bytes)?.get(element.key_bytes as usize..)?;
        if BucketHeader::parse(value)?.root != 0 {
            return Some(());
        }
        // With the root page 0, the bucket is stored inline. It is recorded under the list's page number.
        let offset_in_page = element.value_offset() + BucketHeader::BYTES as u64;
        self.read_leaf(page, offset_in_page, value.get(BucketHeader::BYTES..)?)
    }

    /// Reads the leaf in `bytes`, which begin at `offset_in_page`. The element table locates each
    /// record, so the records after a lost overflow page still belong to the leaf.
    fn read_leaf(&mut self, page: u64, offset_in_page: u64, bytes: &[u8]) -> Option<()> {
        let header_count = PageHeader::parse(bytes)?.count;
        let count =
            verified_count(bytes, LeafElement::parse(bytes, 0)?.key_offset).unwrap_or(header_count);
        let file_offset = page * self.page_bytes as u64 + offset_in_page;
        let first_record = self.pages.records.len();
        let mut previous_end = 0;
        // The index of the element after the last readable one.
        let mut expected_index = 0;
        for index in 0..count {
            let Some(element) = LeafElement::parse(bytes, index) else {
                break;
            };
            let Some(revision) = element.key(bytes).and_then(parse_plausible_revision) else {
                continue;
            };
            let previous = self.pages.records[first_record..].last();
            let is_in_order = previous.is_none_or(|it| is_before(it.revision, revision));
            if !is_in_order || element.key_offset < previous_end {
                continue;
            }
            previous_end = element.end_offset();
            if let Ok(start) = usize::try_from(element.value_offset())
                && let Ok(end) = usize::try_from(element.end_offset())
                && let Some(mut record) = self.read_record(bytes, file_offset, revision, start..end)
            {
                let next = LeafElement::parse(bytes, index + 1).filter(|_| index + 1 < count);
                if !self.has_intact_end(bytes, element, next) {
                    record.flaw = Flaw::Certain;
                }
                record.follows_gap = index != expected_index;
                expected_index = index + 1;
                self.pages.records.push(record);
            }
        }
        let records = first_record..self.pages.records.len();
        if !records.is_empty() {
            let lacks_end = expected_index < count || packed_end(bytes, count).is_err();
            let leaf = Node::Leaf(Leaf { records, lacks_end });
            self.pages.nodes.insert(page, leaf);
        }
        Some(())
    }

    /// Whether the record is followed by the next key or, at the end of the leaf, by zeros. If it is not, the
    /// record's last page was overwritten.
    fn has_intact_end(
        &self,
        bytes: &[u8],
        element: LeafElement,
        next: Option<LeafElement>,
    ) -> bool {
        let Some(next) = next else {
            return ends_leaf(bytes, element.end_offset() as usize, self.page_bytes);
        };
        // Returns the page of the last byte before `end`. The leaf's first page is 0.
        let page_of = |end: u64| (end - 1) / self.page_bytes as u64;
        // The next key is evidence only if it ends in the same overflow page as this record.
        let shares_page = page_of(next.key_offset) > 0
            && page_of(next.key_offset) == page_of(next.value_offset());
        next.key_offset == element.end_offset()
            && (!shares_page || next.key(bytes).and_then(parse_plausible_revision).is_some())
    }

    /// Decodes the record in `range` of `bytes`, which begin at the file offset `file_offset`.
    fn read_record(
        &mut self,
        bytes: &[u8],
        file_offset: u64,
        revision: Revision,
        range: Range<usize>,
    ) -> Option<Record> {
        let (rest, length) = (bytes.get(range.start..)?, range.len());
        let parse = |head| KeyValue::parse(head, length as u64);
        let is_plausible = |kv: &KeyValue<'_>| match revision.is_tombstone {
            true => !kv.key.is_empty(),
            // `--bump-revision` writes an empty record.
            false => (kv.mod_revision == revision.main && !kv.key.is_empty()) || length == 0,
        };
        let whole = rest.get(..length).and_then(parse).filter(is_plausible);
        // The start of a damaged record still names its key. Hide the last 16 bytes, more than the final
        // lease field can take, so that the parser treats the record as partial and stops within the value.
        let kv = whole.or_else(|| {
            let head_bytes = rest.len().min(length.saturating_sub(16));
            parse(&rest[..head_bytes]).filter(is_plausible)
        })?;
        let first_page = file_offset / self.page_bytes as u64;
        let counters = [kv.create_revision, kv.version].map(i64::to_le_bytes);
        Some(Record {
            revision,
            key: self.keys.intern(kv.key),
            content: ContentDigest::new(kv.value, kv.lease),
            counters_checksum: crc32c::crc32c(counters.as_flattened()) as u16,
            database: self.database,
            offset: file_offset + range.start as u64,
            bytes: u32::try_from(length).ok()?,
            flaw: match whole.is_some() && encoded_bytes(&kv) == length {
                true => detect_flaw(bytes, first_page, range, kv.value, self.page_bytes),
                false => Flaw::Certain,
            },
            has_predecessor: revision.is_tombstone || kv.version > 1,
            follows_gap: false,
        })
    }
}

/// Derives the number of elements from the position of the first key, which follows the element table.
/// The header's count may be damaged, so `packed_end` checks instead that the elements have no gaps.
fn verified_count(page: &[u8], first_key_offset: u64) -> Option<u16> {
    let count = (first_key_offset - PAGE_HEADER_BYTES as u64) / LeafElement::BYTES as u64;
    u16::try_from(count)
        .ok()
        .filter(|count| *count > 0 && packed_end(page, *count).is_ok())
}

/// The size of `kv` as etcd encodes it. It differs from the stored size if a damaged tag hides a field.
fn encoded_bytes(kv: &KeyValue<'_>) -> usize {
    let numbers =
        [kv.create_revision, kv.mod_revision, kv.version, kv.lease].map(i64::cast_unsigned);
    let fields = numbers
        .into_iter()
        .chain([kv.key.len() as u64, kv.value_bytes]);
    // Protobuf omits a field that is 0 or empty. Any other has a tag byte, and its number or length.
    let heads = fields
        .filter(|number| *number != 0)
        .map(|number| 1 + encoded_len_varint(number));
    heads.sum::<usize>() + kv.key.len() + kv.value.len()
}

/// Repairs branches that name one page twice, which bbolt never writes. The real child still exists,
/// and is linked again if exactly one page fits the branch's entry.
fn repair_pointers(pages: &mut Pages) {
    let mut repairs = Vec::new();
    for (parent, node) in &pages.nodes {
        let Node::Branch(children) = node else {
            continue;
        };
        for (position, &(child_start, child)) in children.iter().enumerate() {
            let child_end = next_child_start(children, position);
            if repairs.len() < MAX_REPAIRS
                && !pages.fits_parent_range(child, child_start, child_end)
                && children.iter().filter(|(_, page)| *page == child).count() > 1
            {
                let child_is_branch = pages.nodes.get(&child).map(Node::is_branch);
                let mut fitting = pages.nodes.iter().filter(|(page, node)| {
                    *page != parent
                        && Some(node.is_branch()) == child_is_branch
                        && pages.fits_parent_range(**page, child_start, child_end)
                });
                let sole_fit = fitting.next().filter(|_| fitting.next().is_none());
                repairs.push((*parent, position, sole_fit.map_or(child, |(page, _)| *page)));
            }
        }
    }
    for (parent, position, child) in repairs {
        if let Some(Node::Branch(children)) = pages.nodes.get_mut(&parent) {
            let (_, page) = &mut children[position];
            *page = child;
        }
    }
}
