// SPDX-License-Identifier: Apache-2.0

//! The records and B+tree nodes on the pages of one database, whether a tree leads to them or not.

use std::collections::BTreeMap;
use std::ops::Range;

use etcd_files::format::Revision;

use crate::keys::{ContentDigest, KeyId};
use crate::overflow::Flaw;

/// No real cluster reaches this revision, so a higher one is invalid.
pub(crate) const MAX_REVISION: i64 = 1 << 50;
/// No transaction has this many changes.
pub(crate) const SUB_REVISION_LIMIT: i64 = 1 << 32;

/// One copy of a record of the bucket `key`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Record {
    pub revision: Revision,
    pub key: KeyId,
    pub content: ContentDigest,
    /// A checksum of the create revision and the version, which the WAL does not hold.
    pub counters_checksum: u16,
    /// The position of the record's database among the inputs.
    pub database: u16,
    /// The encoded record starts at this offset in that file, and is `bytes` long.
    pub offset: u64,
    pub bytes: u32,
    pub flaw: Flaw,
    /// Whether the record updates or deletes a key, which must therefore have an earlier record.
    pub has_predecessor: bool,
    /// Whether the previous element of its leaf is unreadable.
    pub follows_gap: bool,
}

impl Record {
    /// The numbers of the overflow pages that begin inside this record.
    pub fn inner_pages(&self, page_bytes: u64) -> Range<u64> {
        self.offset.div_ceil(page_bytes)..(self.offset + u64::from(self.bytes)).div_ceil(page_bytes)
    }
}

/// A non-empty page of the bucket `key`. bbolt copies on write, so it may be from an older commit.
pub(crate) enum Node {
    /// The first revision and the page of each child.
    Branch(Vec<(Revision, u64)>),
    Leaf(Leaf),
}

pub(crate) struct Leaf {
    /// Positions in [`Pages::records`].
    pub records: Range<usize>,
    /// Whether the leaf may have had more records, which could not be read.
    pub lacks_end: bool,
}

impl Node {
    pub fn is_branch(&self) -> bool {
        matches!(self, Self::Branch(_))
    }
}

#[derive(Default)]
pub(crate) struct Pages {
    pub records: Vec<Record>,
    /// The records that no leaf leads to.
    pub fragments: Vec<Record>,
    /// By page number.
    pub nodes: BTreeMap<u64, Node>,
    /// The pages that may be the top page of bbolt's root bucket (the list of buckets) in some commit.
    pub bucket_lists: Vec<u64>,
}

impl Pages {
    /// Whether `page` begins at `start`, the revision that its parent lists for it, and ends before `next`.
    pub fn fits_parent_range(&self, page: u64, start: Revision, next: Option<Revision>) -> bool {
        let node = self.nodes.get(&page);
        let bounds = node.and_then(|node| self.revision_range(node));
        bounds.is_some_and(|(first, last)| {
            first == start && next.is_none_or(|next| is_before(last, next))
        })
    }

    pub fn starting_at(&self, start: Revision) -> impl Iterator<Item = u64> {
        self.nodes.iter().filter_map(move |(page, node)| {
            let (first, _) = self.revision_range(node)?;
            (first == start).then_some(*page)
        })
    }

    pub fn records_of(&self, node: &Node) -> &[Record] {
        match node {
            Node::Leaf(leaf) => &self.records[leaf.records.clone()],
            Node::Branch(_) => &[],
        }
    }

    pub fn records_by_node(&self) -> impl Iterator<Item = &[Record]> {
        self.nodes.values().map(|node| self.records_of(node))
    }

    /// The first and the last revision in a node. For a branch, the last is where its last child starts.
    pub fn revision_range(&self, node: &Node) -> Option<(Revision, Revision)> {
        if let Node::Branch(children) = node {
            return Some((children.first()?.0, children.last()?.0));
        }
        let records = self.records_of(node);
        Some((records.first()?.revision, records.last()?.revision))
    }
}

pub(crate) fn next_child_start(children: &[(Revision, u64)], position: usize) -> Option<Revision> {
    children.get(position + 1).map(|&(start, _)| start)
}

pub(crate) fn parse_plausible_revision(key: &[u8]) -> Option<Revision> {
    Revision::parse(key).filter(|parsed| {
        (1..MAX_REVISION).contains(&parsed.main) && parsed.sub < SUB_REVISION_LIMIT
    })
}

/// Whether `a` precedes `b`, ignoring whether either is a deletion.
pub(crate) fn is_before(a: Revision, b: Revision) -> bool {
    (a.main, a.sub) < (b.main, b.sub)
}

pub(crate) fn next_sub_revision(revision: Revision) -> Revision {
    Revision {
        sub: revision.sub + 1,
        is_tombstone: false,
        ..revision
    }
}
