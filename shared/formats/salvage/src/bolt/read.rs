// SPDX-License-Identifier: Apache-2.0

//! Reads the buckets of a bbolt file. Unlike the page scan, these reads fail at the first damage.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use etcd_files::format::{
    BranchElement, BucketHeader, DEFAULT_PAGE_BYTES, LeafElement, PAGE_HEADER_BYTES, PageHeader,
    PageKind, ReadAheadBuffer, misplaced_element, read_metas,
};
use etcd_files::{FileSource, Meta, Source as _};

use crate::overflow::matching_header;

/// About this many pages are sampled for each size when the page size must be guessed.
const SAMPLED_PAGES: u64 = 2048;
/// No real tree is this deep, but a damaged one can contain a cycle.
const MAX_DEPTH: usize = 32;
/// Limits the size of a page with its overflow pages, because a damaged header can claim any size.
const MAX_NODE_BYTES: u64 = 256 << 20;

/// The keys and values of a small bucket.
pub type BucketRecords = BTreeMap<Vec<u8>, Vec<u8>>;

type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> io::Result<()>;

/// A bbolt file, or a snapshot of one.
pub struct BoltFile {
    pub source: FileSource,
    pub page_bytes: u64,
    /// The newest valid meta page.
    pub meta: Option<Meta>,
}

impl BoltFile {
    pub fn open(path: &Path) -> io::Result<Self> {
        let source = FileSource::open(path)?;
        let metas = read_metas(&source).into_iter().flatten();
        let meta = metas.max_by_key(|meta| meta.txid);
        Ok(Self {
            page_bytes: meta
                .map_or_else(|| likely_page_bytes(&source), |meta| meta.page_size.into()),
            source,
            meta,
        })
    }

    /// The buckets of the last transaction by name, each with the value that describes it.
    pub fn buckets(&self) -> io::Result<BucketRecords> {
        let meta = self.meta.ok_or_else(|| damaged_page_error(0))?;
        self.buckets_at(meta.root.root)
    }

    /// Like [`Self::buckets`], but for the list of buckets whose root is `page`.
    pub fn buckets_at(&self, page: u64) -> io::Result<BucketRecords> {
        // A bucket's value is its root page and a sequence number, which does not matter here.
        self.read_bucket(&[page.to_le_bytes(), [0; 8]].concat())
    }

    /// Reads a whole bucket into memory. `bucket` is its value in the list of buckets.
    pub fn read_bucket(&self, bucket: &[u8]) -> io::Result<BucketRecords> {
        let mut pairs = BucketRecords::new();
        self.visit_bucket(bucket, &mut |key, value| {
            pairs.insert(key.to_vec(), value.to_vec());
            Ok(())
        })?;
        Ok(pairs)
    }

    /// Visits the keys and values of a bucket in order, and fails at any damage.
    pub fn visit_bucket(&self, bucket: &[u8], visit: Visit<'_>) -> io::Result<()> {
        let mut walk = Walk {
            reader: ReadAheadBuffer::new(&self.source),
            page_bytes: self.page_bytes,
            bytes_left: self.source.len(),
            last_key: Vec::new(),
            visit,
        };
        let header = BucketHeader::parse(bucket).ok_or_else(|| damaged_page_error(0))?;
        match header.root {
            // An inline bucket has no root page. Its leaf follows the header.
            0 => {
                let inline = bucket.get(BucketHeader::BYTES..).unwrap_or_default();
                visit_leaf(/* page */ 0, inline, &mut walk.last_key, walk.visit)
            }
            root => walk.visit_page(root, /* depth */ 0),
        }
    }
}

/// Guesses the page size: the one at which the most page headers state their own position.
fn likely_page_bytes(source: &FileSource) -> u64 {
    let count_headers = |page_bytes: &u64| {
        let pages = source.len() / page_bytes;
        // Pages 0 and 1 are the meta pages. `| 1` makes the step odd, and therefore never 0.
        let sample = (2..pages).step_by((pages / SAMPLED_PAGES) as usize | 1);
        let has_header = |page: &u64| {
            let mut bytes = [0; PAGE_HEADER_BYTES];
            source.read_exact_at(page * page_bytes, &mut bytes).is_ok()
                && matching_header(&bytes, *page).is_some()
        };
        sample.filter(has_header).count()
    };
    let usual = u64::from(DEFAULT_PAGE_BYTES);
    // Try the sizes from 64 KiB down to 4 KiB. The smallest wins a tie.
    (0..=4)
        .rev()
        .map(|shift| usual << shift)
        .max_by_key(count_headers)
        .unwrap_or(usual)
}

struct Walk<'a> {
    reader: ReadAheadBuffer<'a>,
    page_bytes: u64,
    /// The pages of a tree do not overlap, so a walk that reads more than the file has gone wrong.
    bytes_left: u64,
    last_key: Vec<u8>,
    visit: Visit<'a>,
}

impl Walk<'_> {
    /// Visits the records below `page`, which lies `depth` levels under the bucket's root.
    fn visit_page(&mut self, page: u64, depth: usize) -> io::Result<()> {
        let offset = page.saturating_mul(self.page_bytes);
        let header = PageHeader::parse(self.reader.read(offset, self.page_bytes as usize)?);
        let header = header.filter(|header| header.id == page && depth < MAX_DEPTH);
        let header = header.ok_or_else(|| damaged_page_error(page))?;
        let bytes = (u64::from(header.overflow) + 1) * self.page_bytes;
        if bytes > self.bytes_left.min(MAX_NODE_BYTES) {
            return Err(damaged_page_error(page));
        }
        self.bytes_left -= bytes;
        let node = self.reader.read(offset, bytes as usize)?;
        if header.kind() != PageKind::Branch {
            return visit_leaf(page, node, &mut self.last_key, self.visit);
        }
        if misplaced_element(node, header.count).is_some() {
            return Err(damaged_page_error(page));
        }
        let children = (0..header.count).map(|index| BranchElement::parse(node, index));
        let children: Option<Vec<_>> = children.collect();
        for element in children.ok_or_else(|| damaged_page_error(page))? {
            self.visit_page(element.child, depth + 1)?;
        }
        Ok(())
    }
}

/// Visits a leaf's records. Each key must sort after `last_key`, the key visited before it.
fn visit_leaf(page: u64, node: &[u8], last_key: &mut Vec<u8>, visit: Visit<'_>) -> io::Result<()> {
    let damaged = || damaged_page_error(page);
    let header = PageHeader::parse(node).filter(|header| {
        header.kind() == PageKind::Leaf && misplaced_element(node, header.count).is_none()
    });
    for index in 0..header.ok_or_else(damaged)?.count {
        let element = LeafElement::parse(node, index).ok_or_else(damaged)?;
        let record = element.record(node).ok_or_else(damaged)?;
        let (key, value) = record.split_at(element.key_bytes as usize);
        if key <= last_key.as_slice() {
            return Err(damaged());
        }
        key.clone_into(last_key);
        visit(key, value)?;
    }
    Ok(())
}

fn damaged_page_error(page: u64) -> io::Error {
    let message = format!("page {page} is damaged");
    io::Error::new(io::ErrorKind::InvalidData, message)
}
