// SPDX-License-Identifier: Apache-2.0

//! Builds a new bbolt file from sorted records, writing each tree from its leaves up.

use std::fs::File;
use std::io::{self, BufWriter, Seek as _, SeekFrom, Write as _};

use etcd_files::Meta;
use etcd_files::format::{
    BucketHeader, DEFAULT_PAGE_BYTES, LeafElement, NO_FREELIST, PAGE_HEADER_BYTES, PageHeader,
    PageKind,
};

use super::read::BucketRecords;

const PAGE_BYTES: usize = DEFAULT_PAGE_BYTES as usize;
/// bbolt keeps a bucket up to this size inside its parent.
const MAX_INLINE_BYTES: usize = PAGE_BYTES / 4;
/// bbolt panics when it rebalances below a branch with a single child.
const MIN_ELEMENTS: usize = 2;

/// The first key of a page, and its number.
type Child = (Vec<u8>, u64);

pub struct BoltWriter<'a> {
    out: BufWriter<&'a File>,
    next_page: u64,
    buckets: BucketRecords,
}

/// Writes one bucket. Only the current `leaf` and the first key of each written leaf stay in memory.
pub struct BucketWriter<'w, 'a> {
    file: &'w mut BoltWriter<'a>,
    holds_buckets: bool,
    leaf: Node,
    leaves: Vec<Child>,
}

/// The elements of a page that has not been written yet.
#[derive(Default)]
struct Node {
    /// For each element: (offset in `data`, key length, value length in a leaf or child page in a branch).
    elements: Vec<(usize, usize, u64)>,
    data: Vec<u8>,
}

impl<'a> BoltWriter<'a> {
    pub fn new(file: &'a File) -> io::Result<Self> {
        let mut out = BufWriter::with_capacity(1 << 20, file);
        // Reserve the two meta pages, which `finish` writes.
        out.write_all(&[0; 2 * PAGE_BYTES])?;
        Ok(Self {
            out,
            next_page: 2,
            buckets: BucketRecords::new(),
        })
    }

    /// Adds a bucket. `fill` must put the keys in ascending order.
    pub fn write_bucket(
        &mut self,
        name: &[u8],
        fill: impl FnOnce(&mut BucketWriter<'_, 'a>) -> io::Result<()>,
    ) -> io::Result<()> {
        let holds_buckets = false;
        let mut bucket = BucketWriter::new(self, holds_buckets);
        fill(&mut bucket)?;
        // A bucket's value is its root page and a sequence number of 0. An inline bucket has the root page 0,
        // and its leaf follows.
        let value = if bucket.leaves.is_empty() && bucket.leaf.bytes() <= MAX_INLINE_BYTES {
            let page = bucket.leaf.encode(0, PageKind::Leaf, holds_buckets)?;
            [&[0; BucketHeader::BYTES][..], &page].concat()
        } else {
            [bucket.finish_tree()?.to_le_bytes(), [0; 8]].concat()
        };
        self.buckets.insert(name.to_vec(), value);
        Ok(())
    }

    pub fn write_small_bucket(&mut self, name: &[u8], pairs: &BucketRecords) -> io::Result<()> {
        self.write_bucket(name, |bucket| bucket.put_all(pairs))
    }

    /// Writes the list of buckets and the meta pages. Like etcd, it stores no free list.
    pub fn finish(mut self) -> io::Result<()> {
        let buckets = std::mem::take(&mut self.buckets);
        let mut list = BucketWriter::new(&mut self, /* holds_buckets */ true);
        list.put_all(&buckets)?;
        let root = list.finish_tree()?;
        self.out.seek(SeekFrom::Start(0))?;
        for page in 0..2 {
            let meta = Meta {
                page_size: DEFAULT_PAGE_BYTES,
                root: BucketHeader { root, sequence: 0 },
                freelist: NO_FREELIST,
                high_water: self.next_page,
                txid: page + 2, // bbolt keeps a transaction in meta page `txid % 2`.
            };
            let mut bytes = PageHeader::encode(page, PageKind::Meta, 0, 0);
            bytes.extend(meta.encode());
            bytes.resize(PAGE_BYTES, 0);
            self.out.write_all(&bytes)?;
        }
        self.out.flush()
    }

