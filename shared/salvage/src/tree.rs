// SPDX-License-Identifier: Apache-2.0

//! Chooses a version of the bucket `key` by its content. After lost writes, the meta page can lead
//! to an old or reused page, while an intact version lies elsewhere.

use std::cmp::Reverse;

use etcd_files::format::Revision;

use crate::pages::{Node, Pages, after, is_before};

/// No real tree is this deep, but a damaged one can contain a cycle.
const MAX_DEPTH: usize = 16;
/// The roots that are tried in one file. Each commit frees one, but bbolt soon reuses those pages.
const MAX_ROOTS: usize = 64;
/// The other versions that are tried for a page on the way to the compact revision.
const MAX_VERSIONS: usize = 8;

/// A leaf that its parent vouches for. Between `first` and `until`, the tree had only its records.
#[derive(Clone, Copy)]
pub(crate) struct Piece {
    pub page: u64,
    pub first: Revision,
    pub until: Revision,
}

/// The readable part of one version of the bucket.
#[derive(Clone, Default)]
pub(crate) struct Tree {
    pub pieces: Vec<Piece>,
    /// The first revision of each page on the way from the root to the compact revision.
    path: Vec<Revision>,
    /// The first revision that the root names, if no older record can be in use.
    oldest: Option<Revision>,
    /// Whether the last piece is the last leaf, and that was read in full.
    has_end: bool,
}

impl Tree {
    /// The tree of a database that passed its check and is at `revision`.
    pub fn of_sound(pages: &Pages, root: Option<u64>, revision: i64) -> Self {
        let mut tree = root.map_or_else(Self::default, |root| Self::walk(pages, root, 0));
        if let Some(last) = tree.pieces.last_mut() {
            last.until = last.until.max(Revision::first_of(revision + 1));
        }
        tree.oldest = tree.pieces.first().map(|piece| piece.first);
        tree
    }

    /// The version that has lost the least up to the compact revision. `oldest_in_use` is the
    /// oldest record that nothing shows to be replaced or deleted.
    pub fn best(pages: &Pages, compact_revision: i64, oldest_in_use: Option<Revision>) -> Self {
        let nodes = pages.nodes.iter();
        let nodes = nodes.filter_map(|(page, node)| Some((*page, node, pages.bounds(node)?)));
        let mut roots: Vec<_> = (nodes.clone())
            .filter(|(_, node, _)| matches!(node, Node::Branch(_)))
            .collect();
        if roots.is_empty() {
            roots.extend(nodes.filter(|(page, ..)| pages.named_roots.contains(page)));
        }
        let lowest = roots.iter().map(|(.., (first, _))| *first).min();
        // An inner branch looks like a root, but lacks the records before it.
        let is_root = |page: u64, first: Revision| {
            oldest_in_use.is_none_or(|oldest| first <= oldest)
                && (pages.named_roots.contains(&page) || Some(first) == lowest)
        };
        roots.sort_by_key(|&(page, _, (first, last))| {
            (!is_root(page, first), Reverse(last.main - first.main))
        });
        let trees = roots.iter().take(MAX_ROOTS).map(|&(page, _, (first, _))| {
            let mut tree = Self::walk(pages, page, compact_revision);
            tree.oldest = is_root(page, first).then_some(first);
            // A commit holds whole transactions, so a real root ends with one.
            let has_end = tree.has_end && pages.named_roots.contains(&page);
            if let Some(last) = tree.pieces.last_mut().filter(|_| has_end) {
                last.until = Revision::first_of(last.until.main + 1);
            }
            tree.mend(pages, compact_revision)
        });
        let best = trees.max_by_key(|tree| tree.rank(compact_revision));
        best.unwrap_or_default()
    }

    /// The higher value belongs to the better tree.
    pub fn rank(&self, compact_revision: i64) -> (bool, i64, Revision) {
        let end = compact_revision + 1;
        let pieces = self.pieces.iter();
        let covered = pieces.map(|piece| piece.until.main.min(end) - piece.first.main.min(end));
        let before = self.oldest.map_or(0, |oldest| oldest.main.min(end));
        let intact = self.intact_until();
        (intact.main >= end, before + covered.sum::<i64>(), intact)
    }

    /// The first revision from which records may be lost. An empty store is at revision 1.
    pub fn intact_until(&self) -> Revision {
        let start = Revision::first_of(2);
        (self.oldest).map_or(start, |oldest| self.chain_from(oldest).max(start))
    }

    fn chain_from(&self, mut until: Revision) -> Revision {
        for piece in &self.pieces {
            if is_before(until, piece.first) {
                break;
            }
            until = piece.until;
        }
        until
    }

    /// The pages on the way to the newest records are rewritten by every commit, so they are the
    /// ones that a power cut hits. Another version of such a page does as well, if it is intact up
    /// to the compact revision.
    fn mend(mut self, pages: &Pages, compact_revision: i64) -> Self {
        let intact = self.intact_until();
        if self.oldest.is_none() || intact.main > compact_revision {
            return self;
        }
        for &first in self.path.iter().rev().filter(|at| !is_before(intact, **at)) {
            let nodes = pages.nodes.iter();
            let versions =
                nodes.filter(|(_, node)| pages.bounds(node).is_some_and(|b| b.0 == first));
            let mut versions = (versions.take(MAX_VERSIONS))
                .map(|(page, _)| Self::walk(pages, *page, compact_revision));
            if let Some(other) = versions.find(|t| t.chain_from(first).main > compact_revision) {
                self.pieces.retain(|piece| piece.first < first);
                self.pieces.extend(other.pieces);
                break;
            }
        }
        self
    }

    fn walk(pages: &Pages, root: u64, compact_revision: i64) -> Self {
        let mut tree = Self::default();
        tree.descend(pages, root, (None, None), compact_revision, 0);
        tree
    }

    /// A child counts only if it begins with its parent's entry and ends before the next one.
    fn descend(
        &mut self,
        pages: &Pages,
        page: u64,
        (entry, next): (Option<Revision>, Option<Revision>),
        compact_revision: i64,
        depth: usize,
    ) -> Option<()> {
        let node = pages.nodes.get(&page).filter(|_| depth < MAX_DEPTH)?;
        let (first, last) = pages.bounds(node)?;
        if entry.is_some_and(|entry| entry != first) || next.is_some_and(|n| !is_before(last, n)) {
            return None;
        }
        match node {
            Node::Leaf { is_cut, .. } => {
                let until = next.filter(|_| !is_cut).unwrap_or(after(last));
                self.pieces.push(Piece { page, first, until });
                self.has_end = next.is_none() && !is_cut;
            }
            Node::Branch(children) => {
                for (position, &(entry, child)) in children.iter().enumerate() {
                    let next = children.get(position + 1).map(|child| child.0).or(next);
                    let is_last_before = next.is_none_or(|next| next.main > compact_revision);
                    if entry.main <= compact_revision && is_last_before {
                        self.path.push(entry);
                    }
                    self.descend(
                        pages,
                        child,
                        (Some(entry), next),
                        compact_revision,
                        depth + 1,
                    );
                }
            }
        }
        Some(())
    }
}
