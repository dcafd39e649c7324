// SPDX-License-Identifier: Apache-2.0

//! Reads the buckets of a bbolt file. Unlike the page scan, these reads fail at the first damage.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use etcd_files::format::{
    DEFAULT_PAGE_BYTES, PAGE_HEADER_BYTES, ReadAheadBuffer, TreeWalker, damaged_page_error,
    read_metas,
};
use etcd_files::{FileSource, Meta, Source as _};

use crate::overflow::matching_header;

/// About this many pages are sampled for each size when the page size must be guessed.
const SAMPLED_PAGES: u64 = 2048;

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
        let mut walker = TreeWalker {
            reader: ReadAheadBuffer::new(&self.source),
            page_bytes: self.page_bytes,
            unread_bytes: self.source.len(),
        };
        let mut last_key = Vec::new();
        walker.visit_bucket(bucket, /* offset */ 0, &mut |key, value, offset| {
            if key <= last_key.as_slice() {
                return Err(damaged_page_error(offset / self.page_bytes));
            }
            key.clone_into(&mut last_key);
            visit(key, value)
        })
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