    /// Writes `node` as the next page and empties it. Returns the entry for its parent branch.
    fn write(&mut self, node: &mut Node, kind: PageKind, holds_buckets: bool) -> io::Result<Child> {
        let page = self.next_page;
        let mut bytes = node.encode(page, kind, holds_buckets)?;
        bytes.resize(bytes.len().next_multiple_of(PAGE_BYTES), 0);
        self.out.write_all(&bytes)?;
        self.next_page += (bytes.len() / PAGE_BYTES) as u64;
        let (_, key_bytes, _) = node.elements.first().copied().unwrap_or_default();
        let first_key = node.data[..key_bytes].to_vec();
        node.elements.clear();
        node.data.clear();
        Ok((first_key, page))
    }
}

impl<'w, 'a> BucketWriter<'w, 'a> {
    fn new(file: &'w mut BoltWriter<'a>, holds_buckets: bool) -> Self {
        Self {
            file,
            holds_buckets,
            leaf: Node::default(),
            leaves: Vec::new(),
        }
    }

    pub fn put(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        if self.leaf.is_full(key.len() + value.len()) {
            self.write_leaf()?;
        }
        self.leaf.push(key, value, value.len() as u64);
        Ok(())
    }

    fn put_all(&mut self, pairs: &BucketRecords) -> io::Result<()> {
        let mut pairs = pairs.iter();
        pairs.try_for_each(|(key, value)| self.put(key, value))
    }

    fn write_leaf(&mut self) -> io::Result<()> {
        let (leaf, holds_buckets) = (&mut self.leaf, self.holds_buckets);
        let child = self.file.write(leaf, PageKind::Leaf, holds_buckets)?;
        self.leaves.push(child);
        Ok(())
    }

    /// Writes the last leaf and all branches, and returns the root page.
    fn finish_tree(mut self) -> io::Result<u64> {
        self.write_leaf()?;
        let mut level = self.leaves;
        let (kind, holds_buckets) = (PageKind::Branch, false);
        loop {
            if let [(_, root)] = level[..] {
                return Ok(root);
            }
            let (mut branch, mut parents) = (Node::default(), Vec::new());
            for (position, (key, page)) in level.iter().enumerate() {
                // Start another branch only if enough children are left for it.
                if branch.is_full(key.len()) && level.len() - position >= MIN_ELEMENTS {
                    parents.push(self.file.write(&mut branch, kind, holds_buckets)?);
                }
                branch.push(key, &[], *page);
            }
            parents.push(self.file.write(&mut branch, kind, holds_buckets)?);
            level = parents;
        }
    }
}

impl Node {
    fn bytes(&self) -> usize {
        PAGE_HEADER_BYTES + self.elements.len() * LeafElement::BYTES + self.data.len()
    }

    /// Whether an element with this much data would need a further page.
    fn is_full(&self, data_bytes: usize) -> bool {
        let free_bytes = self.bytes().next_multiple_of(PAGE_BYTES) - self.bytes();
        self.elements.len() >= MIN_ELEMENTS && LeafElement::BYTES + data_bytes > free_bytes
    }

    fn push(&mut self, key: &[u8], value: &[u8], value_bytes_or_child: u64) {
        self.elements
            .push((self.data.len(), key.len(), value_bytes_or_child));
        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value);
    }

    /// Encodes the page header, the element table and the data, without padding.
    fn encode(&self, page: u64, kind: PageKind, holds_buckets: bool) -> io::Result<Vec<u8>> {
        let to_u32 = |number: usize| u32::try_from(number).map_err(io::Error::other);
        let count = u16::try_from(self.elements.len()).map_err(io::Error::other)?;
        let overflow = to_u32(self.bytes().div_ceil(PAGE_BYTES) - 1)?;
        let mut bytes = PageHeader::encode(page, kind, count, overflow);
        bytes.reserve(self.bytes().next_multiple_of(PAGE_BYTES));
        for (index, &(data_offset, key_bytes, value_bytes_or_child)) in
            self.elements.iter().enumerate()
        {
            // An element stores the distance from itself to its key, which lies after all the elements.
            let distance =
                to_u32((self.elements.len() - index) * LeafElement::BYTES + data_offset)?;
            if kind == PageKind::Leaf {
                let (flags, value_bytes) =
                    (holds_buckets.into(), to_u32(value_bytes_or_child as usize)?);
                let fields = [flags, distance, to_u32(key_bytes)?, value_bytes];
                bytes.extend_from_slice(fields.map(u32::to_le_bytes).as_flattened());
            } else {
                let fields = [distance, to_u32(key_bytes)?];
                bytes.extend_from_slice(fields.map(u32::to_le_bytes).as_flattened());
                bytes.extend_from_slice(&value_bytes_or_child.to_le_bytes());
            }
        }
        bytes.extend_from_slice(&self.data);
        Ok(bytes)
    }
}
